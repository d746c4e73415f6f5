// Images and overlays, with real qemu-img.
#include "resources/storage/local/qcow2.hpp"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>

#include "resources/os/error.hpp"
#include "resources/os/subprocess.hpp"
#include "tests/resources/storage/local/test_disks.hpp"

namespace cierzo {
namespace {

namespace fs = std::filesystem;

class DisksTest : public testing::Test {
 protected:
  void SetUp() override {
    std::string name = (fs::temp_directory_path() / "cierzo-disks-XXXXXX").string();
    folder_ = mkdtemp(name.data());
    fs::create_directories(folder_ / "images");
    for (const auto* image : {"a.qcow2", "b.qcow2"}) {
      const auto made = run_program({"qemu-img", "create", "-q", "-f", "qcow2", path(image), "1M"},
                                    std::chrono::seconds(10));
      ASSERT_TRUE(made.ok) << made.output;
    }
    disks_.emplace(folder_ / "images", folder_ / "state");
  }
  void TearDown() override { fs::remove_all(folder_); }
  std::string path(const std::string& image) { return folder_ / "images" / image; }
  void write(const std::string& file, const std::string& text) {
    std::ofstream(path(file), std::ios::binary) << text;
  }
  Outcome refusal(const std::string& image) {
    try {
      (void)disks_->find(image);
    } catch (const Refused& refused) {
      return refused.outcome;
    }
    return {};
  }

  static std::vector<InstanceName> names(const std::map<InstanceName, DiskUse>& overlays) {
    std::vector<InstanceName> found;
    for (const auto& [name, use] : overlays) found.push_back(name);
    return found;
  }
  // As another agent finds it, after whatever ended this one.
  DiskUse use() { return TestDisks(folder_ / "images", folder_ / "state").overlays().at(name_); }

  // The newest disk in the retention area.
  std::string retained() {
    return disks_->retention().disk_path(name_, disks_->retention().list().back().id);
  }

