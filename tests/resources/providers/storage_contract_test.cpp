// What every storage driver must do with an instance's data. The same tests run against the local
// driver on real files, the RBD driver on a pool in memory, and the simulator's fake.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "resources/os/subprocess.hpp"
#include "resources/os/task_control.hpp"
#include "resources/storage/local/local_storage.hpp"
#include "resources/storage/rbd/rbd_storage.hpp"
#include "tests/support/ceph/fake_ceph.hpp"
#include "tests/support/drivers/disks.hpp"

namespace cierzo::storage_contract_test {
namespace {

enum class DriverUnderTest { local, rbd, fake };
constexpr std::array driver_names{"local", "rbd", "fake"};

class StorageContract : public ::testing::TestWithParam<DriverUnderTest> {
 protected:
  static constexpr std::uint64_t image_bytes = test::FakeCeph::base_bytes, volume_bytes = 1 << 20;
  static constexpr const char *root = "", *data = "data", *logs = "logs";

  StorageContract() {
    for (const char* image : {"/one.raw", "/two.raw"}) make_raw(directory_ + image, 0, image_bytes);
    db_.name = {"db-1"};
    db_.disk = is(DriverUnderTest::rbd) ? Disk::rbd : Disk::local;
    db_.image = "one.raw";
    db_.stateful = true;
    db_.volumes[data] = {volume_bytes, "/data"};
    pooled_.set_owner({"cluster", "host"});
    (void)pooled_.identify(pool_source, true);
  }
  ~StorageContract() override { std::filesystem::remove_all(directory_); }

  static bool is(DriverUnderTest driver) { return GetParam() == driver; }
  StorageDriver& driver() {
    if (is(DriverUnderTest::fake)) return fake_;
    return is(DriverUnderTest::rbd) ? static_cast<StorageDriver&>(pooled_) : files_;
  }
  Incarnation next() { return {{1, {1}}, ++sequence_}; }

  // Makes the calls of a compute driver's start, and returns why they failed.
  std::string start(bool new_disk = false, bool existing_disk = false) {
    StartVm work{db_, next(), new_disk};
    work.existing_disk = existing_disk;
    return guarded([&] {
             const Image image = driver().image_to_start(db_);
             driver().prepare(work, image);
             disk_ = driver().root_disk(work, image);
             driver().note_use(db_.name, work.incarnation);
           })
        .text;
  }
  void start_and_write(std::uint64_t value, bool new_disk = false) {
    ASSERT_EQ(start(new_disk), "");
    write(root, value);
    for (const auto& [volume, declared] : db_.volumes) write(volume, value);
  }
  void remove(Disposal disposal) {
    driver().remove(db_.name, disposal, {"scaled in"});
    ASSERT_TRUE(driver().remove_ceph_disk(db_.name, {disposal, false, true, next()}, {}).ok());
  }
  std::string restore(const std::string& id) {
    return guarded([&] { driver().restore(db_.name, {id, next()}); }).text;
  }
  // Makes a backup with these disks a retained disk with the ID 0123abcd.
  void adopt(const std::vector<std::string>& volumes, std::uint64_t value) {
    const std::string scratch = directory_ + "/host/disks/work-" + std::to_string(++sequence_);
    std::filesystem::create_directory(scratch);
    FetchedDisks fetched;
    for (const std::string& volume : volumes) {
      fetched.files[volume] = scratch + "/fetched-" + volume;
      make_raw(fetched.files[volume], value, volume.empty() ? image_bytes : volume_bytes);
    }
    TaskControl control;
    driver().adopt(db_, "0123abcd", fetched, "a backup", scratch, control);
  }
  std::vector<RetainedDisk> retained() {
    DiskInventory disks;
    driver().list(disks);
    std::ranges::stable_sort(disks.retained, {}, &RetainedDisk::retained_at);
    return disks.retained;
  }

