// Disks in two storage classes. A symbolic link to another file system stands for a mount.
#include <gtest/gtest.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>

#include "resources/os/subprocess.hpp"
#include "resources/storage/local/local_storage.hpp"

namespace cierzo::storage_classes_test {
namespace {

namespace fs = std::filesystem;

// Runs `work` in a process that is killed at its nth fsync(). Returns false if it ends earlier.
bool kill_at_fsync(int nth, const std::function<void()>& work) {
  const pid_t child = ::fork();
  if (child == 0) {
    if (::ptrace(PTRACE_TRACEME, 0, 0, 0) == 0 && ::raise(SIGSTOP) == 0) (void)guarded(work);
    ::_exit(0);
  }
  int status = 0;
  while (::waitpid(child, &status, 0) == child && WIFSTOPPED(status)) {
    __ptrace_syscall_info call{};
    ::ptrace(PTRACE_SETOPTIONS, child, 0, PTRACE_O_TRACESYSGOOD);
    ::ptrace(PTRACE_GET_SYSCALL_INFO, child, sizeof call, &call);
    if (call.op == PTRACE_SYSCALL_INFO_ENTRY && call.entry.nr == SYS_fsync && --nth == 0)
      ::kill(child, SIGKILL);
    ::ptrace(PTRACE_SYSCALL, child, 0, 0);
  }
  return nth == 0;
}

class StorageClassesTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_NE(mkdtemp(root_.data()), nullptr);
    ASSERT_NE(mkdtemp(drive_.data()), nullptr);
    create_qcow2(root_ + "/a.qcow2", nullptr, 4 << 20, "the image");
    mount(true);
    restart_agent();
    db_.name = name_;
    db_.image = "a.qcow2";
    db_.disk = Disk::replicated;
    db_.volumes["data"] = {64 << 20, "/data"};
    ASSERT_EQ(start(), "");
    ASSERT_TRUE(on_volume("write -P 1 0 64k"));
  }
  void TearDown() override {
    remove_tree(root_);
    remove_tree(drive_);
  }
  void mount(bool is_mounted) const {
    fs::remove(root_ + "/hdd");  // It throws if anything was written to the mount point.
    if (is_mounted) return fs::create_directory_symlink(drive_, root_ + "/hdd");
    fs::create_directory(root_ + "/hdd");
  }
  void restart_agent() {
    disks_.emplace(root_, root_ + "/state", ClassDirectories{{"hdd", root_ + "/hdd"}});
  }
  LocalStorage storage() const { return {*disks_, {}}; }
  std::string start(bool new_disk = false) {
    const StartVm work{db_, {{1, {1}}, ++sequence_}, new_disk};
    return guarded([&] {
             storage().prepare(work, disks_->find(db_.image));
             disks_->note_use(db_.name, work.incarnation);
           })
        .text;
  }
  bool on_volume(const std::string& command) const {
    return run_program({"qemu-io", "-f", "qcow2", "-c", command, disks_->volumes(name_).at("data")},
                       qemu_img_limit)
        .ok;
  }
  DiskUse use() const { return disks_->overlays().at(name_); }
  void move_one_piece() const { DiskMover(*disks_).advance(name_, {"hdd"}, {}); }

  std::string root_ = "/var/tmp/cierzo-classes-XXXXXX", drive_ = "/dev/shm/cierzo-classes-XXXXXX";
  const InstanceName name_{"db-1"};
  Instance db_;
  std::uint64_t sequence_ = 0;
  std::optional<Disks> disks_;
};

TEST_F(StorageClassesTest, AMoveContinuesAfterRestartsAndKeepsSnapshotsAndTheSeal) {
  ASSERT_TRUE(on_volume("write -P 2 1M 17M"));
  create_snapshot(disks_->overlay_path(name_), "before");
  storage().note_stop(name_);
  const std::string old = disks_->overlay_path(name_);
  for (int calls = 0; use().storage_class.empty(); restart_agent()) {
    ASSERT_LT(++calls, 20);
    move_one_piece();
  }
  EXPECT_FALSE(has_changed_since_stop(*disks_, name_));
  EXPECT_TRUE(on_volume("read -P 2 1M 17M"));
  EXPECT_TRUE(read_metadata_of(disks_->overlay_path(name_)).snapshots.contains("before"));
  EXPECT_FALSE(path_exists(old));
  EXPECT_EQ(disks_->promised_bytes(), 0U);
  EXPECT_GT(disks_->promised_bytes("hdd"), 0U);
}

TEST_F(StorageClassesTest, ACrashAtAnyStepOfAMoveLeavesOneWholeDisk) {
  const auto content = [&] {
    std::string all = disks_->disk_id(name_);
    for (const auto& [volume, path] : disks_->files(name_)) all += file_text(path);
    return all;
  };
  const std::string before = content();
  std::set<std::string> found_in;
  for (int nth = 1; kill_at_fsync(nth, [&] { storage().move(name_, {"hdd"}); }); ++nth) {
    SCOPED_TRACE(nth);
    restart_agent();
    found_in.insert(use().storage_class);
    ASSERT_TRUE(content() == before);
    EXPECT_EQ(std::ranges::count(disks_->classes().list(""), fs::path("db-1.qcow2"),
                                 [](const fs::path& file) { return file.filename(); }),
              1);
    storage().move(name_, {});
  }
  EXPECT_EQ(found_in.size(), 2U);
}

