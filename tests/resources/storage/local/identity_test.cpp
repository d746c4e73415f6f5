// Tests how a host identifies the storage behind a path.
#include "resources/storage/local/identity.hpp"
#include "resources/os/mounts.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "resources/storage/driver.hpp"

namespace cierzo::identity_test {
namespace {

namespace fs = std::filesystem;

class StorageIdentity : public ::testing::Test {
 protected:
  void SetUp() override {
    std::string name = (fs::temp_directory_path() / "cierzo-identity-XXXXXX").string();
    root_ = fs::canonical(mkdtemp(name.data()));
    config_ = {root_ / "nfs", {}, root_ / "sys"};
    write("nfs/a.raw", "a");
    write("nfs/b.raw", "b");
  }
  void TearDown() override { fs::remove_all(root_); }

  void write(const std::string& file, const std::string& text) {
    fs::create_directories((root_ / file).parent_path());
    std::ofstream(root_ / file) << text << "\n";
  }
  std::string file(const std::string& path) { return identify_storage(root_ / path, config_); }
  std::string device(const std::string& number) { return identify_block_device(number, config_); }
  void describe(const std::string& number, const std::string& name, const std::string& text) {
    write("sys/dev/block/" + number + "/" + name, text);
  }

  fs::path root_;
  IdentityConfig config_;
};

TEST_F(StorageIdentity, a_file_is_the_same_under_all_its_names) {
  fs::create_symlink(root_ / "nfs/a.raw", root_ / "link");
  fs::create_directory_symlink(root_ / "nfs", root_ / "mount");
  const std::string identity = file("nfs/a.raw");
  EXPECT_TRUE(identity.starts_with("file:")) << identity;
  EXPECT_EQ(file("link"), identity);
  EXPECT_EQ(file("mount/a.raw"), identity);
  EXPECT_EQ(identify_storage("a.raw", config_), identity);
  EXPECT_NE(file("nfs/b.raw"), identity);
  EXPECT_EQ(file("nfs/missing.raw"), "");
}

TEST_F(StorageIdentity, only_storage_with_working_locks_excludes_late_writes) {
  EXPECT_FALSE(allows_late_writes("a.raw", config_));
  EXPECT_TRUE(allows_late_writes("/proc/version", config_)) << "an unknown file system";
  EXPECT_TRUE(allows_late_writes("volume:san/db", config_));
  config_.shared = {root_ / "nfs"};
  EXPECT_TRUE(allows_late_writes("a.raw", config_));
  EXPECT_TRUE(find_lockless_nfs_options("rw,vers=4.2,hard,softreval,local_lock=none").empty());
  EXPECT_EQ(find_lockless_nfs_options("rw,vers=4.2,soft"), std::vector<std::string>{"soft"});
}

TEST_F(StorageIdentity, aliases_are_found_without_creating_a_marker) {
  config_.mark = false;
  fs::create_symlink(root_ / "nfs/a.raw", root_ / "link");
  EXPECT_TRUE(file("link").starts_with(unmarked_identity));
  EXPECT_EQ(file("link"), file("nfs/a.raw"));
  EXPECT_FALSE(fs::exists(root_ / "nfs" / storage_marker));
}

TEST_F(StorageIdentity, a_duplicate_of_the_directory_is_other_storage) {
  const std::string identity = file("nfs/a.raw");
  fs::copy(root_ / "nfs", root_ / "duplicate");
  ASSERT_TRUE(fs::exists(root_ / "duplicate" / storage_marker));
  EXPECT_NE(file("duplicate/a.raw"), identity);
}

TEST_F(StorageIdentity, an_administrator_can_declare_storage_to_be_shared) {
  write("nfs2/a.raw", "a");
  config_.shared = {root_ / "nfs", "volume:san"};
  EXPECT_TRUE(file("nfs/a.raw").starts_with(declared_identity));
  EXPECT_FALSE(file("nfs2/a.raw").starts_with(declared_identity));
  EXPECT_EQ(file("nfs/missing.raw"), "") << "the storage may be unmounted";
  EXPECT_TRUE(identify_storage("volume:san/a", config_).starts_with(declared_identity));
  EXPECT_TRUE(identify_storage("volume:default/a", config_).starts_with(local_identity));
}

TEST_F(StorageIdentity, a_lun_is_known_by_its_wwid_on_every_path) {
  describe("8:0", "device/wwid", "naa.6001405a");
  describe("8:16", "device/wwid", "naa.6001405a");
  describe("8:32", "device/wwid", "t10.ATA     QEMU HARDDISK");
  describe("253:0", "dm/uuid", "mpath-36001405a");
  describe("253:0", "slaves/sda/dev", "8:0");
  describe("253:0", "slaves/sdb/dev", "8:16");
  EXPECT_EQ(device("8:0"), "wwid:naa.6001405a");
  EXPECT_EQ(device("253:0"), device("8:16"));
  EXPECT_TRUE(device("8:32").starts_with(local_identity));
}

TEST_F(StorageIdentity, volumes_of_cloned_hosts_differ_by_the_disks_below_them) {
  describe("8:0", "wwid", "eui.0001");
  describe("8:16", "wwid", "eui.0002");
  for (const char* number : {"253:0", "253:1", "253:2"}) describe(number, "dm/uuid", "LVM-same");
  describe("253:0", "slaves/sda/dev", "8:0");
  describe("253:1", "slaves/sdb/dev", "8:16");
  describe("253:2", "slaves/vda/dev", "252:0");
  EXPECT_NE(device("253:0"), device("253:1"));
  EXPECT_FALSE(device("253:0").starts_with(local_identity));
  EXPECT_TRUE(device("253:2").starts_with(local_identity));
}

TEST_F(StorageIdentity, a_loop_device_is_its_file) {
  describe("7:0", "loop/backing_file", root_ / "nfs/a.raw");
  describe("7:0", "loop/offset", "0");
  EXPECT_EQ(device("7:0"), file("nfs/a.raw"));
}

}  // namespace
}  // namespace cierzo::identity_test
