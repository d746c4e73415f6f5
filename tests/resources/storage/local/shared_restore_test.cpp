// Restoring a backup over a shared disk must keep the replaced file, whenever it is interrupted.
#include "resources/storage/local/shared_restore.hpp"

#include <gtest/gtest.h>

#include "resources/os/files.hpp"
#include "resources/storage/local/local_storage.hpp"

namespace cierzo::shared_restore_test {
namespace {

namespace fs = std::filesystem;

class SharedRestore : public ::testing::Test {
 protected:
  void SetUp() override {
    std::string name = (fs::temp_directory_path() / "cierzo-shared-XXXXXX").string();
    root_ = mkdtemp(name.data());
    disks_.emplace(root_ / "images", root_ / "state");
    disk_ = root_ / "db.raw";
    write_whole_file(disk_, "current");
    write_whole_file(restored_shared_path(disk_, id_), "from the backup");
    fs::create_directory(root_ / "entry");
    point_to_shared_disk(root_ / "entry", disk_);
    disks_->retention().adopt(name_, id_, root_ / "entry", "fetched");
  }
  void TearDown() override { fs::remove_all(root_); }

  void expect_restored() {
    disks_->restore(name_, {id_, {}});
    EXPECT_EQ(file_text(disk_), "from the backup");
    EXPECT_EQ(file_text(disk_ + ".replaced-" + id_), "current");
    EXPECT_TRUE(disks_->retention().list().empty());
    EXPECT_TRUE(disks_->overlays().empty());
  }

  fs::path root_;
  std::optional<Disks> disks_;
  std::string disk_;
  const InstanceName name_{"db-vm-1"};
  const std::string id_ = "0123abcd";
};

TEST_F(SharedRestore, KeepsTheReplacedFile) { expect_restored(); }

TEST_F(SharedRestore, ContinuesAfterAnInterruption) {
  fs::rename(disk_, disk_ + ".replaced-" + id_);
  fs::rename(restored_shared_path(disk_, id_), disk_);
  expect_restored();
}

TEST_F(SharedRestore, PurgingTheEntryDeletesOnlyTheFetchedFile) {
  ASSERT_TRUE(LocalStorage(*disks_, {}).purge(name_, id_).ok());
  EXPECT_FALSE(fs::exists(restored_shared_path(disk_, id_)));
  EXPECT_EQ(file_text(disk_), "current");
}

TEST_F(SharedRestore, TheAdviceForLostFirmwareStateAllowsAStart) {
  provide_shared_firmware(disk_);
  fs::remove(shared_firmware_path(disk_));
  const std::string refusal = guarded([&] { provide_shared_firmware(disk_); }).text;
  const std::string command = "run: rm ";
  ASSERT_NE(refusal.find(command), refusal.npos) << refusal;
  ASSERT_TRUE(fs::remove(refusal.substr(refusal.find(command) + command.size())));
  provide_shared_firmware(disk_);
  EXPECT_TRUE(fs::exists(shared_firmware_path(disk_)));
  EXPECT_EQ(file_text(disk_), "current");
}

}  // namespace
}  // namespace cierzo::shared_restore_test
