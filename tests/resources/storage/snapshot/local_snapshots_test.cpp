// The snapshots of local disks and replicas, with real qemu-img, qemu-io and qemu-storage-daemon.
#include "resources/storage/snapshot/local_snapshots.hpp"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/storage/local/local_storage.hpp"
#include "resources/storage/replica/replica_store.hpp"
#include "resources/storage/snapshot/qcow2_snapshots.hpp"

namespace cierzo::local_snapshots_test {
namespace {

class LocalSnapshotsTest : public testing::Test {
 protected:
  static constexpr std::uint64_t mib = 1 << 20, cluster = 64 << 10;

  void SetUp() override {
    std::string name =
        (std::filesystem::temp_directory_path() / "cierzo-snapshots-XXXXXX").string();
    directory_ = mkdtemp(name.data());
    std::filesystem::create_directories(directory_ + "/images");
    create_qcow2(directory_ + "/images/a.qcow2", nullptr, 4 * mib, "the image");
    disks_.emplace(directory_ + "/images", directory_ + "/state");
    storage_.emplace(*disks_, IdentityConfig{directory_, {}});
    // Tests run in parallel, so each process listens on an address of its own.
    const auto pid = static_cast<unsigned>(getpid());
    const std::string address =
        "127.2." + std::to_string(pid >> 8 & 255) + "." + std::to_string(pid & 255);
    replicas_.emplace(*disks_, NbdListener{address, 17700, 17799});
    db_.name = name_;
    db_.image = "a.qcow2";
    db_.disk = Disk::replicated;
    db_.stateful = true;
    db_.volumes["data"] = {2048 * mib, "/data"};
    run_vm("write -P 1 0 1M");
  }
  void TearDown() override {
    replicas_->erase(name_, 2);
    std::filesystem::remove_all(directory_);
  }

  Outcome start() {
    StartVm work{db_, {{1, {1}}, ++sequence_}};
    work.existing_disk = sequence_ > 1;
    return guarded([&] {
      storage_->prepare(work, disks_->find(db_.image));
      storage_->note_use(name_, work.incarnation);
    });
  }
  // Runs a command of qemu-io on the root disk and on the volume.
  bool on_all_files(const std::string& command) const {
    return std::ranges::all_of(disks_->files(name_), [&](const auto& file) {
      return run_program({"qemu-io", "-f", "qcow2", "-c", command, file.second}, qemu_img_limit).ok;
    });
  }
  void run_vm(const std::string& command, const std::string& bitmap = {}) {
    ASSERT_EQ(start().text, "");
    if (!bitmap.empty()) add_bitmap(volume(), bitmap);
    ASSERT_TRUE(on_all_files(command));
    storage_->note_stop(name_);
  }
  Outcome roll_back(const std::string& id, const std::string& rollback,
                    std::set<std::string> volumes = {"data"}) {
    return guarded([&] { roll_back_disk(*disks_, name_, {rollback, id, volumes}); });
  }
  std::string volume() const { return disks_->volumes(name_).at("data"); }
  std::vector<SnapshotHolder> holders() const {
    DiskInventory inventory;
    storage_->list(inventory);
    return list_snapshot_holders(
        *disks_, inventory, replicas_->list(inventory.classes),
        [&](const Replica& replica) { return replicas_->directory_of(name_, replica.generation); });
  }

