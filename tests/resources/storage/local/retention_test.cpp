// Tests the retention area by the data on real disks.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "resources/os/error.hpp"
#include "resources/os/subprocess.hpp"
#include "tests/resources/storage/local/test_disks.hpp"

namespace cierzo::retention_test {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

class Retention : public ::testing::Test {
 protected:
  void SetUp() override {
    std::string name = (fs::temp_directory_path() / "cierzo-retention-XXXXXX").string();
    root_ = mkdtemp(name.data());
    fs::create_directories(root_ / "images");
    for (const char* image : {"a.qcow2", "b.qcow2", "c.qcow2"}) {
      run({"qemu-img", "create", "-q", "-f", "qcow2", root_ / "images" / image, "1M"});
    }
    restart_agent();
  }
  void TearDown() override { fs::remove_all(root_); }

  void restart_agent() { disks_.emplace(root_ / "images", root_ / "state"); }
  static void run(const std::vector<std::string>& command) {
    const auto ended = run_program(command, 10s);
    ASSERT_TRUE(ended.ok) << ended.output;
  }

  StartVm next_start(const std::string& image) {
    StartVm start{TestDisks::instance(name_, disks_->find(image)), {{1, {1}}, ++starts_}};
    start.instance.stateful = stateful_;
    return start;
  }
  // Starts a VM, which fills the first block with this byte unless it is 0.
  void boot(const std::string& image, int byte, bool fresh = false) {
    StartVm start = next_start(image);
    start.new_disk = fresh;
    disks_->prepare(start, disks_->find(image));
    disks_->note_use(name_, start.incarnation);
    if (byte != 0) write(overlay(), byte);
  }
  static void write(const std::string& file, int byte) {
    run({"qemu-io", "-f", "qcow2", "-c", "write -P " + std::to_string(byte) + " 0 64k", file});
  }
  bool holds(int byte) {
    const auto read = run_program(
        {"qemu-io", "-f", "qcow2", "-c", "read -P " + std::to_string(byte) + " 0 64k", overlay()},
        10s);
    return read.ok && read.output.find("verification failed") == std::string::npos;
  }
  std::string overlay() { return disks_->overlay_path(name_); }
  std::vector<RetainedDisk> retained() { return disks_->retention().list(); }
  void restore(const std::string& id) { disks_->restore(name_, {id, {{1, {1}}, ++starts_}}); }

  const InstanceName name_{"db-data-1"};
  bool stateful_ = false;
  std::uint64_t starts_ = 0;
  fs::path root_;
  std::optional<TestDisks> disks_;
};

TEST_F(Retention, a_superseded_disk_comes_back_with_its_data_and_as_the_newest) {
  boot("a.qcow2", 1);
  const std::string id = disks_->disk_id(name_);
  boot("a.qcow2", 2, true);
  restart_agent();
  ASSERT_EQ(retained().size(), 1U);
  const RetainedDisk first = retained().front();
  EXPECT_EQ(first.image, "a.qcow2");
  EXPECT_FALSE(first.stateful);
  EXPECT_FALSE(first.switched);

  restore(first.id);
  EXPECT_TRUE(holds(1));
  EXPECT_EQ(disks_->disk_id(name_), id) << "cloud-init must not take it for a new instance";
  EXPECT_EQ(disks_->overlays().at(name_).last.sequence, starts_);
  ASSERT_EQ(retained().size(), 1U) << "the disk that it replaces is retained in turn";
  EXPECT_TRUE(retained().front().switched);
  restore(retained().front().id);
  EXPECT_TRUE(holds(2));
}

TEST_F(Retention, a_disk_stays_stateful_when_the_command_omits_it) {
  stateful_ = true;
  boot("a.qcow2", 1);
  disks_->retain(name_, false, {"nothing declares it\nany more"});
  EXPECT_TRUE(disks_->overlays().empty());
  EXPECT_TRUE(retained().at(0).stateful);
  EXPECT_EQ(retained().at(0).reason, "nothing declares it any more");
}

TEST_F(Retention, the_disks_of_all_earlier_images_are_kept) {
  boot("a.qcow2", 1);
  boot("b.qcow2", 2);
  boot("c.qcow2", 3);
  boot("a.qcow2", 0);
  EXPECT_TRUE(holds(1));
  boot("b.qcow2", 0);
  EXPECT_TRUE(holds(2));
}

TEST_F(Retention, writes_in_an_external_snapshot_are_retained_too) {
  boot("a.qcow2", 1);
  const std::string snapshot = root_ / "state/disks/db-data-1.backup";
  run({"qemu-img", "create", "-q", "-f", "qcow2", "-F", "qcow2", "-b", overlay(), snapshot});
  write(snapshot, 2);
  boot("a.qcow2", 0, true);
  EXPECT_TRUE(holds(0));
  restore(retained().at(0).id);
  boot("a.qcow2", 0);
  EXPECT_TRUE(holds(2));
}

TEST_F(Retention, a_stateful_vm_gets_no_empty_disk_when_its_own_is_missing_or_damaged) {
  stateful_ = true;
  boot("a.qcow2", 1);
  StartVm start = next_start("a.qcow2");
  start.existing_disk = true;
  std::fstream(overlay(), std::ios::in | std::ios::out | std::ios::binary) << "not a header";
  EXPECT_THROW(disks_->prepare(start, disks_->find("a.qcow2")), Refused);
  fs::remove(overlay());
  EXPECT_THROW(disks_->prepare(start, disks_->find("a.qcow2")), Refused);
  EXPECT_FALSE(fs::exists(overlay()));
}

TEST_F(Retention, a_restore_onto_a_changed_image_changes_nothing) {
  boot("a.qcow2", 1);
  boot("b.qcow2", 2);
  fs::resize_file(root_ / "images/a.qcow2", 1 << 20);
  EXPECT_THROW(restore(retained().at(0).id), Refused);
  EXPECT_TRUE(holds(2));
  EXPECT_EQ(retained().size(), 1U);
}

TEST_F(Retention, purge_deletes_one_disk_and_nothing_outside_the_area) {
  boot("a.qcow2", 1);
  boot("a.qcow2", 2, true);
  boot("a.qcow2", 3, true);
  const fs::path area = root_ / "state/disks/retained";
  fs::create_directories(area / "db-data-1.0123abcd");  // An interrupted step.
  fs::create_directories(area / "notes");
  fs::create_directories(root_ / "state/disks/x.0123abcd");
  std::ofstream(root_ / "state/disks/x.0123abcd/disk.qcow2") << "precious";
  EXPECT_THROW(disks_->retention().purge({"../x"}, "0123abcd"), Refused);
  disks_->retention().purge(name_, retained().at(0).id);
  restart_agent();
  EXPECT_FALSE(fs::exists(area / "db-data-1.0123abcd"));
  EXPECT_TRUE(fs::exists(area / "notes"));
  ASSERT_EQ(retained().size(), 1U);
  restore(retained().at(0).id);
  EXPECT_TRUE(holds(2));
}

}  // namespace
}  // namespace cierzo::retention_test