  // The next three access a disk of the last start as its guest would. An empty disk has 0.
  void write(const std::string& volume, std::uint64_t value) {
    if (!is(DriverUnderTest::local)) return writes_of(volume).assign({value});
    make_raw(directory_ + "/sector", value, 512);
    run({"qemu-io", "-f", "qcow2", "-c", "write -s " + directory_ + "/sector 0 512",
         path_of(volume)});
  }
  std::uint64_t read(const std::string& volume) {
    if (!is(DriverUnderTest::local)) return writes_of(volume).empty() ? 0 : writes_of(volume)[0];
    run({"qemu-img", "dd", "-f", "qcow2", "count=1", "if=" + path_of(volume),
         "of=" + directory_ + "/sector"});
    const auto writes = read_fake_writes(directory_ + "/sector");
    return writes.empty() ? 0 : writes[0];
  }
  std::uint64_t size(const std::string& volume) {
    if (is(DriverUnderTest::fake)) return fake_.overlays.at(db_.name).volumes.at(volume).bytes;
    if (is(DriverUnderTest::local)) return virtual_size(path_of(volume));
    return ceph_.images.at(ceph_.open(disk_)->images.at(volume));
  }

  Instance db_;
  RootDisk disk_;

 private:
  static void make_raw(const std::string& path, std::uint64_t value, std::uint64_t bytes) {
    std::ofstream(path) << value << "\n";
    std::filesystem::resize_file(path, bytes);
  }
  static void run(const std::vector<std::string>& words) {
    const auto ended = run_program(words, std::chrono::seconds(60));
    EXPECT_TRUE(ended.ok) << ended.output;
  }
  static std::string make_directory() {
    const std::string path = ::testing::TempDir() + "storage-contract-" + random_hex(8);
    std::filesystem::create_directories(path);
    return path;
  }
  std::string path_of(const std::string& volume) const {
    const auto found = std::ranges::find(disk_.volumes, volume, &VolumeDisk::name);
    return volume.empty() ? disk_.path : found == disk_.volumes.end() ? "" : found->path;
  }
  std::vector<std::uint64_t>& writes_of(const std::string& volume) {
    if (is(DriverUnderTest::rbd)) return ceph_.data[ceph_.open(disk_)->images.at(volume)];
    FakeDisks::Overlay& overlay = fake_.overlays.at(db_.name);
    return volume.empty() ? overlay.data : overlay.volumes.at(volume).data;
  }