  const InstanceName name_{"db-main-1"};
  const std::string first_ = "0000000a", second_ = "0000000b";
  std::string directory_;
  std::optional<Disks> disks_;
  std::optional<LocalStorage> storage_;
  std::optional<ReplicaStore> replicas_;
  Instance db_;
  std::uint64_t sequence_ = 0;
};

TEST_F(LocalSnapshotsTest, ARollbackCanBeUndoneAndIsNotRepeated) {
  snapshot_disk(*disks_, name_, first_);
  run_vm("write -P 2 0 1M");
  snapshot_disk(*disks_, name_, second_);
  ASSERT_EQ(roll_back(first_, "00000001").text, "");
  EXPECT_TRUE(on_all_files("read -P 1 0 1M"));
  EXPECT_EQ(holders().at(0).rolled_back, "00000001");

  run_vm("write -P 3 0 1M");
  ASSERT_EQ(roll_back(first_, "00000001").text, "");
  EXPECT_TRUE(on_all_files("read -P 3 0 1M"));
  ASSERT_EQ(roll_back(second_, "00000002").text, "");
  EXPECT_TRUE(on_all_files("read -P 2 0 1M"));
}

TEST_F(LocalSnapshotsTest, AnIdIsTakenOnceAndDeletedFromAllFiles) {
  snapshot_disk(*disks_, name_, first_);
  EXPECT_THROW(snapshot_disk(*disks_, name_, first_), Refused);
  create_snapshot(volume(), "by-hand");
  const std::map<std::string, SnapshotFiles> expected{
      {first_, {std::set<std::string>{"", "data"}}}};
  EXPECT_EQ(holders().at(0).snapshots, expected);
  delete_disk_snapshot(*disks_, name_, first_);
  delete_disk_snapshot(*disks_, name_, first_);
  EXPECT_TRUE(holders().empty());
  EXPECT_EQ(list_snapshots(volume()), std::set<std::string>{"by-hand"});
}

TEST_F(LocalSnapshotsTest, ABitmapGetsExactlyTheBlocksThatARollbackChanges) {
  snapshot_disk(*disks_, name_, first_);
  run_vm("write -P 2 64k 64k");
  ASSERT_TRUE(run_program({"qemu-io", "-c", "write 1536M 64k", volume()}, qemu_img_limit).ok);
  run_vm("write -P 2 2M 64k", "cz-7");
  snapshot_disk(*disks_, name_, second_);
  ASSERT_EQ(roll_back(first_, "00000001").text, "");
  ASSERT_EQ(start().text, "");  // It would remove the bitmaps of a disk that has changed at rest.
  const TaskControl control;
  EXPECT_EQ(NbdClient({volume(), false, "cz-7"}, control).dirty_extents(),
            (Extents{{cluster, cluster}, {2 * mib, cluster}, {1536 * mib, cluster}}));
}

TEST_F(LocalSnapshotsTest, ADiskThatHasGrownLosesItsBitmapsAndGrowsAgain) {
  snapshot_disk(*disks_, name_, first_);
  db_.volumes["data"].bytes = 4096 * mib;
  run_vm("write -P 2 0 1M", "cz-7");
  ASSERT_EQ(roll_back(first_, "00000001").text, "");
  EXPECT_TRUE(read_metadata_of(volume()).bitmaps.empty());
  ASSERT_EQ(start().text, "");
  EXPECT_EQ(virtual_size(volume()), 4096 * mib);
  EXPECT_TRUE(on_all_files("read -P 1 0 1M"));
}

TEST_F(LocalSnapshotsTest, AVolumeWithoutTheSnapshotPreventsAnyChange) {
  snapshot_disk(*disks_, name_, first_);
  db_.volumes["logs"] = {4 * mib, "/logs"};
  run_vm("write -P 2 0 1M");
  EXPECT_EQ(roll_back(first_, "00000001", {"data", "logs"}).kind, FailureKind::not_found);
  EXPECT_TRUE(on_all_files("read -P 2 0 1M"));
  EXPECT_EQ(start().text, "");
}

TEST_F(LocalSnapshotsTest, NoVmStartsOnADiskThatIsHalfRolledBack) {
  snapshot_disk(*disks_, name_, first_);
  run_vm("write -P 2 0 1M", "cz-7");
  {
    const TaskControl control;
    const NbdClient reader({volume()}, control);  // Its lock fails the second file.
    ASSERT_FALSE(roll_back(first_, "00000001").ok());
  }
  EXPECT_TRUE(holders().at(0).is_rolling_back);
  EXPECT_EQ(start().text, describe_interrupted_rollback(name_));
  ASSERT_EQ(roll_back(first_, "00000001").text, "");
  EXPECT_TRUE(read_metadata_of(volume()).bitmaps.empty());
  ASSERT_EQ(start().text, "");
  EXPECT_TRUE(on_all_files("read -P 1 0 1M"));
}

TEST_F(LocalSnapshotsTest, ACrashDuringASnapshotIsNotTakenForDamage) {
  // QEMU has raised the reference counts, and has written nothing else. The counts are 16 bits
  // each, in the third cluster, and the first data is in the sixth.
  const auto crash = [&] {
    std::fstream file(disks_->overlay_path(name_), std::ios::in | std::ios::out | std::ios::binary);
    file.seekp(2 * cluster + 2 * 5 + 1).put(2).flush();
    refuse("power cut");
  };
  EXPECT_THROW(SnapshotChange(disks_->overlay_path(name_)).run(crash), Refused);
  EXPECT_THROW((void)check_structure(disks_->files(name_), qemu_img_limit), Refused);
  {
    const TaskControl control;
    const NbdClient reader({disks_->overlay_path(name_)}, control);  // Its lock fails the repair.
    repair_after_snapshot_change(disks_->files(name_));
  }
  // A repair that takes too long for one start goes on, and the next start waits for it.
  EXPECT_EQ(guarded([&] { repair_after_snapshot_change(disks_->files(name_), {}); }).kind,
            FailureKind::timeout);
  EXPECT_EQ(start().text, "");
  EXPECT_TRUE(on_all_files("read -P 1 0 1M"));
}

TEST_F(LocalSnapshotsTest, TheRepairKeepsTheSnapshotsOfAFileWithABitmap) {
  snapshot_disk(*disks_, name_, first_);
  run_vm("write -P 2 0 1M", "cz-7");
  EXPECT_THROW(SnapshotChange(disks_->overlay_path(name_)).run([] { refuse("power cut"); }),
               Refused);
  ASSERT_EQ(start().text, "");
  EXPECT_EQ(list_snapshots(volume()), std::set{snapshot_tag(first_)});
}

TEST_F(LocalSnapshotsTest, AChangeThatIsStillRunningKeepsItsMarkAndHoldsUpAStart) {
  const std::string root = disks_->overlay_path(name_);
  SnapshotChange(root).run([&] {
    EXPECT_TRUE(is_changing_snapshots(root));
    EXPECT_EQ(guarded([&] { repair_after_snapshot_change(disks_->files(name_), {}); }).kind,
              FailureKind::timeout);
    EXPECT_TRUE(path_exists(root + snapshot_change_suffix));
  });
  EXPECT_FALSE(is_changing_snapshots(root));
}

TEST_F(LocalSnapshotsTest, ADeletionReturnsItsSpaceUnlessThatIsTooScattered) {
  snapshot_disk(*disks_, name_, first_);
  run_vm("write -P 2 0 1M");
  const auto allocated = [&] {
    struct stat status {};
    ::stat(volume().c_str(), &status);
    return status.st_blocks;
  };
  const auto before = allocated();
  delete_disk_snapshot(*disks_, name_, first_);
  EXPECT_GE(before - allocated(), 2000);

  const std::string large = directory_ + "/large.qcow2";
  run_checked({"qemu-img", "create", "-f", "qcow2", "-o", "preallocation=metadata", large, "2G"},
              qemu_img_limit, "create");
  create_snapshot(large, "a");
  std::string commands;
  for (std::uint64_t offset = 0; offset < 2048 * mib; offset += 2 * cluster)
    commands += "discard -q " + std::to_string(offset) + " 64k\n";
  run_checked({"qemu-io", "-d", "unmap", "-t", "unsafe", large}, qemu_img_limit, "discard",
              commands);
  EXPECT_FALSE(can_return_space(large, "a"));
  run_checked({"qemu-io", "-d", "unmap", "-c", "discard 0 1G", "-c", "discard 1G 1G", large},
              qemu_img_limit, "discard");
  EXPECT_TRUE(can_return_space(large, "a"));
}

TEST_F(LocalSnapshotsTest, ARetainedDiskIsListedWithItsSnapshots) {
  snapshot_disk(*disks_, name_, first_);
  disks_->retain(name_, true, {"it has moved"});
  const SnapshotHolder holder = holders().at(0);
  EXPECT_EQ(holder.retained, disks_->retention().list().at(0).id);
  EXPECT_EQ(holder.image, "a.qcow2");
  EXPECT_TRUE(holder.snapshots.contains(first_));
}

TEST_F(LocalSnapshotsTest, AReplicaCanBePromotedAfterItsSnapshotsHaveChanged) {
  disks_->remove(name_);  // The replica would be prepared from it, in the background.
  replicas_->serve(name_, {Replicate::Step::serve,
                           2,
                           ResourceName{"db"},
                           "a.qcow2",
                           {"db-main-1-0123", {}, {{"", 4 * mib}, {"data", 8 * mib}}, 0}});
  const ReplicaDirectory replica = replicas_->directory_of(name_, 2);
  SnapshotChange change(replica.file(""));
  EXPECT_THROW(snapshot_replica(replica, first_, true, change), Refused);  // It is not complete.
  replicas_->confirm(name_, 2);
  snapshot_replica(replica, first_, true, change);
  replicas_->stop(name_, 2);
  EXPECT_THROW(snapshot_replica(replica, second_, true, change), Refused);  // It may lack writes.
  snapshot_replica(replica, second_, false, change);
  delete_replica_snapshot(replica, first_);
  EXPECT_TRUE(replica.was_closed_in_order());
  EXPECT_TRUE(replicas_->verify(name_, 2));
  replicas_->promote(name_, 2, {{1, {1}}, 9});
  EXPECT_EQ(list_snapshots(volume()), std::set{snapshot_tag(second_)});
}

TEST_F(LocalSnapshotsTest, AnExportHasTheContentAndTheSizeOfTheSnapshot) {
  snapshot_disk(*disks_, name_, "0000000a");
  run_vm("write -P 2 0 2M");
  grow_disk(disks_->overlay_path(name_), 8 * mib);
  EXPECT_TRUE(find_snapshot_files(*disks_, name_, "0000000b").empty());
  const VolumePaths found = find_snapshot_files(*disks_, name_, "0000000a");
  ASSERT_EQ(found, disks_->files(name_));
  const std::string raw = directory_ + "/export.raw";
  export_snapshot(found.at(""), snapshot_tag("0000000a"), raw, TaskControl());
  EXPECT_TRUE(file_text(raw) == std::string(mib, 1) + std::string(3 * mib, 0));
}

}  // namespace
}  // namespace cierzo::local_snapshots_test