TEST_F(StorageClassesTest, AMoveBeginsAgainIfTheDiskHasChanged) {
  for (int calls = 0; use().moved_percent < 90; move_one_piece()) ASSERT_LT(++calls, 20);
  ASSERT_TRUE(on_volume("write -P 3 0 128k"));
  storage().move(name_, {"hdd"});
  EXPECT_TRUE(on_volume("read -P 3 0 128k"));
}

TEST_F(StorageClassesTest, TheCopyThatACrashHasLeftIsNeverUsed) {
  const std::string old = disks_->directory_of(name_);
  fs::copy(old, root_ + "/saved", fs::copy_options::recursive);
  storage().move(name_, {"hdd"});
  ASSERT_TRUE(on_volume("write -P 4 0 64k"));
  fs::copy(root_ + "/saved", old, fs::copy_options::recursive | fs::copy_options::skip_existing);
  fs::create_directories(old + "/moving/db-1");
  mount(false);
  restart_agent();
  EXPECT_NE(start(), "");
  mount(true);
  restart_agent();
  EXPECT_TRUE(on_volume("read -P 4 0 64k"));
  EXPECT_FALSE(path_exists(old + "/db-1.qcow2"));
}

TEST_F(StorageClassesTest, TheRemainsOfAMoveDoNotCostADiskThatHasLostItsOwnerFile) {
  const std::string directory = disks_->directory_of(name_);
  fs::create_directories(directory + "/moving/db-1");
  fs::remove(directory + "/db-1.owner");
  restart_agent();
  EXPECT_TRUE(on_volume("read -P 1 0 64k"));
}

TEST_F(StorageClassesTest, AnUnmountedClassKeepsItsDisksAndStopsNoOther) {
  storage().move(name_, {db_.storage_class = "hdd"});
  const DiskUse before = use();
  mount(false);
  for (int run = 0; run < 2; ++run, restart_agent()) {
    DiskInventory listed;
    storage().list(listed);
    EXPECT_EQ(listed.overlays.at(name_), before);
    EXPECT_NE(listed.classes.at("hdd").problem, "");
    EXPECT_NE(start(true), "");
    EXPECT_THROW(disks_->remove(name_), Refused);
  }
  db_.name = {"other-1"};
  EXPECT_NE(start(), "");
  db_.storage_class.clear();
  EXPECT_EQ(start(), "");
  mount(true);
  EXPECT_TRUE(on_volume("read -P 1 0 64k"));
}

// A later cleanup by the poll would take a disk that is being put in place for such a leftover.
TEST_F(StorageClassesTest, AClassThatIsMountedLateIsCleanedUpBeforeADiskArrives) {
  storage().move(name_, {db_.storage_class = "hdd"});
  const std::string leftover = disks_->classes().directory("hdd") + "/old-1.owner";
  const auto is_cleaned_up_by = [&](const std::function<void()>& work) {
    write_whole_file(leftover, "x");
    mount(false);
    restart_agent();
    mount(true);
    work();
    return !fs::exists(leftover);
  };
  disks_->retain(name_, true, {"a test"});
  const std::string id = disks_->retention().list().back().id;
  EXPECT_TRUE(is_cleaned_up_by([&] { disks_->restore(name_, {id, {{1, {1}}, 9}}); }));
  EXPECT_TRUE(on_volume("read -P 1 0 64k"));
  db_.name = {"other-1"};
  EXPECT_TRUE(is_cleaned_up_by(
      [&] { disks_->prepare_incoming_migration(db_, disks_->find(db_.image), 4 << 20); }));
}

TEST_F(StorageClassesTest, AReturnToAnImageFindsItsDiskInAnotherClass) {
  const std::string first = disks_->disk_id(name_);
  create_qcow2(root_ + "/" + (db_.image = "b.qcow2"), nullptr, 4 << 20, "the image");
  ASSERT_EQ(start(), "");
  storage().move(name_, {db_.storage_class = "hdd"});
  db_.image = "a.qcow2";
  ASSERT_EQ(start(), "");
  EXPECT_EQ(disks_->disk_id(name_), first);
  EXPECT_TRUE(on_volume("read -P 1 0 64k"));
}

TEST_F(StorageClassesTest, ARetainedDiskStaysInItsClassUntilItIsRestored) {
  db_.storage_class = "hdd";
  ASSERT_EQ(start(true), "");
  const RetainedDisk retained = disks_->retention().list().at(0);
  EXPECT_EQ(retained.storage_class, "");
  storage().move(name_, {"hdd", retained.id});
  disks_->restore(name_, {retained.id, {}});
  EXPECT_EQ(use().storage_class, "hdd");
  EXPECT_TRUE(on_volume("read -P 1 0 64k"));
}

}  // namespace
}  // namespace cierzo::storage_classes_test
