// Tests the copying of images between two hosts' directories.
#include "resources/storage/local/file_image_store.hpp"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <sstream>

#include "resources/os/subprocess.hpp"

namespace cierzo::file_image_store_test {
namespace {

namespace fs = std::filesystem;

// The directories of one host.
struct HostImages {
  explicit HostImages(const fs::path& directory)
      : images(directory / "images"), state(directory / "state") {
    fs::create_directories(images);
    open();
  }
  void open() {
    files.reset();
    disks.emplace(images, state);
    files.emplace(*disks, images, state);
  }
  // Backdates the file, because a recently changed image is not hashed.
  void write(const std::string& name, const std::string& text) const {
    fs::create_directories((images / name).parent_path());
    std::ofstream(images / name, std::ios::binary) << text;
    fs::last_write_time(images / name, fs::file_time_type::clock::now() - std::chrono::hours(1));
  }
  [[nodiscard]] std::string text(const std::string& name) const {
    std::ostringstream text;
    text << std::ifstream(images / name, std::ios::binary).rdbuf();
    return text.str();
  }
  ImageContent content(const std::string& name) {
    for (int i = 0; i < 100 && files->hash_next(); ++i) {
    }
    const auto [digests, all, needs_hashing] = files->list();
    EXPECT_FALSE(needs_hashing);
    const auto found = all.find(name);
    return found == all.end() ? ImageContent{} : found->second;
  }
  [[nodiscard]] std::size_t entries() const {
    return static_cast<std::size_t>(
        std::distance(fs::directory_iterator(images), fs::directory_iterator()));
  }

  fs::path images, state;
  std::optional<Disks> disks;
  std::optional<FileImageStore> files;
};

class ImageFilesTest : public testing::Test {
 protected:
  void TearDown() override { fs::remove_all(directory_); }

  // Copies in chunks of 1,000 bytes, and returns the last outcome.
  Outcome copy(const std::string& image, const ImageContent& content) {
    std::uint64_t done = 0;
    Outcome outcome = to_.files->begin(image, content, done);
    while (outcome.ok() && done < bytes_of(content)) {
      std::string bytes;
      outcome = from_.files->read(image, digest_of(content), done, 1000, bytes);
      if (!outcome.ok()) return outcome;
      outcome = to_.files->append(image, bytes);
      done += bytes.size();
    }
    return outcome;
  }

