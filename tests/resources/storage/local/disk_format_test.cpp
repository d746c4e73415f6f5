// The formats and backing chains of files whose headers a guest or a stranger has written.
#include "resources/storage/local/disk_format.hpp"

#include <gtest/gtest.h>

#include <filesystem>

#include "resources/model/storage/metadata_cache.hpp"
#include "resources/os/disk_lock.hpp"
#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/storage/local/external_disks.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo::disk_format_test {
namespace {

class DiskFormatTest : public testing::Test {
 protected:
  DiskFormatTest() {
    directory_ = mkdtemp(directory_.data());
    shell("mkdir images; ln -s images link; truncate -s 1M secret disk.img images/base.raw");
    instance_.image = directory_ + "/disk.img";
  }
  ~DiskFormatTest() override { std::filesystem::remove_all(directory_); }

  void shell(const std::string& script) const {
    const ProgramResult result =
        run_program({"sh", "-ec", "cd " + directory_ + "; " + script}, std::chrono::seconds(30));
    ASSERT_TRUE(result.ok) << result.output;
  }
  void forge_disk(const std::string& options) const {
    shell("qemu-img create -q -u -f qcow2 " + options + " disk.img 1M");
  }
  // Each call uses another host.
  Image start() const {
    return Disks(directory_ + "/images", directory_ + "/state").find_shared(instance_);
  }

