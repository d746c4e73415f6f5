// Images and overlays, with real qemu-img.
#include "resources/storage/local/qcow2.hpp"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <latch>
#include <thread>

#include "resources/os/error.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/storage/local/local_storage.hpp"
#include "tests/resources/storage/local/test_disks.hpp"

namespace cierzo::qcow2_test {
namespace {

namespace fs = std::filesystem;

class DisksTest : public testing::Test {
 protected:
  void SetUp() override {
    std::string name = (fs::temp_directory_path() / "cierzo-disks-XXXXXX").string();
    directory_ = mkdtemp(name.data());
    fs::create_directories(directory_ / "images");
    for (const auto* image : {"a.qcow2", "b.qcow2"}) {
      const auto made = run_program({"qemu-img", "create", "-q", "-f", "qcow2", path(image), "1M"},
                                    std::chrono::seconds(10));
      ASSERT_TRUE(made.ok) << made.output;
    }
    disks_.emplace(directory_ / "images", directory_ / "state");
  }
  void TearDown() override { fs::remove_all(directory_); }
  std::string path(const std::string& image) { return directory_ / "images" / image; }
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
  // The disk's last use, as a restarted agent reads it.
  DiskUse use() {
    return TestDisks(directory_ / "images", directory_ / "state").overlays().at(name_);
  }

  // The newest disk in the retention area.
  std::string retained() {
    return disks_->retention().disk_path(name_, disks_->retention().list().back().id);
  }