  fs::path directory_ = [] {
    std::string name = (fs::temp_directory_path() / "cierzo-images-XXXXXX").string();
    return fs::path(mkdtemp(name.data()));
  }();
  HostImages from_{directory_ / "from"}, to_{directory_ / "to"};
};

TEST_F(ImageFilesTest, a_file_that_no_vm_can_use_is_reported_with_its_problem) {
  const std::string padding(100'000, '\1');
  const std::map<std::string, std::pair<std::string, std::string>> files = {
      {"a.vmdk", {"KDMV" + padding, "agentctl image import " + (from_.images / "a.vmdk").string()}},
      {"b.qcow2", {"vhdxfile" + padding, "agentctl image import --name b-2.qcow2"}},
      {"c.img", {"\x1f\x8b\x08" + padding, "compressed with gzip"}},
      {"d.qcow2", {"<html>Not found</html>", "a web page"}},
      {"e", {std::string("QFI\xfb\0\0\0\3", 8) + std::string(100'000, '\0'), "its name"}}};
  for (const auto& [name, file] : files) from_.write(name, file.first);
  from_.write("SHA256SUMS", padding);
  fs::create_symlink("/nowhere", from_.images / "link.qcow2");
  ImageInventory listed = from_.files->list();
  EXPECT_TRUE(listed.digests.empty());
  EXPECT_EQ(listed.contents.size(), files.size() + 1);
  for (const auto& [name, file] : files)
    EXPECT_NE(listed.contents[name].problem.find(file.second), std::string::npos) << name;
  EXPECT_NE(listed.contents["link.qcow2"].problem.find("/nowhere"), std::string::npos);
  EXPECT_FALSE(from_.files->has_path(from_.images / "a.vmdk"));
  EXPECT_EQ(from_.files->path_problem(from_.images / "a.vmdk"), listed.contents["a.vmdk"].problem);
  EXPECT_NE(from_.files->path_problem(from_.images).find("not a regular file"), std::string::npos);
  EXPECT_EQ(from_.files->path_problem("/nowhere"), "");
  from_.write("d.qcow2", padding);
  EXPECT_TRUE(from_.files->list().digests.contains("d.qcow2"));
}

// The disk of a VM that writes every minute would be hashed again and again.
TEST_F(ImageFilesTest, a_frequently_changed_image_is_not_hashed) {
  from_.write("used.raw", "");
  const fs::path disk = from_.images / "used.raw";
  fs::resize_file(disk, std::uintmax_t{64} << 30);  // A sparse file.
  fs::last_write_time(disk, fs::file_time_type::clock::now() - std::chrono::minutes(1));
  EXPECT_FALSE(from_.files->hash_next());
  const ImageInventory images = from_.files->list();
  EXPECT_TRUE(images.contents.empty());
  EXPECT_FALSE(images.needs_hashing);
}

TEST_F(ImageFilesTest, an_image_is_copied_with_its_kernel_and_initrd) {
  const std::string disk = std::string(5000, 'd') + std::string(3000, '\0') + "end";
  from_.write("web.qcow2", disk);
  from_.write("boot/vmlinuz", std::string(2500, 'k'));
  from_.write("boot/web.cpio", "ram disk");
  from_.write("web.qcow2.yaml",
              "kernel: boot/vmlinuz\ninitrd: boot/web.cpio\ncmdline: 'a=\"b\": c'\n");
  fs::permissions(from_.images / "web.qcow2", fs::perms(0640));
  const ImageContent content = from_.content("web.qcow2");
  ASSERT_EQ(content.files.size(), 3U) << content.problem;
  EXPECT_EQ(content.files[0].sha256, sha256(disk));

  to_.write("web.qcow2.yaml", "kernel: of-an-image-that-has-gone\n");
  const Outcome outcome = copy("web.qcow2", content);
  ASSERT_TRUE(outcome.ok()) << outcome.text;
  EXPECT_EQ(to_.text("web.qcow2"), disk);
  const Image made = to_.disks->find("web.qcow2");
  ASSERT_TRUE(made.kernel);
  EXPECT_EQ(made.kernel->kernel, to_.images / "web.qcow2.kernel");
  EXPECT_EQ(to_.text("web.qcow2.kernel"), std::string(2500, 'k'));
  EXPECT_EQ(to_.text("web.qcow2.initrd"), "ram disk");
  EXPECT_EQ(made.kernel->cmdline, "a=\"b\": c");
  EXPECT_EQ(to_.entries(), 4U) << "nothing else is left";
  struct stat status {};
  ASSERT_EQ(::stat((to_.images / "web.qcow2").c_str(), &status), 0);
  EXPECT_EQ(status.st_mode & 0777, 0640U);
  for (const char* name : {"web.qcow2", "web.qcow2.yaml", "web.qcow2.kernel", "web.qcow2.initrd"}) {
    fs::last_write_time(to_.images / name,
                        fs::file_time_type::clock::now() - std::chrono::hours(1));
  }
  EXPECT_EQ(digest_of(to_.content("web.qcow2")), digest_of(content))
      << "both hosts have the same digest";
}

TEST_F(ImageFilesTest, files_outside_the_image_directory_are_never_read) {
  std::ofstream(directory_ / "secret") << "a secret";
  std::ofstream(directory_ / "secret.qcow2") << "a secret";
  fs::create_symlink(directory_ / "secret", from_.images / "link.qcow2");
  from_.write("outside.qcow2", "disk");
  from_.write("outside.qcow2.yaml", "kernel: ../../secret\n");
  from_.write("linked.qcow2", "disk");
  fs::create_symlink(directory_ / "secret", from_.images / "vmlinuz");
  from_.write("linked.qcow2.yaml", "kernel: vmlinuz\n");
  from_.write("notes.txt", "no image");
  fs::last_write_time(directory_ / "secret",
                      fs::file_time_type::clock::now() - std::chrono::hours(1));
  for (const char* name : {"link.qcow2", "outside.qcow2", "linked.qcow2"}) {
    const ImageContent content = from_.content(name);
    EXPECT_TRUE(content.files.empty()) << name;
    EXPECT_NE(content.problem.find(" is outside "), std::string::npos) << content.problem;
    std::string bytes;
    EXPECT_FALSE(from_.files->read(name, digest_of(content), 0, 100, bytes).ok());
    EXPECT_EQ(bytes, "");
  }
  const ImageContent guessed{{{ImagePart::disk, 8, sha256("a secret")}}, {}, 0, {}};
  const std::vector<std::string> names = {
      "../../secret.qcow2", directory_ / "secret.qcow2", "notes.txt", "", ".", "..", "boot"};
  for (const std::string& name : names) {
    std::string bytes;
    EXPECT_FALSE(from_.files->read(name, digest_of(guessed), 0, 100, bytes).ok()) << name;
    EXPECT_EQ(bytes, "") << name;
  }
}

// The symlink appears after the image was hashed.
TEST_F(ImageFilesTest, an_image_replaced_by_a_symlink_is_not_read) {
  from_.write("web.qcow2", "disk");
  const ImageContent content = from_.content("web.qcow2");
  std::ofstream(directory_ / "secret") << "text";
  fs::remove(from_.images / "web.qcow2");
  fs::create_symlink(directory_ / "secret", from_.images / "web.qcow2");
  std::string bytes;
  EXPECT_FALSE(from_.files->read("web.qcow2", digest_of(content), 0, 100, bytes).ok());
  EXPECT_EQ(bytes, "");
}

TEST_F(ImageFilesTest, only_missing_images_are_written) {
  std::uint64_t done = 0;
  const ImageContent content{{{ImagePart::disk, 4, sha256("disk")}}, {}, 0644, {}};
  for (const char* name :
       {"../web.qcow2", "/tmp/web.qcow2", ".web.qcow2", "web.txt", "", "a/b.img"}) {
    EXPECT_FALSE(to_.files->begin(name, content, done).ok()) << name;
  }
  const ImageFile kernel{ImagePart::kernel, 4, sha256("disk")};
  EXPECT_FALSE(to_.files->begin("web.qcow2", {{kernel}, {}, 0644, {}}, done).ok());
  to_.write("web.qcow2", "somebody's");
  EXPECT_EQ(to_.files->begin("web.qcow2", content, done).kind, FailureKind::already_exists);
  // An image that appears during the copy is kept too.
  ASSERT_TRUE(to_.files->begin("new.qcow2", content, done).ok());
  to_.write("new.qcow2", "somebody's");
  EXPECT_FALSE(to_.files->append("new.qcow2", "disk").ok());
  EXPECT_EQ(to_.text("new.qcow2"), "somebody's");
  EXPECT_EQ(to_.entries(), 2U);
}

// The base image of an existing disk was deleted.
TEST_F(ImageFilesTest, the_base_image_of_a_disk_is_not_replaced) {
  to_.write("web.raw", std::string(4096, 'a'));
  const InstanceName name{"web-server-1"};
  StartVm start;
  start.instance.name = name;
  ASSERT_TRUE(to_.disks->prepare(start, to_.disks->find("web.raw")));
  fs::remove(to_.images / "web.raw");
  std::uint64_t done = 0;
  const ImageContent content{{{ImagePart::disk, 4, sha256("disk")}}, {}, 0644, {}};
  EXPECT_EQ(to_.files->begin("web.raw", content, done).kind, FailureKind::already_exists);
  to_.disks->remove(name);
  EXPECT_TRUE(to_.files->begin("web.raw", content, done).ok());
}

TEST_F(ImageFilesTest, a_corrupt_or_oversized_copy_leaves_no_files) {
  std::uint64_t done = 0;
  const ImageContent content{{{ImagePart::disk, 4, sha256("disk")}}, {}, 0644, {}};
  ASSERT_TRUE(to_.files->begin("web.qcow2", content, done).ok());
  const Outcome wrong = to_.files->append("web.qcow2", "DISK");
  EXPECT_NE(wrong.text.find("instead of " + sha256("disk")), std::string::npos) << wrong.text;
  ASSERT_TRUE(to_.files->begin("web.qcow2", content, done).ok());
  EXPECT_FALSE(to_.files->append("web.qcow2", "disks").ok()) << "too much data";
  const ImageContent huge{{{ImagePart::disk, 1ULL << 50, "x"}}, {}, 0644, {}};
  const Outcome too_large = to_.files->begin("web.qcow2", huge, done);
  EXPECT_EQ(too_large.kind, FailureKind::no_capacity);
  EXPECT_NE(too_large.text.find("not enough space for the image (1024 TiB)"), std::string::npos)
      << too_large.text;
  EXPECT_EQ(to_.entries(), 0U);
}

TEST_F(ImageFilesTest, an_overlay_is_refused_at_both_ends) {
  const auto create = [](std::vector<std::string> more) {
    std::vector<std::string> command = {"qemu-img", "create", "-q", "-f", "qcow2"};
    command.insert(command.end(), more.begin(), more.end());
    const auto made = run_program(command, std::chrono::seconds(10));
    ASSERT_TRUE(made.ok) << made.output;
  };
  create({from_.images / "base.qcow2", "1M"});
  create({"-F", "qcow2", "-b", from_.images / "base.qcow2", from_.images / "over.qcow2"});
  for (const char* name : {"base.qcow2", "over.qcow2"}) from_.write(name, from_.text(name));
  EXPECT_EQ(from_.content("base.qcow2").problem, "");
  EXPECT_NE(from_.content("over.qcow2").problem.find("the image is an overlay of"),
            std::string::npos);
  // The destination checks too, because a backing file would expose a host file to the guest.
  const std::string bytes = from_.text("over.qcow2");
  const ImageContent content{{{ImagePart::disk, bytes.size(), sha256(bytes)}}, {}, 0644, {}};
  std::uint64_t done = 0;
  ASSERT_TRUE(to_.files->begin("over.qcow2", content, done).ok());
  EXPECT_FALSE(to_.files->append("over.qcow2", bytes).ok());
  EXPECT_EQ(to_.entries(), 0U);
}

TEST_F(ImageFilesTest, an_interrupted_copy_resumes_and_a_restart_deletes_it) {
  from_.write("web.raw", std::string(3000, 'x'));
  const ImageContent content = from_.content("web.raw");
  std::uint64_t done = 0;
  ASSERT_TRUE(to_.files->begin("web.raw", content, done).ok());
  ASSERT_TRUE(to_.files->append("web.raw", std::string(1000, 'x')).ok());
  ASSERT_TRUE(to_.files->begin("web.raw", content, done).ok());
  EXPECT_EQ(done, 1000U);
  EXPECT_EQ(to_.entries(), 1U);
  EXPECT_TRUE(to_.disks->images().empty()) << "a partial image is not listed";
  to_.open();
  EXPECT_EQ(to_.entries(), 0U);
  EXPECT_TRUE(copy("web.raw", content).ok());
  EXPECT_EQ(to_.text("web.raw"), std::string(3000, 'x'));
}

TEST_F(ImageFilesTest, checksums_survive_a_restart) {
  from_.write("web.raw", "disk");
  const ImageContent before = from_.content("web.raw");
  from_.open();
  EXPECT_TRUE(from_.files->hash_next());
  EXPECT_FALSE(from_.files->hash_next()) << "the cached checksum is used";
  EXPECT_EQ(from_.content("web.raw"), before);
  // A recently changed image is not hashed, and its old checksum is not reported.
  std::ofstream(from_.images / "web.raw") << "other";
  EXPECT_FALSE(from_.files->hash_next());
  EXPECT_EQ(from_.content("web.raw"), ImageContent{});
  from_.write("web.raw", "other");
  EXPECT_EQ(from_.content("web.raw").files.at(0).sha256, sha256("other"));
}

TEST_F(ImageFilesTest, AnImageIsDeletedWithItsKernelUnlessAFileNeedsIt) {
  from_.write("a.img", "disk");
  from_.write("a.img.kernel", "kernel");
  from_.write("a.img.yaml", "kernel: a.img.kernel\n");
  fs::create_symlink("a.img", from_.images / "latest.img");
  EXPECT_EQ(from_.files->remove("a.img", false).text, "the image latest.img needs a.img");
  EXPECT_TRUE(from_.files->remove("latest.img", false).ok());
  EXPECT_FALSE(from_.files->remove("../images/a.img", false).ok());
  EXPECT_TRUE(from_.files->remove("a.img", true).ok());
  EXPECT_EQ(from_.entries(), 3U);
  for (int i = 0; i < 2; ++i) EXPECT_TRUE(from_.files->remove("a.img", false).ok());
  EXPECT_EQ(from_.entries(), 0U);
}

TEST_F(ImageFilesTest, ASharedDiskIsNotDeletedAsAnImage) {
  from_.write("data.img", "data");
  record_format(from_.images / "data.img", "raw");
  EXPECT_FALSE(from_.files->remove("data.img", false).ok());
  EXPECT_EQ(from_.text("data.img"), "data");
}

}  // namespace
}  // namespace cierzo::file_image_store_test
