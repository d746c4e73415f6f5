// Tests local volumes by the data on real disks.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "resources/os/error.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/storage/local/standby/disks.hpp"
#include "tests/resources/storage/local/test_disks.hpp"

namespace cierzo::volumes_test {
namespace {

namespace fs = std::filesystem;

class LocalVolumes : public ::testing::Test {
 protected:
  static constexpr std::uint64_t mib = 1 << 20;

  void SetUp() override {
    std::string name = (fs::temp_directory_path() / "cierzo-volumes-XXXXXX").string();
    root_ = mkdtemp(name.data());
    fs::create_directories(root_ / "images");
    for (const char* image : {"a.qcow2", "b.qcow2"}) {
      ASSERT_TRUE(
          run({"qemu-img", "create", "-q", "-f", "qcow2", root_ / "images" / image, "64M"}));
    }
    restart_agent();
    instance_.name = name_;
    instance_.image = "a.qcow2";
    instance_.stateful = true;
    instance_.volumes["data"] = {32 * mib, "/srv/data"};
  }
  void TearDown() override { fs::remove_all(root_); }

  void restart_agent() { disks_.emplace(root_ / "images", root_ / "state"); }
  static bool run(const std::vector<std::string>& command) {
    const auto ended = run_program(command, std::chrono::seconds(10));
    return ended.ok && ended.output.find("verification failed") == std::string::npos;
  }
  // Starts a VM, and returns the error.
  std::string boot(bool new_disk = false) {
    const StartVm start{instance_, {{1, {1}}, ++starts_}, new_disk};
    return guarded([&] {
             disks_->prepare(start, disks_->find(instance_.image));
             disks_->note_use(name_, start.incarnation);
           })
        .text;
  }
  // Writes a byte to the first block of a volume, or checks that it is there.
  bool access(const std::string& verb, int byte, const std::string& volume = "data") {
    const std::string command = verb + " -P " + std::to_string(byte) + " 0 64k";
    return run({"qemu-io", "-f", "qcow2", "-c", command, disks_->volumes(name_)[volume]});
  }
  void boot_and_write(int byte, bool new_disk = false) {
    ASSERT_EQ(boot(new_disk), "");
    ASSERT_TRUE(access("write", byte));
  }
  bool holds(int byte) { return access("read", byte); }
  std::vector<RetainedDisk> retained() { return disks_->retention().list(); }
  std::string restore(const std::string& id) {
    return guarded([&] { disks_->restore(name_, {id, {{1, {1}}, ++starts_}}); }).text;
  }
  fs::path directory() { return root_ / "state/disks/db-data-1.volumes"; }

  const InstanceName name_{"db-data-1"};
  Instance instance_;
  std::uint64_t starts_ = 0;
  fs::path root_;
  std::optional<TestDisks> disks_;
};

// The host has a standby, and gets the instance's disk afterward, as by a promotion.
class LocalTakeover : public LocalVolumes {
 protected:
  StandbyDisks standbys() { return StandbyDisks(*disks_); }
  Outcome create_standby(bool is_interrupted = false) {
    return guarded([&] {
      standbys().create({instance_, standby_}, disks_->find(instance_.image),
                        "db-data-1-0123456789abcdef", [&](const RootDisk&, const std::string& id) {
                          standby_id_ = id;
                          if (is_interrupted) refuse("the agent has died");
                        });
    });
  }
  std::string take_over() {
    StartVm start{instance_, {{1, {1}}, ++starts_}};
    start.standby = standby_;
    return guarded([&] { disks_->prepare(start, disks_->find(instance_.image)); }).text;
  }