  const InstanceName name_{"web-server-1"};
  const Incarnation incarnation_{{3, {1}}, 7};
  fs::path directory_;
  std::optional<TestDisks> disks_;
};

TEST_F(DisksTest, an_overlay_is_kept_until_a_new_one_is_requested) {
  const auto image = disks_->find("a.qcow2");
  EXPECT_TRUE(disks_->prepare(name_, image, false, incarnation_));
  const auto overlay = disks_->overlay_path(name_);
  EXPECT_EQ(backing_file(overlay), path("a.qcow2"));
  const auto first = fs::last_write_time(overlay);
  EXPECT_FALSE(disks_->prepare(name_, image, false, incarnation_));
  EXPECT_FALSE(disks_->is_replacement_disk(name_)) << "the first one replaces nothing";
  EXPECT_EQ(fs::last_write_time(overlay), first);
  EXPECT_TRUE(disks_->prepare(name_, image, true, incarnation_));
  EXPECT_FALSE(disks_->prepare(name_, image, false, incarnation_));
  EXPECT_TRUE(disks_->is_replacement_disk(name_)) << "it stays marked for later starts";
  EXPECT_TRUE(disks_->retention().list().empty()) << "no VM has run on the old one";
  EXPECT_EQ(names(disks_->overlays()), std::vector<InstanceName>{name_});
}

TEST_F(DisksTest, an_overlay_of_another_image_is_retained) {
  disks_->prepare(name_, disks_->find("a.qcow2"), false, incarnation_);
  disks_->note_use(name_, incarnation_);
  EXPECT_TRUE(disks_->prepare(name_, disks_->find("b.qcow2"), false, incarnation_));
  EXPECT_TRUE(disks_->is_replacement_disk(name_));
  EXPECT_EQ(backing_file(disks_->overlay_path(name_)), path("b.qcow2"));
  EXPECT_EQ(backing_file(retained()), path("a.qcow2"));
  EXPECT_EQ(disks_->overlays().size(), 1U);
  disks_->remove(name_);
  EXPECT_TRUE(disks_->overlays().empty());
  EXPECT_TRUE(fs::exists(retained()));
  disks_->remove(name_);  // Removing an absent disk succeeds.
}

// Debian's QEMU runs as libvirt-qemu, which must traverse the directories. Other users must not
// read the disks. The agent's umask must not matter.
TEST_F(DisksTest, directories_are_traversable_and_overlays_are_private) {
  for (const mode_t mask : {mode_t{0}, mode_t{0077}}) {
    const mode_t before = umask(mask);
    const TestDisks disks(directory_ / "images", directory_ / "state");
    disks.prepare(name_, disks.find("a.qcow2"), true, incarnation_);
    umask(before);
    const auto mode = [](const fs::path& path) { return fs::status(path).permissions(); };
    EXPECT_EQ(mode(directory_ / "state/disks"), fs::perms(0711));
    EXPECT_EQ(mode(directory_ / "state/console"), fs::perms(0711));
    EXPECT_EQ(mode(disks.overlay_path(name_)), fs::perms(0600));
  }
}

TEST_F(DisksTest, a_failed_creation_leaves_no_files) {
  write("c.qcow2", "QFI\xfb and then rubbish");
  EXPECT_THROW(disks_->prepare(name_, disks_->find("c.qcow2"), false, incarnation_), Refused);
  EXPECT_TRUE(disks_->overlays().empty());
  const TestDisks next(directory_ / "images", directory_ / "state");
  EXPECT_TRUE(fs::is_empty(directory_ / "state/disks"))
      << "at the latest when the agent starts again";
}

// A rollback restores the earlier disk and retains the newer one.
TEST_F(DisksTest, a_rollback_reuses_the_earlier_disk) {
  disks_->prepare(name_, disks_->find("a.qcow2"), false, incarnation_);
  const auto overlay = disks_->overlay_path(name_);
  const auto inode = [](const std::string& file) {
    struct stat status {};
    return stat(file.c_str(), &status) == 0 ? status.st_ino : 0;
  };
  const auto first = inode(overlay);
  disks_->note_use(name_, incarnation_);
  EXPECT_TRUE(disks_->prepare(name_, disks_->find("b.qcow2"), false, incarnation_));
  EXPECT_TRUE(disks_->is_replacement_disk(name_));
  const auto second = inode(overlay);
  EXPECT_FALSE(disks_->prepare(name_, disks_->find("a.qcow2"), false, incarnation_));
  EXPECT_EQ(inode(overlay), first);
  EXPECT_EQ(inode(retained()), second);
  EXPECT_FALSE(disks_->is_replacement_disk(name_));
}

TEST_F(DisksTest, partial_files_are_deleted_at_startup) {
  const InstanceName whole{"web-server-2"};
  disks_->prepare(whole, disks_->find("a.qcow2"), false, incarnation_);
  const auto disks = directory_ / "state/disks";
  for (const auto* file : {"web-server-1.owner", "web-server-1.qcow2.new", "web-server-2.qcow2.new",
                           "others.qcow2.new"}) {
    std::ofstream(disks / file) << "x";
  }
  const TestDisks next(directory_ / "images", directory_ / "state");
  EXPECT_FALSE(fs::exists(disks / "web-server-1.owner"));
  EXPECT_FALSE(fs::exists(disks / "web-server-1.qcow2.new"));
  EXPECT_FALSE(fs::exists(disks / "web-server-2.qcow2.new"));
  EXPECT_TRUE(fs::exists(disks / "others.qcow2.new"));
  EXPECT_EQ(names(next.overlays()), std::vector<InstanceName>{whole});
}

// A poll may have listed the VM just before it was stopped.
TEST_F(DisksTest, a_poll_does_not_bring_back_the_owner_file_of_a_removed_disk) {
  for (int round = 0; round < 20; ++round) {
    disks_->prepare(name_, disks_->find("a.qcow2"), false, incarnation_);
    std::latch is_polling(1);
    std::jthread polls([&](const std::stop_token& stop) {
      disks_->note_use(name_, incarnation_);
      is_polling.count_down();
      while (!stop.stop_requested()) disks_->note_use(name_, incarnation_);
    });
    is_polling.wait();
    disks_->remove(name_);
    polls = {};
    ASSERT_FALSE(fs::exists(directory_ / "state/disks/web-server-1.owner")) << "in round " << round;
  }
}

TEST_F(DisksTest, an_interrupted_removal_can_be_repeated) {
  disks_->prepare(name_, disks_->find("a.qcow2"), false, incarnation_);
  disks_->prepare(name_, disks_->find("b.qcow2"), false, incarnation_);
  fs::create_directory(disks_->console_path(name_));  // The first step fails.
  std::ofstream(disks_->console_path(name_) + "/x") << "x";
  EXPECT_THROW(disks_->remove(name_), Refused);
  EXPECT_EQ(names(disks_->overlays()), std::vector<InstanceName>{name_});
  fs::remove_all(disks_->console_path(name_));
  disks_->remove(name_);
  EXPECT_TRUE(fs::is_empty(directory_ / "state/disks"));
}

TEST_F(DisksTest, an_unreadable_directory_is_an_error) {
  disks_->prepare(name_, disks_->find("a.qcow2"), false, incarnation_);
  fs::rename(directory_ / "state/disks", directory_ / "elsewhere");
  EXPECT_THROW((void)disks_->overlays(), Refused);
}

TEST_F(DisksTest, ADiskWithAnUnreadableOwnerFileIsListedAndNotReplaced) {
  const auto image = disks_->find("a.qcow2");
  const InstanceName other{"web-server-2"};
  disks_->prepare(name_, image, false, incarnation_);
  disks_->prepare(other, image, false, incarnation_);
  const std::string owner = directory_ / "state/disks/web-server-1.owner";
  fs::remove(owner);
  fs::create_symlink(owner, owner);  // Unlike a lack of permissions, a loop also stops root.
  const Disks restarted(directory_ / "images", directory_ / "state");
  LocalStorage storage(restarted, {});
  DiskInventory inventory;
  storage.list(inventory);
  EXPECT_TRUE(inventory.overlays.at(name_).is_unreadable);
  EXPECT_FALSE(inventory.overlays.at(other).is_unreadable);
  EXPECT_NE(inventory.unreadable_files.at(name_).find(owner), std::string::npos);
  EXPECT_THROW(disks_->prepare(name_, image, true, incarnation_), Refused);
  EXPECT_THROW(storage.remove(name_, Disposal::erase, {}), Refused);
  EXPECT_TRUE(fs::exists(disks_->overlay_path(name_)));
}

TEST_F(DisksTest, ARetainedDiskWithADamagedOwnerFileIsReportedAndNotReplaced) {
  const auto image = disks_->find("a.qcow2");
  disks_->prepare(name_, image, false, incarnation_);
  disks_->note_use(name_, incarnation_);
  disks_->retain(name_, true, {"a test"});
  const RetentionArea& retention = disks_->retention();
  const fs::path disk = retention.disk_path(name_, retention.list().at(0).id);
  const std::string owner = disk.parent_path() / "owner";
  std::ofstream(owner) << "garbage";
  UnreadableFiles unreadable;
  EXPECT_TRUE(retention.list(&unreadable).empty());
  EXPECT_EQ(unreadable, (UnreadableFiles{{name_, owner + " is damaged"}}));
  EXPECT_THROW(disks_->prepare(name_, image, false, incarnation_), Refused);
  EXPECT_NO_THROW(disks_->prepare({"web-server-2"}, image, false, incarnation_));
}

// If an instance has disks on two hosts, the disk that a later incarnation wrote to is newer.
TEST_F(DisksTest, a_disk_records_its_last_incarnation) {
  const auto a = disks_->find("a.qcow2"), b = disks_->find("b.qcow2");
  const Incarnation second{{3, {1}}, 8}, third{{4, {2}}, 1}, fourth{{4, {2}}, 2};
  const DiskUse unused{{}, true};
  disks_->prepare(name_, a, false, incarnation_);
  EXPECT_EQ(use(), unused) << "no VM has run on it";
  disks_->note_use(name_, incarnation_);
  EXPECT_EQ(use(), (DiskUse{incarnation_, false}));
  disks_->prepare(name_, a, false, second);
  EXPECT_EQ(use(), (DiskUse{incarnation_, false})) << "the next VM may never run";
  disks_->note_use(name_, second);
  disks_->note_use(name_, incarnation_);
  EXPECT_EQ(use(), (DiskUse{second, false}));

  disks_->prepare(name_, b, false, third);
  EXPECT_EQ(use(), (DiskUse{second, false})) << "the new disk inherits the last use";
  disks_->note_use(name_, third);
  disks_->prepare(name_, a, false, fourth);
  EXPECT_EQ(use(), (DiskUse{third, false})) << "the disks were swapped";

  disks_->remove(name_);
  disks_->prepare(name_, a, false, third);
  disks_->note_use(name_, third);
  disks_->prepare(name_, a, true, fourth);
  EXPECT_EQ(use(), unused) << "the old disk is given up";
  disks_->note_use(name_, third);
  EXPECT_EQ(use(), unused) << "a late note for the previous disk is ignored";
  disks_->note_use({"shared"}, fourth);
  EXPECT_EQ(disks_->overlays().size(), 1U);
}

// The owner file is incomplete.
TEST_F(DisksTest, a_disk_without_a_recorded_incarnation_has_no_age) {
  disks_->prepare(name_, disks_->find("a.qcow2"), false, incarnation_);
  std::ofstream(directory_ / "state/disks/web-server-1.owner")
      << "the disk of web-server-1\nid 12\n";
  EXPECT_EQ(use(), DiskUse{});
  disks_->note_use(name_, incarnation_);
  EXPECT_EQ(use(), (DiskUse{incarnation_, false}));
  EXPECT_EQ(disks_->disk_id(name_), "web-server-1-12");
}

// The disks' file system is mounted late or never. VMs must not start on empty disks, which would
// then count as newer than the real ones.
TEST_F(DisksTest, the_disks_of_an_unmounted_directory_are_listed_but_unusable) {
  const fs::path disks = directory_ / "state/disks", here = directory_ / "here";
  std::string mounted = "/dev/shm/cierzo-disks-XXXXXX";  // A symlink simulates the mount.
  ASSERT_NE(mkdtemp(mounted.data()), nullptr);
  fs::create_directory(here);
  const auto point_to = [&](const fs::path& directory) {
    fs::remove(disks);
    fs::create_directory_symlink(directory, disks);
  };
  point_to(mounted);
  const TestDisks first(directory_ / "images", directory_ / "state");
  first.prepare(name_, first.find("a.qcow2"), false, incarnation_);
  point_to(here);
  const TestDisks next(directory_ / "images", directory_ / "state");
  for (const TestDisks* host_disks : {&first, &next}) {
    EXPECT_EQ(names(host_disks->overlays()), std::vector<InstanceName>{name_});
    EXPECT_THROW(host_disks->prepare(name_, host_disks->find("a.qcow2"), false, incarnation_),
                 Refused);
  }
  EXPECT_TRUE(fs::is_empty(here));
  // Without its notes, the host must not claim to know its disks.
  fs::remove_all(directory_ / "state/classes");
  const TestDisks without_notes(directory_ / "images", directory_ / "state");
  EXPECT_THROW((void)without_notes.overlays(), Refused);
  point_to(mounted);
  std::ofstream(next.overlay_path(name_) + ".new") << "truncated";
  EXPECT_EQ(names(next.overlays()), std::vector<InstanceName>{name_});
  EXPECT_FALSE(fs::exists(next.overlay_path(name_) + ".new"));
  fs::remove_all(mounted);
}

// An overlay stores only its differences from the image, so another image would silently corrupt
// it.
TEST_F(DisksTest, a_disk_is_not_used_on_an_image_that_was_changed_in_place) {
  const auto image = disks_->find("a.qcow2");
  disks_->prepare(name_, image, false, incarnation_);
  disks_->note_use(name_, incarnation_);
  const std::string id = disks_->disk_id(name_);
  fs::copy_file(path("a.qcow2"), directory_ / "kept");
  fs::copy_file(directory_ / "kept", path("a.qcow2"), fs::copy_options::overwrite_existing);
  EXPECT_FALSE(disks_->prepare(name_, image, false, incarnation_))
      << "an identical copy is accepted";

  std::fstream(path("a.qcow2"), std::ios::in | std::ios::out | std::ios::binary).seekp(90000)
      << "x";
  EXPECT_THROW(disks_->prepare(name_, image, false, incarnation_), Refused);
  disks_->prepare(name_, disks_->find("b.qcow2"), false, incarnation_);
  EXPECT_THROW(disks_->prepare(name_, image, false, incarnation_), Refused)
      << "a retained disk needs its image too";
  fs::copy_file(directory_ / "kept", path("a.qcow2"), fs::copy_options::overwrite_existing);
  EXPECT_FALSE(disks_->prepare(name_, image, false, incarnation_));
  EXPECT_EQ(disks_->disk_id(name_), id);

  fs::copy_file(path("b.qcow2"), path("a.qcow2"), fs::copy_options::overwrite_existing);
  fs::resize_file(path("a.qcow2"), 1 << 20);
  EXPECT_THROW(disks_->prepare(name_, image, false, incarnation_), Refused);
  EXPECT_TRUE(disks_->prepare(name_, image, true, incarnation_)) << "a new disk is allowed";
}

// Moving the images to a larger file system must not give any VM an empty disk.
TEST_F(DisksTest, a_disk_follows_its_image_to_another_directory) {
  disks_->prepare(name_, disks_->find("a.qcow2"), false, incarnation_);
  const std::string id = disks_->disk_id(name_);
  fs::rename(directory_ / "images", directory_ / "larger");
  const TestDisks next(directory_ / "larger", directory_ / "state");
  const auto image = next.find("a.qcow2");
  EXPECT_FALSE(next.prepare(name_, image, false, incarnation_));
  EXPECT_EQ(backing_file(next.overlay_path(name_)), image.path);
  EXPECT_EQ(next.disk_id(name_), id);
  EXPECT_FALSE(next.is_replacement_disk(name_));
}

// The VM stops between `virsh snapshot-create-as --disk-only` and `blockcommit`, so its latest
// writes are in files next to its disk.
TEST_F(DisksTest, writes_in_an_external_snapshot_are_committed) {
  const auto image = disks_->find("a.qcow2");
  disks_->prepare(name_, image, false, incarnation_);
  const std::string disk = disks_->overlay_path(name_);
  const std::string first = directory_ / "state/disks/web-server-1.monday";
  const std::string second = directory_ / "state/disks/web-server-1.tuesday";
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
  EXPECT_FALSE(disks_->prepare(name_, image, false, incarnation_)) << "the existing disk is reused";
  EXPECT_TRUE(holds("0x11 0 64k"));
  EXPECT_TRUE(holds("0x22 64k 64k"));
  EXPECT_FALSE(fs::exists(first) || fs::exists(second));

  snapshot(disk, first, "0x33 0 64k");
  disks_->prepare(name_, image, true, incarnation_);
  disks_->prepare(name_, image, false, incarnation_);
  EXPECT_TRUE(holds("0 0 64k")) << "nothing of the disk that was given up";
  snapshot(disk, first, "0x33 0 64k");
  disks_->remove(name_);
  EXPECT_TRUE(fs::is_empty(directory_ / "state/disks"));
}

TEST_F(DisksTest, a_missing_directory_is_an_error_until_it_returns) {
  disks_->prepare(name_, disks_->find("a.qcow2"), false, incarnation_);
  fs::rename(directory_ / "state/disks", directory_ / "away");
  EXPECT_THROW((void)disks_->overlays(), Refused);
  fs::rename(directory_ / "away", directory_ / "state/disks");
  EXPECT_EQ(names(disks_->overlays()), std::vector<InstanceName>{name_});
}

// For each new ID, cloud-init creates host keys and runs user-data again.
TEST_F(DisksTest, a_disk_keeps_its_id) {
  const auto image = disks_->find("a.qcow2");
  disks_->prepare(name_, image, false, incarnation_);
  const std::string first = disks_->disk_id(name_);
  EXPECT_TRUE(first.starts_with("web-server-1-")) << first;
  disks_->prepare(name_, image, false, incarnation_);
  EXPECT_EQ(disks_->disk_id(name_), first) << "the same disk is started again";
  disks_->prepare(name_, image, true, incarnation_);
  disks_->note_use(name_, incarnation_);
  const std::string second = disks_->disk_id(name_);
  EXPECT_NE(second, first);
  disks_->prepare(name_, disks_->find("b.qcow2"), false, incarnation_);
  EXPECT_NE(disks_->disk_id(name_), second);
  disks_->prepare(name_, image, false, incarnation_);
  EXPECT_EQ(disks_->disk_id(name_), second) << "a rollback restores the disk's ID";
  EXPECT_EQ(disks_->disk_id({"shared"}), "shared") << "a shared disk has the same ID on every host";
}

// After a failed update to a broken image, the old disk is unchanged.
TEST_F(DisksTest, a_failed_replacement_keeps_the_old_disk) {
  const auto image = disks_->find("a.qcow2");
  disks_->prepare(name_, image, false, incarnation_);
  const std::string id = disks_->disk_id(name_);
  write("c.qcow2", "QFI\xfb and then rubbish");
  EXPECT_THROW(disks_->prepare(name_, disks_->find("c.qcow2"), false, incarnation_), Refused);
  EXPECT_FALSE(disks_->prepare(name_, image, false, incarnation_));
  EXPECT_EQ(disks_->disk_id(name_), id);
  EXPECT_FALSE(disks_->is_replacement_disk(name_));
}

TEST_F(DisksTest, a_seed_is_labeled_and_private) {
  const mode_t before = umask(0);
  disks_->prepare(name_, disks_->find("a.qcow2"), false, incarnation_);
  (void)disks_->make_seed(name_, {{"user-data", "an older one"}});
  const std::string text = "#cloud-config\r\n\xc3\xa9 $x\n";
  const std::string seed = disks_->make_seed(name_, {{"meta-data", text}, {"network-config", ""}});
  umask(before);
  EXPECT_EQ(fs::status(seed).permissions(), fs::perms(0600));
  const auto run = [&](std::vector<std::string> words) {
    return run_program(words, std::chrono::seconds(10)).output;
  };
  EXPECT_EQ(run({"/sbin/blkid", "-p", "-s", "LABEL", "-o", "value", seed}), "CIDATA");
  EXPECT_EQ(run({"mtype", "-i", seed, "::meta-data"}) + "\n", text);
  const std::string list = run({"mdir", "-b", "-i", seed, "::"});
  EXPECT_NE(list.find("network-config"), std::string::npos) << list;
  EXPECT_EQ(list.find("user-data"), std::string::npos) << list;
  disks_->remove(name_);
  EXPECT_FALSE(fs::exists(seed));
}

TEST_F(DisksTest, an_oversized_seed_is_rejected) {
  EXPECT_THROW((void)disks_->make_seed(name_, {{"user-data", std::string(2 << 20, 'x')}}), Refused);
}

TEST_F(DisksTest, console_logs_are_removed_without_an_overlay) {
  const std::string console = disks_->console_path(name_);
  for (const char* part : {"", ".0", ".1", ".2"}) std::ofstream(console + part) << "boot";
  disks_->remove(name_);
  EXPECT_TRUE(fs::is_empty(fs::path(console).parent_path()));
}

// Rule 24 (migration switchover): the disk may be incomplete, and the source has the valid one.
TEST_F(DisksTest, an_incoming_disk_is_not_listed_until_it_has_arrived) {
  const auto image = disks_->find("a.qcow2");
  const auto names = std::vector<InstanceName>{name_};
  disks_->prepare_incoming_migration(name_, image, 3 << 20);
  EXPECT_EQ(disks_->size(name_), 3U << 20) << "it has the size of the source's disk";
  EXPECT_EQ(backing_file(disks_->overlay_path(name_)), path("a.qcow2"));
  EXPECT_TRUE(disks_->overlays().empty());
  EXPECT_EQ(disks_->list_incoming_migrations(), names);
  const TestDisks next(directory_ / "images", directory_ / "state");  // The agent restarts.
  EXPECT_TRUE(next.overlays().empty());
  EXPECT_EQ(next.list_incoming_migrations(), names);

  next.prepare_incoming_migration(name_, image, 2 << 20);  // The next attempt.
  EXPECT_EQ(next.size(name_), 2U << 20);
  const std::string id = "web-server-1-0123456789abcdef";
  const std::string seed = next.make_seed(name_, {{"meta-data", "id: " + next.disk_id(name_)}});
  next.finish_incoming_migration(name_, id);
  EXPECT_EQ(next.disk_id(name_), id);
  EXPECT_EQ(run_program({"mtype", "-i", seed, "::meta-data"}, std::chrono::seconds(10)).output,
            "id: " + id);
  EXPECT_TRUE(next.overlays().contains(name_));
  EXPECT_TRUE(next.list_incoming_migrations().empty());
  EXPECT_FALSE(next.prepare(name_, image, false, incarnation_)) << "it is now a regular disk";
  EXPECT_THROW(next.prepare_incoming_migration(name_, image, 2 << 20), Refused)
      << "a migration cannot replace it";
}

TEST_F(DisksTest, an_incomplete_disk_is_never_used_and_can_be_removed) {
  const auto image = disks_->find("a.qcow2");
  disks_->prepare_incoming_migration(name_, image, 3 << 20);
  EXPECT_TRUE(disks_->prepare(name_, image, false, incarnation_));
  EXPECT_EQ(disks_->size(name_), 1U << 20) << "a new one, of the image's size";
  EXPECT_EQ(disks_->overlays().size(), 1U);
  disks_->remove(name_);
  disks_->prepare_incoming_migration(name_, image, std::nullopt);  // A shared disk.
  EXPECT_EQ(disks_->list_incoming_migrations().size(), 1U);
  disks_->remove(name_);
  EXPECT_TRUE(disks_->list_incoming_migrations().empty());
  EXPECT_TRUE(fs::is_empty(directory_ / "state/disks"));
}

TEST_F(DisksTest, a_foreign_file_is_never_used_or_removed) {
  const auto foreign = disks_->overlay_path(name_);
  std::ofstream(foreign) << "precious";
  EXPECT_TRUE(disks_->overlays().empty());
  for (const bool fresh : {false, true}) {
    EXPECT_THROW(disks_->prepare(name_, disks_->find("a.qcow2"), fresh, incarnation_), Refused);
  }
  disks_->remove(name_);
  const TestDisks next(directory_ / "images", directory_ / "state");
  std::string text;
  std::getline(std::ifstream(foreign), text);
  EXPECT_EQ(text, "precious");
  EXPECT_EQ(std::distance(fs::directory_iterator(directory_ / "state/disks"), {}), 1);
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

TEST(Program, is_killed_after_its_timeout) {
  const auto ended = run_program({"sleep", "60"}, std::chrono::milliseconds(50));
  EXPECT_FALSE(ended.ok);
  EXPECT_TRUE(ended.timed_out);
  EXPECT_FALSE(run_program({"no-such-program"}, std::chrono::seconds(1)).ok);
  EXPECT_EQ(run_program({"printf", "%s", "$(x) ;"}, std::chrono::seconds(5)).output, "$(x) ;");
}

}  // namespace
}  // namespace cierzo::qcow2_test