  std::string directory_ = std::filesystem::temp_directory_path() / "cierzo-format-XXXXXX";
  Instance instance_;
};

TEST_F(DiskFormatTest, ARawDiskStaysRawUnderEveryName) {
  EXPECT_EQ(start().format, "raw");
  forge_disk("-b $PWD/secret -F raw");
  shell("ln -s disk.img link.qcow2");
  EXPECT_EQ(start().format, "raw");
  EXPECT_TRUE(start().backing.empty());
  EXPECT_EQ(format_of(directory_ + "/link.qcow2"), "raw");
}

TEST_F(DiskFormatTest, ADiskWithAWriterIsLockedUnlessItIsShareable) {
  const auto check = [&](bool shareable) {
    instance_.external_disks = {{instance_.image, shareable}};
    return guarded([&] { require_usable_external_disks(instance_, start()); }).kind;
  };
  EXPECT_EQ(check(false), FailureKind::none);
  const UniqueFd writer(::open(instance_.image.c_str(), O_RDONLY | O_CLOEXEC));
  struct flock whole_file {};
  whole_file.l_type = F_RDLCK;
  ASSERT_EQ(::fcntl(writer.get(), F_OFD_SETLK, &whole_file), 0);
  EXPECT_EQ(check(false), FailureKind::locked);
  EXPECT_EQ(check(true), FailureKind::none);
}

TEST_F(DiskFormatTest, TheDiskOfAnotherVmIsNoExternalDisk) {
  shell(
      "mkdir db.volumes; touch db.qcow2 db.owner db.volumes/data.qcow2 copy.qcow2; ln -s db.qcow2 "
      "alias");
  const auto is_usable = [&](const std::string& file) {
    instance_.external_disks = {{directory_ + "/" + file, false}};
    return guarded([&] { require_usable_external_disks(instance_, start()); }).ok();
  };
  EXPECT_TRUE(is_usable("copy.qcow2"));
  EXPECT_FALSE(is_usable("db.qcow2"));
  EXPECT_FALSE(is_usable("db.volumes/data.qcow2"));
  EXPECT_FALSE(is_usable("alias"));
}

TEST_F(DiskFormatTest, TheManifestDecidesForADiskThatWasForgedEarlier) {
  forge_disk("-b $PWD/secret -F raw");
  instance_.disk_format = "raw";
  EXPECT_EQ(start().format, "raw");
}

TEST_F(DiskFormatTest, OnlyAnImageMayLieBelowADisk) {
  for (const char* options : {"-b $PWD/secret -F raw", "-b $PWD/link/base.raw -F raw",
                              "-b nbd://10.0.0.1/a.qcow2 -F raw", "-o data_file=$PWD/data"}) {
    forge_disk(options);
    EXPECT_THROW((void)start(), Refused) << options;
    EXPECT_THROW(require_standalone(instance_.image, "qcow2", "it"), Refused) << options;
  }
  shell("qemu-img create -q -f qcow2 images/base.qcow2 1M");
  forge_disk("-b $PWD/images/base.qcow2 -F qcow2");
  EXPECT_EQ(start().backing.size(), 1U);
}

TEST_F(DiskFormatTest, AHeaderThatQemuReadsDifferentlyIsRefused) {
  using namespace std::string_literals;
  const std::string raw = "\xe2\x79\x2a\xca\0\0\0\3raw\0\0\0\0\0"s;
  const std::string qcow2 = "\xe2\x79\x2a\xca\0\0\0\5qcow2\0\0\0"s;
  const auto starts_with_extensions = [&](const std::string& extensions) {
    forge_disk("-o compat=0.10");
    const std::string name = directory_ + "/images/base.raw";
    std::string disk = file_text(instance_.image);
    disk.replace(72, extensions.size(), extensions).replace(256, name.size(), name);
    disk[14] = 1;  // The offset and the size of the name.
    disk[19] = static_cast<char>(name.size());
    write_whole_file(instance_.image, disk);
    return guarded([&] { (void)start(); }).ok();
  };
  EXPECT_TRUE(starts_with_extensions(raw));
  EXPECT_FALSE(starts_with_extensions(raw + qcow2)) << "QEMU takes the last";
  EXPECT_FALSE(starts_with_extensions("skip\0\0\2\0"s + std::string(512, '\0') + raw))
      << "QEMU stops at the name";
}

TEST_F(DiskFormatTest, AFileOfAnotherResourceMayNotLieBelowADisk) {
  shell(
      "truncate -s 1M images/db-imported.raw; echo raw >images/base.raw.format;"
      "qemu-img create -q -f qcow2 -F raw -b db-imported.raw images/between.qcow2");
  for (const std::string below :
       {"base.raw -F raw", "between.qcow2 -F qcow2", "db-imported.raw -F raw"}) {
    forge_disk("-b $PWD/images/" + below);
    EXPECT_THROW((void)start(), Refused) << below;
  }
  shell("mv disk.img own-imported.img");
  instance_.image = directory_ + "/own-imported.img";
  EXPECT_EQ(start().backing.size(), 1U);
}

TEST_F(DiskFormatTest, ARawDiskGetsNoBackingFileByAChangeOfItsFormat) {
  EXPECT_EQ(start().format, "raw");
  forge_disk("-b $PWD/images/base.raw -F raw");
  instance_.disk_format = "qcow2";
  EXPECT_THROW((void)start(), Refused);
  EXPECT_EQ(recorded_format(instance_.image), "raw");
}

TEST_F(DiskFormatTest, AToolIgnoresAHeaderThatChangesAfterTheCheck) {
  forge_disk("-b $PWD/images/base.raw -F raw");
  const std::string checked = chain_name(start().chain());
  forge_disk("-b $PWD/secret -F raw");
  shell("echo word >secret; qemu-img compare images/base.raw '" + checked + "'");
}

TEST_F(DiskFormatTest, a_tool_gets_a_cache_for_all_tables_of_a_large_file) {
  shell("qemu-img create -q -f qcow2 large.qcow2 2T");
  const std::string name = without_image(directory_ + "/large.qcow2");
  EXPECT_NE(name.find(R"("cache-size":402718720)"), name.npos) << name;
  shell("qemu-img check -q '" + name + "'");
  EXPECT_EQ(metadata_cache_bytes(UINT64_MAX), 0U) << "a forged header must not take the memory";
}

TEST(MetadataCache, only_that_of_a_file_with_much_data_is_counted) {
  EXPECT_EQ(metadata_cache_overhead_kib(255ULL << 30), 0U);
  EXPECT_EQ(metadata_cache_overhead_kib(2049ULL << 30), 384U << 10);
}

}  // namespace
}  // namespace cierzo::disk_format_test