  const std::string directory_ = make_directory();
  std::uint64_t sequence_ = 0, changes_ = 0;
  const std::function<Time()> clock_ = [] { return Time{}; };
  test::FakeCeph ceph_;
  const Disks disks_{directory_, directory_ + "/host"};
  LocalStorage files_{disks_, {directory_, {}}};
  rbd::RbdStorage pooled_{{{"10.0.0.1"}, "vms", "cierzo", "/keyring"},
                          std::make_unique<test::FakePool>(ceph_),
                          files_,
                          {std::launch::deferred}};
  FakeDisks fake_{clock_, changes_, image_bytes};
};

TEST_P(StorageContract, a_restart_keeps_the_disks_and_their_id) {
  start_and_write(1);
  EXPECT_FALSE(disk_.fresh);
  const std::string id = driver().disk_id(db_.name);
  EXPECT_EQ(start(false, true), "");
  EXPECT_EQ(read(root), 1U);
  EXPECT_EQ(read(data), 1U);
  EXPECT_EQ(driver().disk_id(db_.name), id);
  EXPECT_TRUE(retained().empty());
}

TEST_P(StorageContract, a_missing_disk_is_not_replaced_by_an_empty_one) {
  EXPECT_EQ(start(false, true), "the disk of db-1 is missing");
}

TEST_P(StorageContract, a_new_disk_retains_the_old_one_and_restores_exchange_them) {
  start_and_write(1);
  ASSERT_EQ(start(true), "");
  EXPECT_TRUE(disk_.fresh);
  EXPECT_EQ(read(root) + read(data), 0U);
  start_and_write(2);
  ASSERT_EQ(retained().size(), 1U);
  EXPECT_EQ(retained()[0].reason, "the VM was restarted on a new disk");
  for (const std::uint64_t expected : {1U, 2U}) {
    EXPECT_EQ(restore(retained().at(0).id), "");
    EXPECT_EQ(start(), "");
    EXPECT_FALSE(disk_.fresh);
    EXPECT_EQ(read(root), expected);
    EXPECT_EQ(read(data), expected);
    EXPECT_TRUE(retained().at(0).switched);
  }
}

TEST_P(StorageContract, the_firmware_volume_follows_the_root_disk_unless_there_are_others) {
  if (is(DriverUnderTest::fake)) return;  // The simulator has no firmware.
  db_.volumes = {{firmware_volume, {volume_bytes}}};
  start_and_write(1);
  db_.image = "two.raw";
  ASSERT_EQ(start(), "");
  EXPECT_EQ(read(firmware_volume), 0U);
  start_and_write(2);
  db_.image = "one.raw";
  ASSERT_EQ(start(), "");
  EXPECT_EQ(read(firmware_volume), 1U);
  db_.volumes[data] = {volume_bytes, "/data"};
  start_and_write(3);  // The retained disk of two.raw has another one.
  db_.image = "two.raw";
  ASSERT_EQ(start(), "");
  EXPECT_EQ(read(firmware_volume), 3U) << "it may have the key of the volume";
}

TEST_P(StorageContract, another_image_keeps_the_volumes_and_a_rollback_finds_its_root_disk) {
  start_and_write(1);
  db_.image = "two.raw";
  EXPECT_EQ(start(), "");
  EXPECT_TRUE(disk_.fresh);
  EXPECT_EQ(read(root), 0U);
  EXPECT_EQ(read(data), 1U);
  start_and_write(2);
  for (const std::uint64_t expected : {1U, 2U}) {
    db_.image = expected == 1 ? "one.raw" : "two.raw";
    EXPECT_EQ(start(), "");
    EXPECT_FALSE(disk_.fresh);
    EXPECT_EQ(read(root), expected);
    EXPECT_EQ(read(data), 2U);
  }
  EXPECT_TRUE(driver().purge(db_.name, retained().at(0).id).ok());
  EXPECT_TRUE(retained().empty());
  EXPECT_EQ(read(data), 2U);
}

TEST_P(StorageContract, a_new_resource_gets_no_root_disk_of_a_deleted_one) {
  start_and_write(1);
  db_.image = "two.raw";
  start_and_write(2);
  remove(Disposal::erase);
  db_.since = next();
  start_and_write(3);
  db_.image = "one.raw";
  EXPECT_EQ(start(), "");
  EXPECT_EQ(read(root), 0U);
  EXPECT_EQ(read(data), 3U);
}

// The planner clears a local disk away, but it cannot tell the age of a disk in the pool.
TEST_P(StorageContract, a_new_resource_gets_no_disk_that_a_deletion_has_missed) {
  for (const bool is_scaled_in : {false, true}) {
    start_and_write(1);
    if (is_scaled_in || !is(DriverUnderTest::rbd)) remove(Disposal::retain_stateful);
    const std::size_t before = retained().size();
    db_.since = next();
    EXPECT_EQ(start(), "");
    EXPECT_EQ(read(root) + read(data), 0U);
    EXPECT_EQ(retained().size(), before + (is(DriverUnderTest::rbd) && !is_scaled_in ? 1 : 0));
    write(root, 2);
    EXPECT_EQ(start(), "");
    EXPECT_EQ(read(root), 2U);
  }
}

TEST_P(StorageContract, data_on_the_root_disk_is_not_left_behind_by_another_image) {
  const Volumes declared = std::exchange(db_.volumes, {});
  start_and_write(1);
  db_.volumes = declared;
  db_.image = "two.raw";
  EXPECT_TRUE(start().starts_with("the data is not on volumes yet"));
  EXPECT_TRUE(retained().empty());
}

TEST_P(StorageContract, volumes_grow_and_never_shrink) {
  start_and_write(1);
  for (const std::uint64_t declared : {3 * volume_bytes, 2 * volume_bytes}) {
    db_.volumes[data].bytes = declared;
    EXPECT_EQ(start(), "");
    EXPECT_EQ(size(data), 3 * volume_bytes);
    EXPECT_EQ(read(data), 1U);
  }
}

TEST_P(StorageContract, a_root_disk_below_the_size_of_its_image_is_refused_except_in_a_failover) {
  db_.disk_bytes = image_bytes / 2;
  EXPECT_TRUE(start().starts_with("disk_size is 32 MiB, but the image one.raw has 64 MiB"));
  EXPECT_EQ(start(true), "");
}

TEST_P(StorageContract, a_removed_volume_comes_back_only_by_a_restore) {
  db_.volumes[logs] = {volume_bytes, "/logs"};
  start_and_write(1);
  auto removed = db_.volumes.extract(data);
  EXPECT_EQ(start(), "");
  EXPECT_EQ(retained().at(0).reason, "only the volume data: removed from the manifest");
  EXPECT_EQ(retained().at(0).only_volumes, std::set<std::string>{"data"});
  db_.volumes.insert(std::move(removed));
  EXPECT_EQ(start(), "");
  EXPECT_EQ(read(data), 0U);
  start_and_write(2);
  for (const std::uint64_t expected : {1U, 2U}) {
    EXPECT_EQ(restore(retained().at(0).id), "");
    EXPECT_EQ(start(), "");
    EXPECT_EQ(read(data), expected);
    EXPECT_EQ(read(root), 2U);
    EXPECT_EQ(read(logs), 2U);
  }
}

TEST_P(StorageContract, an_old_root_disk_is_restored_only_beside_the_volumes) {
  start_and_write(1);
  db_.image = "two.raw";
  start_and_write(2);
  EXPECT_EQ(restore(retained().at(0).id), "");
  db_.image = "one.raw";
  EXPECT_EQ(start(), "");
  EXPECT_EQ(read(root), 1U);
  EXPECT_EQ(read(data), 2U);
  remove(Disposal::erase);
  EXPECT_NE(restore(retained().at(0).id).find("is only a root disk"), std::string::npos);
}

TEST_P(StorageContract, a_retained_disk_can_be_restored_and_an_erased_one_is_gone) {
  start_and_write(1);
  remove(Disposal::retain_stateful);
  EXPECT_TRUE(retained().at(0).stateful);
  EXPECT_EQ(restore(retained().at(0).id), "");
  EXPECT_EQ(start(), "");
  EXPECT_EQ(read(data), 1U);
  remove(Disposal::erase);
  EXPECT_TRUE(retained().empty());
  EXPECT_EQ(start(), "");
  EXPECT_EQ(read(root) + read(data), 0U);
}

TEST_P(StorageContract, a_backup_changes_nothing_until_it_is_restored) {
  start_and_write(1);
  adopt({root, data}, 7);
  adopt({root, data}, 8);  // A repeated call.
  EXPECT_EQ(start(), "");
  EXPECT_EQ(read(data), 1U);
  EXPECT_EQ(restore("0123abcd"), "");
  EXPECT_EQ(start(), "");
  EXPECT_EQ(read(root), 7U);
  EXPECT_EQ(read(data), 7U);
  EXPECT_EQ(retained().size(), 1U);
}

TEST_P(StorageContract, a_backup_of_only_the_volumes_gets_a_root_disk) {
  adopt({data}, 7);
  EXPECT_EQ(restore("0123abcd"), "");
  EXPECT_EQ(start(false, true), "");
  EXPECT_EQ(read(root), 0U);
  EXPECT_EQ(read(data), 7U);
}

TEST_P(StorageContract, an_unknown_id_is_not_found) {
  EXPECT_EQ(guarded([&] {
              driver().restore(db_.name, {"0123abcd", next()});
            }).kind,
            FailureKind::not_found);
  EXPECT_EQ(driver().purge(db_.name, "0123abcd").kind, FailureKind::not_found);
}

INSTANTIATE_TEST_SUITE_P(Drivers, StorageContract,
                         ::testing::Values(DriverUnderTest::local, DriverUnderTest::rbd,
                                           DriverUnderTest::fake),
                         [](const auto& driver) { return driver_names.at(driver.index); });

}  // namespace
}  // namespace cierzo::storage_contract_test