  const Incarnation standby_{{1, {1}}, ++starts_};
  std::string standby_id_;
};

TEST_F(LocalTakeover, keeps_the_volumes_and_retains_the_old_root_disk) {
  ASSERT_TRUE(create_standby().ok());
  EXPECT_TRUE(disks_->overlays().empty());
  boot_and_write(1);
  const auto before = disks_->overlays();
  const std::string lineage = disks_->owner_of(name_).id.substr(0, 8);
  EXPECT_EQ(take_over(), "");
  standbys().remove(name_);
  restart_agent();
  EXPECT_TRUE(holds(1));
  EXPECT_EQ(disks_->overlays(), before);
  EXPECT_EQ(disks_->owner_of(name_).id, lineage + standby_id_.substr(standby_id_.size() - 8));
  EXPECT_TRUE(retained().at(0).partial);
  EXPECT_TRUE(standby_id_.starts_with("db-data-1-01234567"));
}

TEST_F(LocalTakeover, can_be_undone) {
  ASSERT_TRUE(create_standby().ok());
  boot_and_write(1);
  const auto before = disks_->overlays();
  const std::string id = disks_->disk_id(name_);
  ASSERT_EQ(take_over(), "");
  standbys().undo_takeover(name_, id);
  EXPECT_EQ(disks_->overlays(), before);
  EXPECT_EQ(boot(), "");
  EXPECT_EQ(disks_->disk_id(name_), id);
  EXPECT_TRUE(holds(1));
}

TEST_F(LocalTakeover, is_refused_while_the_root_disk_may_have_data_of_a_volume) {
  ASSERT_TRUE(create_standby().ok());
  boot_and_write(1);
  instance_.volumes["logs"] = {32 * mib, "/srv/logs"};
  EXPECT_EQ(take_over(), "the data is not on volumes yet");
  EXPECT_TRUE(retained().empty());
}

TEST_F(LocalTakeover, a_standby_never_harms_the_disk_of_its_instance) {
  boot_and_write(1);
  EXPECT_EQ(create_standby().kind, FailureKind::already_exists);
  standbys().remove(name_);
  EXPECT_NE(take_over(), "");
  EXPECT_TRUE(disks_->overlays().contains(name_));
  EXPECT_TRUE(holds(1));
}

TEST_F(LocalTakeover, an_interrupted_creation_is_cleared_by_the_next_agent) {
  EXPECT_FALSE(create_standby(true).ok());
  restart_agent();
  EXPECT_TRUE(disks_->overlays().empty());
  EXPECT_TRUE(standbys().list().empty());
  EXPECT_EQ(boot(), "");
}

TEST_F(LocalVolumes, outlive_a_change_of_image_and_its_rollback) {
  boot_and_write(1);
  instance_.image = "b.qcow2";
  EXPECT_EQ(boot(), "");
  EXPECT_TRUE(holds(1));
  ASSERT_EQ(retained().size(), 1U);
  EXPECT_EQ(fs::hard_link_count(directory() / "data.qcow2"), 1U);
  ASSERT_TRUE(access("write", 2));
  instance_.image = "a.qcow2";
  EXPECT_EQ(boot(), "");
  EXPECT_TRUE(holds(2));
  EXPECT_EQ(restore(retained().at(0).id), "");
  EXPECT_TRUE(holds(2)) << "that retained disk is only a root disk";
  EXPECT_EQ(fs::hard_link_count(directory() / "data.qcow2"), 1U);
}

TEST_F(LocalVolumes, grow_with_their_data_and_never_shrink) {
  boot_and_write(1);
  EXPECT_NEAR(static_cast<double>(disks_->promised_bytes()), 32 * mib, mib);
  for (const std::uint64_t size : {128 * mib, 96 * mib}) {
    instance_.disk_bytes = instance_.volumes["data"].bytes = size;
    EXPECT_EQ(boot(), "");
    EXPECT_EQ(disks_->size(name_), 128 * mib);
    EXPECT_EQ(virtual_size(directory() / "data.qcow2"), 128 * mib);
  }
  EXPECT_TRUE(holds(1));
  EXPECT_NEAR(static_cast<double>(disks_->promised_bytes()), 256 * mib, 2 * mib);
}

TEST_F(LocalVolumes, a_disk_size_below_that_of_the_image_creates_nothing) {
  instance_.disk_bytes = 32 * mib;
  EXPECT_TRUE(boot().starts_with("disk_size is 32 MiB, but the image a.qcow2 has 64 MiB"));
  EXPECT_TRUE(fs::is_empty(root_ / "state/disks"));
}

TEST_F(LocalVolumes, are_retained_restored_and_deleted_with_the_root_disk) {
  boot_and_write(1);
  ASSERT_EQ(boot(true), "");
  EXPECT_TRUE(holds(0));
  ASSERT_TRUE(access("write", 2));
  EXPECT_EQ(restore(retained().at(0).id), "");
  EXPECT_TRUE(holds(1));
  EXPECT_EQ(restore(retained().at(0).id), "");
  EXPECT_TRUE(holds(2));
  disks_->remove(name_);
  EXPECT_FALSE(fs::exists(directory()));
  EXPECT_EQ(restore(retained().at(0).id), "");
  disks_->retain(name_, true, {"scaled in"});
  EXPECT_FALSE(fs::exists(directory()));
  ASSERT_EQ(retained().size(), 1U);
  EXPECT_EQ(restore(retained().at(0).id), "");
  EXPECT_TRUE(holds(1));
}

TEST_F(LocalVolumes, a_removed_volume_is_retained_and_can_be_restored_alone) {
  boot_and_write(1);
  const Volumes declared = std::exchange(instance_.volumes, {});
  EXPECT_EQ(boot(), "");
  EXPECT_TRUE(disks_->volumes(name_).empty());
  const RetainedDisk removed = retained().at(0);
  EXPECT_EQ(removed.reason, "only the volume data: removed from the manifest");
  EXPECT_EQ(removed.last, Incarnation{}) << "the planner must not take it for the disk";
  EXPECT_TRUE(removed.partial);
  instance_.volumes = declared;
  boot_and_write(2);
  const std::string root_disk = disks_->disk_id(name_);
  EXPECT_EQ(restore(removed.id), "");
  EXPECT_EQ(boot(), "");
  EXPECT_TRUE(holds(1));
  EXPECT_EQ(disks_->disk_id(name_), root_disk);
  EXPECT_EQ(restore(retained().at(0).id), "");
  EXPECT_TRUE(holds(2));
}

TEST_F(LocalVolumes, a_restored_volume_gets_no_empty_root_disk_while_the_real_one_is_unreadable) {
  boot_and_write(1);
  instance_.volumes.clear();
  EXPECT_EQ(boot(), "");
  const std::string volume = retained().at(0).id;
  disks_->retain(name_, true, {"scaled in"});
  for (const RetainedDisk& disk : retained()) {
    const fs::path file = disks_->retention().disk_path(name_, disk.id);
    if (disk.id != volume) std::ofstream(file.parent_path() / "owner") << "garbage";
  }
  EXPECT_TRUE(restore(volume).ends_with("/owner is damaged"));
  EXPECT_FALSE(fs::exists(disks_->overlay_path(name_)));
}

TEST_F(LocalVolumes, a_lost_volume_is_not_replaced_by_an_empty_one) {
  boot_and_write(1);
  fs::remove(directory() / "data.qcow2");
  EXPECT_NE(boot().find("data.qcow2 is missing"), std::string::npos);
  EXPECT_TRUE(disks_->volumes(name_).empty());
}

TEST_F(LocalVolumes, survive_the_loss_of_the_root_disk) {
  boot_and_write(1);
  fs::remove(disks_->overlay_path(name_));
  restart_agent();
  EXPECT_EQ(restore(retained().at(0).id), "");
  EXPECT_EQ(boot(), "");
  EXPECT_TRUE(holds(1));
}

TEST_F(LocalVolumes, a_crash_during_a_change_of_image_leaves_a_complete_retained_disk) {
  boot_and_write(1);
  const std::string overlay = disks_->overlay_path(name_);
  disks_->retention().add(name_, {overlay, directory()},
                          read_owner(root_ / "state/disks/db-data-1.owner"));
  restart_agent();
  ASSERT_EQ(retained().size(), 1U);
  EXPECT_FALSE(retained()[0].partial);
  EXPECT_EQ(restore(retained().at(0).id), "");
  EXPECT_TRUE(holds(1));
}

TEST_F(LocalVolumes, an_old_root_disk_is_not_restored_without_them) {
  boot_and_write(1);
  instance_.image = "b.qcow2";
  EXPECT_EQ(boot(), "");
  disks_->remove(name_);  // The VM was migrated to another host.
  EXPECT_TRUE(retained().at(0).partial);
  EXPECT_NE(restore(retained().at(0).id).find("not on this host"), std::string::npos);
}

TEST_F(LocalVolumes, those_of_an_unfinished_migration_are_discarded) {
  disks_->Disks::prepare_incoming_migration(instance_, disks_->find("a.qcow2"), 64 * mib);
  ASSERT_TRUE(access("write", 1));
  EXPECT_EQ(boot(), "");
  EXPECT_TRUE(holds(0));
  EXPECT_TRUE(retained().empty());
}

}  // namespace
}  // namespace cierzo::volumes_test