  const InstanceName name_{"web-server-1"};
  const Incarnation copy_{{3, {1}}, 7};
  fs::path folder_;
  std::optional<TestDisks> disks_;
};

TEST_F(DisksTest, an_overlay_is_kept_until_a_fresh_one_is_asked_for) {
  const auto image = disks_->find("a.qcow2");
  EXPECT_TRUE(disks_->prepare(name_, image, false, copy_));
  const auto overlay = disks_->overlay_path(name_);
  EXPECT_EQ(backing_file(overlay), path("a.qcow2"));
  const auto first = fs::last_write_time(overlay);
  EXPECT_FALSE(disks_->prepare(name_, image, false, copy_));
  EXPECT_FALSE(disks_->is_fresh(name_)) << "the first one replaces nothing";
  EXPECT_EQ(fs::last_write_time(overlay), first);
  EXPECT_TRUE(disks_->prepare(name_, image, true, copy_));
  EXPECT_FALSE(disks_->prepare(name_, image, false, copy_));
  EXPECT_TRUE(disks_->is_fresh(name_)) << "whatever is started on it";
  EXPECT_TRUE(disks_->retention().list().empty()) << "no VM has run on the old one";
  EXPECT_EQ(names(disks_->overlays()), std::vector<InstanceName>{name_});
}

TEST_F(DisksTest, an_overlay_of_another_image_is_not_used_but_kept) {
  disks_->prepare(name_, disks_->find("a.qcow2"), false, copy_);
  disks_->note_use(name_, copy_);
  EXPECT_TRUE(disks_->prepare(name_, disks_->find("b.qcow2"), false, copy_));
  EXPECT_TRUE(disks_->is_fresh(name_));
  EXPECT_EQ(backing_file(disks_->overlay_path(name_)), path("b.qcow2"));
  EXPECT_EQ(backing_file(retained()), path("a.qcow2"));
  EXPECT_EQ(disks_->overlays().size(), 1U);
  disks_->remove(name_);
  EXPECT_TRUE(disks_->overlays().empty());
  EXPECT_TRUE(fs::exists(retained()));
  disks_->remove(name_);  // What is absent is removed.
}

// Debian's QEMU runs as libvirt-qemu: it passes through the folders to what libvirt has given it,
// and nobody else reads what guests wrote. The same whatever umask the agent was started with.
TEST_F(DisksTest, folders_let_pass_and_overlays_are_closed) {
  for (const mode_t mask : {mode_t{0}, mode_t{0077}}) {
    const mode_t before = umask(mask);
    const TestDisks disks(folder_ / "images", folder_ / "state");
    disks.prepare(name_, disks.find("a.qcow2"), true, copy_);
    umask(before);
    const auto mode = [](const fs::path& path) { return fs::status(path).permissions(); };
    EXPECT_EQ(mode(folder_ / "state/disks"), fs::perms(0711));
    EXPECT_EQ(mode(folder_ / "state/console"), fs::perms(0711));
    EXPECT_EQ(mode(disks.overlay_path(name_)), fs::perms(0600));
  }
}

TEST_F(DisksTest, what_cannot_be_made_leaves_nothing_behind) {
  write("c.qcow2", "QFI\xfb and then rubbish");
  EXPECT_THROW(disks_->prepare(name_, disks_->find("c.qcow2"), false, copy_), Refused);
  EXPECT_TRUE(disks_->overlays().empty());
  const TestDisks next(folder_ / "images", folder_ / "state");
  EXPECT_TRUE(fs::is_empty(folder_ / "state/disks")) << "at the latest when the agent starts again";
}

// An update and its rollback: what the disk held is there again, and what was written since is
// kept.
TEST_F(DisksTest, the_disk_of_the_image_before_is_used_again) {
  disks_->prepare(name_, disks_->find("a.qcow2"), false, copy_);
  const auto overlay = disks_->overlay_path(name_);
  const auto inode = [](const std::string& file) {
    struct stat status {};
    return stat(file.c_str(), &status) == 0 ? status.st_ino : 0;
  };
  const auto first = inode(overlay);
  disks_->note_use(name_, copy_);
  EXPECT_TRUE(disks_->prepare(name_, disks_->find("b.qcow2"), false, copy_));
  EXPECT_TRUE(disks_->is_fresh(name_));
  const auto second = inode(overlay);
  EXPECT_FALSE(disks_->prepare(name_, disks_->find("a.qcow2"), false, copy_));
  EXPECT_EQ(inode(overlay), first);
  EXPECT_EQ(inode(retained()), second);
  EXPECT_FALSE(disks_->is_fresh(name_));
}

TEST_F(DisksTest, what_was_being_made_when_the_agent_was_killed_is_cleared_away) {
  const InstanceName whole{"web-server-2"};
  disks_->prepare(whole, disks_->find("a.qcow2"), false, copy_);
  const auto disks = folder_ / "state/disks";
  for (const auto* file : {"web-server-1.owner", "web-server-1.qcow2.new", "web-server-2.qcow2.new",
                           "others.qcow2.new"}) {
    std::ofstream(disks / file) << "x";
  }
  const TestDisks next(folder_ / "images", folder_ / "state");
  EXPECT_FALSE(fs::exists(disks / "web-server-1.owner"));
  EXPECT_FALSE(fs::exists(disks / "web-server-1.qcow2.new"));
  EXPECT_FALSE(fs::exists(disks / "web-server-2.qcow2.new"));
  EXPECT_TRUE(fs::exists(disks / "others.qcow2.new"));
  EXPECT_EQ(names(next.overlays()), std::vector<InstanceName>{whole});
}

TEST_F(DisksTest, a_removal_that_was_cut_short_is_gone_on_with) {
  disks_->prepare(name_, disks_->find("a.qcow2"), false, copy_);
  disks_->prepare(name_, disks_->find("b.qcow2"), false, copy_);
  fs::create_directory(disks_->console_path(name_));  // The first step fails.
  std::ofstream(disks_->console_path(name_) + "/x") << "x";
  EXPECT_THROW(disks_->remove(name_), Refused);
  EXPECT_EQ(names(disks_->overlays()), std::vector<InstanceName>{name_});
  fs::remove_all(disks_->console_path(name_));
  disks_->remove(name_);
  EXPECT_TRUE(fs::is_empty(folder_ / "state/disks"));
}

TEST_F(DisksTest, a_folder_that_cannot_be_listed_has_unknown_disks_not_none) {
  disks_->prepare(name_, disks_->find("a.qcow2"), false, copy_);
  fs::rename(folder_ / "state/disks", folder_ / "elsewhere");
  EXPECT_THROW((void)disks_->overlays(), Refused);
}

// Of two disks of an instance, on two hosts, the one that a later copy has written to is the newer.
TEST_F(DisksTest, a_disk_says_which_copy_ran_on_it_last) {
  const auto a = disks_->find("a.qcow2"), b = disks_->find("b.qcow2");
  const Incarnation second{{3, {1}}, 8}, third{{4, {2}}, 1}, fourth{{4, {2}}, 2};
  const DiskUse unused{{}, true};
  disks_->prepare(name_, a, false, copy_);
  EXPECT_EQ(use(), unused) << "it was made, and nothing ran on it";
  disks_->note_use(name_, copy_);
  EXPECT_EQ(use(), (DiskUse{copy_, false}));
  disks_->prepare(name_, a, false, second);
  EXPECT_EQ(use(), (DiskUse{copy_, false})) << "the next copy may never run";
  disks_->note_use(name_, second);
  disks_->note_use(name_, copy_);
  EXPECT_EQ(use(), (DiskUse{second, false}));

  disks_->prepare(name_, b, false, third);
  EXPECT_EQ(use(), (DiskUse{second, false})) << "the disk that it had is kept beside the new one";
  disks_->note_use(name_, third);
  disks_->prepare(name_, a, false, fourth);
  EXPECT_EQ(use(), (DiskUse{third, false})) << "they have changed places";

  disks_->remove(name_);
  disks_->prepare(name_, a, false, third);
  disks_->note_use(name_, third);
  disks_->prepare(name_, a, true, fourth);
  EXPECT_EQ(use(), unused) << "what there was is given up";
  disks_->note_use(name_, third);
  EXPECT_EQ(use(), unused) << "told late, of a copy that had the disk before";
  disks_->note_use({"shared"}, fourth);
  EXPECT_EQ(disks_->overlays().size(), 1U);
}

// The owner file is incomplete.
TEST_F(DisksTest, a_disk_that_does_not_say_who_had_it_is_of_unknown_age) {
  disks_->prepare(name_, disks_->find("a.qcow2"), false, copy_);
  std::ofstream(folder_ / "state/disks/web-server-1.owner") << "the disk of web-server-1\nid 12\n";
  EXPECT_EQ(use(), DiskUse{});
  disks_->note_use(name_, copy_);
  EXPECT_EQ(use(), (DiskUse{copy_, false}));
  EXPECT_EQ(disks_->disk_id(name_), "web-server-1-12");
}

// On a file system of its own, which comes late or not at all: its VMs must not begin on blank
// disks, nor the true ones be taken for older ones when it is there.
TEST_F(DisksTest, a_folder_that_is_not_mounted_is_not_one_without_disks) {
  const fs::path disks = folder_ / "state/disks", here = folder_ / "here";
  std::string mounted = "/dev/shm/cierzo-disks-XXXXXX";  // A link to it does as well.
  ASSERT_NE(mkdtemp(mounted.data()), nullptr);
  fs::create_directory(here);
  const auto point_to = [&](const fs::path& folder) {
    fs::remove(disks);
    fs::create_directory_symlink(folder, disks);
  };
  point_to(mounted);
  const TestDisks first(folder_ / "images", folder_ / "state");
  first.prepare(name_, first.find("a.qcow2"), false, copy_);
  point_to(here);
  const TestDisks next(folder_ / "images", folder_ / "state");
  for (const TestDisks* one : {&first, &next}) {
    EXPECT_THROW((void)one->overlays(), Refused);
    EXPECT_THROW(one->prepare(name_, one->find("a.qcow2"), false, copy_), Refused);
  }
  point_to(mounted);
  std::ofstream(next.overlay_path(name_) + ".new") << "cut short";
  EXPECT_EQ(names(next.overlays()), std::vector<InstanceName>{name_});
  EXPECT_FALSE(fs::exists(next.overlay_path(name_) + ".new"));
  fs::remove_all(mounted);
}

// It holds only what differs from its image: on another one both would be torn, without a word.
TEST_F(DisksTest, a_disk_is_not_used_on_an_image_that_was_changed_in_place) {
  const auto image = disks_->find("a.qcow2");
  disks_->prepare(name_, image, false, copy_);
  disks_->note_use(name_, copy_);
  const std::string id = disks_->disk_id(name_);
  fs::copy_file(path("a.qcow2"), folder_ / "kept");
  fs::copy_file(folder_ / "kept", path("a.qcow2"), fs::copy_options::overwrite_existing);
  EXPECT_FALSE(disks_->prepare(name_, image, false, copy_)) << "the same, copied anew";

  std::fstream(path("a.qcow2"), std::ios::in | std::ios::out | std::ios::binary).seekp(90000)
      << "x";
  EXPECT_THROW(disks_->prepare(name_, image, false, copy_), Refused);
  disks_->prepare(name_, disks_->find("b.qcow2"), false, copy_);
  EXPECT_THROW(disks_->prepare(name_, image, false, copy_), Refused)
      << "a retained disk needs its image too";
  fs::copy_file(folder_ / "kept", path("a.qcow2"), fs::copy_options::overwrite_existing);
  EXPECT_FALSE(disks_->prepare(name_, image, false, copy_));
  EXPECT_EQ(disks_->disk_id(name_), id);

  fs::copy_file(path("b.qcow2"), path("a.qcow2"), fs::copy_options::overwrite_existing);
  fs::resize_file(path("a.qcow2"), 1 << 20);
  EXPECT_THROW(disks_->prepare(name_, image, false, copy_), Refused);
  EXPECT_TRUE(disks_->prepare(name_, image, true, copy_)) << "where what it held is given up";
}

// Its images were moved to a larger disk: that gives no VM a blank one.
TEST_F(DisksTest, a_disk_follows_its_image_to_another_folder) {
  disks_->prepare(name_, disks_->find("a.qcow2"), false, copy_);
  const std::string id = disks_->disk_id(name_);
  fs::rename(folder_ / "images", folder_ / "larger");
  const TestDisks next(folder_ / "larger", folder_ / "state");
  const auto image = next.find("a.qcow2");
  EXPECT_FALSE(next.prepare(name_, image, false, copy_));
  EXPECT_EQ(backing_file(next.overlay_path(name_)), image.path);
  EXPECT_EQ(next.disk_id(name_), id);
  EXPECT_FALSE(next.is_fresh(name_));
}

// `virsh snapshot-create-as --disk-only`, and the VM ends before its `blockcommit`: what it wrote
// since is in files beside its disk.
TEST_F(DisksTest, what_was_written_since_a_snapshot_is_not_lost) {
  const auto image = disks_->find("a.qcow2");
  disks_->prepare(name_, image, false, copy_);
  const std::string disk = disks_->overlay_path(name_);
  const std::string first = folder_ / "state/disks/web-server-1.monday";
  const std::string second = folder_ / "state/disks/web-server-1.tuesday";
  const auto snapshot = [](const std::string& on, const std::string& file, const char* pattern) {
    const auto limit = std::chrono::seconds(10);
    EXPECT_TRUE(
        run_program({"qemu-img", "create", "-q", "-f", "qcow2", "-F", "qcow2", "-b", on, file},
                    limit)
            .ok);
    const auto wrote = run_program(
        {"qemu-io", "-f", "qcow2", "-c", std::string("write -P ") + pattern, file}, limit);
    EXPECT_TRUE(wrote.ok) << wrote.output;
  };
  const auto holds = [&](const std::string& pattern) {
    const auto read = run_program({"qemu-io", "-f", "qcow2", "-c", "read -P " + pattern, disk},
                                  std::chrono::seconds(10));
    return read.ok && read.output.find("Pattern verification failed") == std::string::npos;
  };
  snapshot(disk, first, "0x11 0 64k");
  snapshot(first, second, "0x22 64k 64k");
  EXPECT_FALSE(holds("0x11 0 64k"));
  EXPECT_FALSE(disks_->prepare(name_, image, false, copy_)) << "the disk there was";
  EXPECT_TRUE(holds("0x11 0 64k"));
  EXPECT_TRUE(holds("0x22 64k 64k"));
  EXPECT_FALSE(fs::exists(first) || fs::exists(second));

  snapshot(disk, first, "0x33 0 64k");
  disks_->prepare(name_, image, true, copy_);
  disks_->prepare(name_, image, false, copy_);
  EXPECT_TRUE(holds("0 0 64k")) << "nothing of the disk that was given up";
  snapshot(disk, first, "0x33 0 64k");
  disks_->remove(name_);
  EXPECT_TRUE(fs::is_empty(folder_ / "state/disks"));
}

TEST_F(DisksTest, a_folder_that_is_gone_is_no_folder_without_disks) {
  disks_->prepare(name_, disks_->find("a.qcow2"), false, copy_);
  fs::rename(folder_ / "state/disks", folder_ / "away");
  EXPECT_THROW((void)disks_->overlays(), Refused);
  fs::rename(folder_ / "away", folder_ / "state/disks");
  EXPECT_EQ(names(disks_->overlays()), std::vector<InstanceName>{name_});
}

// For another id cloud-init begins anew: it makes host keys, and runs the user's data, once for
// each.
TEST_F(DisksTest, a_disk_is_named_as_long_as_it_is_there) {
  const auto image = disks_->find("a.qcow2");
  disks_->prepare(name_, image, false, copy_);
  const std::string first = disks_->disk_id(name_);
  EXPECT_TRUE(first.starts_with("web-server-1-")) << first;
  disks_->prepare(name_, image, false, copy_);
  EXPECT_EQ(disks_->disk_id(name_), first) << "the same disk is started again";
  disks_->prepare(name_, image, true, copy_);
  disks_->note_use(name_, copy_);
  const std::string second = disks_->disk_id(name_);
  EXPECT_NE(second, first);
  disks_->prepare(name_, disks_->find("b.qcow2"), false, copy_);
  EXPECT_NE(disks_->disk_id(name_), second);
  disks_->prepare(name_, image, false, copy_);
  EXPECT_EQ(disks_->disk_id(name_), second) << "the image is what it was, and so is the disk";
  EXPECT_EQ(disks_->disk_id({"shared"}), "shared") << "on whatever host it runs";
}

// An update to an image that is broken, and back: the disk there was goes on as what it is.
TEST_F(DisksTest, a_disk_keeps_its_name_where_no_other_can_be_made) {
  const auto image = disks_->find("a.qcow2");
  disks_->prepare(name_, image, false, copy_);
  std::ofstream(disks_->nvram_path(name_)) << "boot0001";
  const std::string id = disks_->disk_id(name_);
  write("c.qcow2", "QFI\xfb and then rubbish");
  EXPECT_THROW(disks_->prepare(name_, disks_->find("c.qcow2"), false, copy_), Refused);
  EXPECT_FALSE(disks_->prepare(name_, image, false, copy_));
  EXPECT_EQ(disks_->disk_id(name_), id);
  EXPECT_FALSE(disks_->is_fresh(name_));
  EXPECT_TRUE(fs::exists(disks_->nvram_path(name_)));
}

TEST_F(DisksTest, a_seed_can_be_read_by_its_label_and_by_its_owner_alone) {
  const mode_t before = umask(0);
  disks_->prepare(name_, disks_->find("a.qcow2"), false, copy_);
  (void)disks_->make_seed(name_, {{"user-data", "an older one"}});
  const std::string text = "#cloud-config\r\n\xc3\xa9 $x\n";
  const std::string seed = disks_->make_seed(name_, {{"meta-data", text}, {"network-config", ""}});
  umask(before);
  EXPECT_EQ(fs::status(seed).permissions(), fs::perms(0600));
  const auto run = [&](std::vector<std::string> words) {
    return run_program(words, std::chrono::seconds(10)).output;
  };
  EXPECT_EQ(run({"blkid", "-p", "-s", "LABEL", "-o", "value", seed}), "CIDATA");
  EXPECT_EQ(run({"mtype", "-i", seed, "::meta-data"}) + "\n", text);
  const std::string list = run({"mdir", "-b", "-i", seed, "::"});
  EXPECT_NE(list.find("network-config"), std::string::npos) << list;
  EXPECT_EQ(list.find("user-data"), std::string::npos) << list;
  disks_->remove(name_);
  EXPECT_FALSE(fs::exists(seed));
}

// They name what is on the disk.
TEST_F(DisksTest, the_variables_of_uefi_go_with_their_disk) {
  const auto image = disks_->find("a.qcow2");
  const auto made_by_libvirt = [&] { std::ofstream(disks_->nvram_path(name_)) << "boot0001"; };
  disks_->prepare(name_, image, false, copy_);
  made_by_libvirt();
  disks_->prepare(name_, image, false, copy_);
  EXPECT_TRUE(fs::exists(disks_->nvram_path(name_)));
  disks_->prepare(name_, image, true, copy_);
  EXPECT_FALSE(fs::exists(disks_->nvram_path(name_)));
  made_by_libvirt();
  disks_->remove(name_);
  EXPECT_FALSE(fs::exists(disks_->nvram_path(name_)));
}

TEST_F(DisksTest, what_does_not_fit_into_a_seed_is_refused) {
  EXPECT_THROW((void)disks_->make_seed(name_, {{"user-data", std::string(2 << 20, 'x')}}), Refused);
}

TEST_F(DisksTest, the_console_of_a_shared_disk_goes_too) {
  const std::string console = disks_->console_path(name_);
  for (const char* part : {"", ".0", ".1", ".2"}) std::ofstream(console + part) << "boot";
  disks_->remove(name_);
  EXPECT_TRUE(fs::is_empty(fs::path(console).parent_path()));
}

// Rule 24: less than all may be on it, and its source has the true one.
TEST_F(DisksTest, a_disk_that_is_on_its_way_counts_as_none_until_it_has_arrived) {
  const auto image = disks_->find("a.qcow2");
  const auto names = std::vector<InstanceName>{name_};
  disks_->expect(name_, image, 3 << 20);
  EXPECT_EQ(disks_->size(name_), 3U << 20) << "as large as the one it is a copy of";
  EXPECT_EQ(backing_file(disks_->overlay_path(name_)), path("a.qcow2"));
  EXPECT_TRUE(disks_->overlays().empty());
  EXPECT_EQ(disks_->expected(), names);
  const TestDisks next(folder_ / "images", folder_ / "state");  // The agent is started anew.
  EXPECT_TRUE(next.overlays().empty());
  EXPECT_EQ(next.expected(), names);

  next.expect(name_, image, 2 << 20);  // The next attempt.
  EXPECT_EQ(next.size(name_), 2U << 20);
  const std::string id = "web-server-1-0123456789abcdef";
  const std::string seed = next.make_seed(name_, {{"meta-data", "id: " + next.disk_id(name_)}});
  next.arrived(name_, id);
  EXPECT_EQ(next.disk_id(name_), id);
  EXPECT_EQ(run_program({"mtype", "-i", seed, "::meta-data"}, std::chrono::seconds(10)).output,
            "id: " + id);
  EXPECT_TRUE(next.overlays().contains(name_));
  EXPECT_TRUE(next.expected().empty());
  EXPECT_FALSE(next.prepare(name_, image, false, copy_)) << "it is a disk like any other";
  EXPECT_THROW(next.expect(name_, image, 2 << 20), Refused) << "and no other takes its place";
}

TEST_F(DisksTest, what_has_not_arrived_is_not_begun_on_and_can_be_removed) {
  const auto image = disks_->find("a.qcow2");
  disks_->expect(name_, image, 3 << 20);
  EXPECT_TRUE(disks_->prepare(name_, image, false, copy_));
  EXPECT_EQ(disks_->size(name_), 1U << 20) << "a new one, of the image's size";
  EXPECT_EQ(disks_->overlays().size(), 1U);
  disks_->remove(name_);
  disks_->expect(name_, image, std::nullopt);  // A shared disk.
  EXPECT_EQ(disks_->expected().size(), 1U);
  disks_->remove(name_);
  EXPECT_TRUE(disks_->expected().empty());
  EXPECT_TRUE(fs::is_empty(folder_ / "state/disks"));
}

TEST_F(DisksTest, a_file_that_somebody_else_put_there_is_not_ours_whatever_its_name) {
  const auto foreign = disks_->overlay_path(name_);
  std::ofstream(foreign) << "precious";
  EXPECT_TRUE(disks_->overlays().empty());
  for (const bool fresh : {false, true}) {
    EXPECT_THROW(disks_->prepare(name_, disks_->find("a.qcow2"), fresh, copy_), Refused);
  }
  disks_->remove(name_);
  const TestDisks next(folder_ / "images", folder_ / "state");
  std::string text;
  std::getline(std::ifstream(foreign), text);
  EXPECT_EQ(text, "precious");
  EXPECT_EQ(std::distance(fs::directory_iterator(folder_ / "state/disks"), {}), 1);
}

TEST_F(DisksTest, images_are_known_by_name_and_by_path) {
  auto images = disks_->images();
  EXPECT_EQ(images.size(), 4U);
  const auto before = images.at("a.qcow2");
  EXPECT_EQ(images.at(path("a.qcow2")), before);
  write("a.qcow2", "changed");
  EXPECT_NE(disks_->images().at("a.qcow2"), before);
  EXPECT_EQ(disks_->find("a.qcow2").format, "raw");
  EXPECT_EQ(disks_->find(path("b.qcow2")).format, "qcow2");
  EXPECT_EQ(refusal("c.qcow2").kind, FailureKind::not_found);
  EXPECT_EQ(refusal("../images/a.qcow2").kind, FailureKind::other);
}

TEST_F(DisksTest, a_sidecar_names_a_kernel) {
  write("a.qcow2.yaml", "kernel: boot/vmlinux\ninitrd: /x/initrd\ncmdline: \"quiet a=b\"\n");
  const auto kernel = disks_->find("a.qcow2").kernel;
  ASSERT_TRUE(kernel);
  EXPECT_EQ(kernel->kernel, path("boot/vmlinux"));
  EXPECT_EQ(kernel->initrd, "/x/initrd");
  EXPECT_EQ(kernel->cmdline, "quiet a=b");
  EXPECT_FALSE(disks_->find("b.qcow2").kernel);
  write("a.qcow2.yaml", "kernal: boot/vmlinux\n");
  EXPECT_NE(refusal("a.qcow2").text.find("did you mean 'kernel'"), std::string::npos)
      << refusal("a.qcow2").text;
  write("a.qcow2.yaml", "cmdline: quiet\n");
  EXPECT_NE(refusal("a.qcow2").text.find("kernel"), std::string::npos);
}

TEST(Program, it_is_killed_when_its_time_is_over) {
  const auto ended = run_program({"sleep", "60"}, std::chrono::milliseconds(50));
  EXPECT_FALSE(ended.ok);
  EXPECT_TRUE(ended.timed_out);
  EXPECT_FALSE(run_program({"no-such-program"}, std::chrono::seconds(1)).ok);
  EXPECT_EQ(run_program({"printf", "%s", "$(x) ;"}, std::chrono::seconds(5)).output, "$(x) ;");
}

}  // namespace
}  // namespace cierzo
