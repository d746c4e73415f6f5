// The copy of snapshots from one qcow2 file to another, with real qemu-img, qemu-io and qemu-nbd.
#include "resources/storage/nbd/remote_snapshots.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <filesystem>
#include <format>
#include <future>
#include <random>

#include "resources/model/storage/snapshot.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/storage/local/qcow2.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"
#include "resources/storage/local/volume_files.hpp"
#include "resources/storage/snapshot/qcow2_snapshots.hpp"

namespace cierzo::remote_snapshots_test {
namespace {

constexpr std::uint64_t mib = 1 << 20;

class RemoteSnapshotsTest : public testing::Test {
 protected:
  void SetUp() override {
    std::string name = std::filesystem::temp_directory_path() / "cierzo-remote-XXXXXX";
    directory = mkdtemp(name.data());
    image = {directory + "/image.qcow2", "qcow2", {}};
    source = directory + "/source.qcow2";
    target = directory + "/target.qcow2";
    create_qcow2(image.path, nullptr, 3 * mib, "the image");
    run({"qemu-io", "-c", "write -P 255 0 3M", image.path});
    create_qcow2(source, &image, 4 * mib, "the source");
    remote.connect([this](HostId, const SnapshotRequest& request) {
      responses.push_back(std::async(std::launch::async, [this, request] {
        SnapshotBlocks response;
        response.error = guarded([&] { response = read_snapshot_blocks(source, request); }).text;
        response.number = request.number;
        sent_bytes += response.data.size();
        remote.deliver(response);
      }));
    });
  }
  void TearDown() override {
    responses.clear();
    std::filesystem::remove_all(directory);
  }

  static void run(const std::vector<std::string>& words) {
    const ProgramResult result = run_program(words, qemu_img_limit);
    ASSERT_TRUE(result.ok) << result.output;
  }
  void write(const std::string& command) const { run({"qemu-io", "-c", command, source}); }
  std::string take_snapshot() {
    // The IDs fall, so that their order is not that of the snapshots.
    const std::string id = std::format("{:08x}", 100 - ids.size());
    create_snapshot(source, snapshot_tag(id));
    ids.insert(id);
    return id;
  }
  Outcome copy(const std::set<std::string>& wanted) {
    create_qcow2(target, &image, virtual_size(source), "the target");
    return guarded([&] { remote.copy({1}, {"db-vm-1"}, wanted, {{"", target}}, control); });
  }
  // A rollback and the next start leave a disk with its present size.
  void expect_same_content(const std::string& id) const {
    const std::uint64_t bytes = virtual_size(target);
    for (const std::string& path : {source, target}) {
      apply_snapshot(path, snapshot_tag(id));
      grow_disk(path, bytes);
    }
    run({"qemu-img", "compare", source, target});
  }

  std::string directory, source, target;
  Image image;
  std::set<std::string> ids;
  RemoteSnapshots remote;
  TaskControl control;
  std::atomic<std::uint64_t> sent_bytes = 0;
  std::vector<std::future<void>> responses;
};

TEST_F(RemoteSnapshotsTest, SharedBlocksAreSentAndStoredOnce) {
  write("write -P 1 0 4M");
  for (int i = 0; i < 3; ++i) {
    write(std::format("write -P {} {}M 64k", 2 + i, i));
    take_snapshot();
  }
  ASSERT_EQ(copy(ids).text, "");
  EXPECT_EQ(sent_bytes, 4 * mib + 2 * (64 << 10));
  EXPECT_LT(allocated_size(target), 6 * mib);
  for (const std::string& id : ids) expect_same_content(id);
}

TEST_F(RemoteSnapshotsTest, OnlyTheWantedSnapshotsAreCopied) {
  write("write -P 1 0 1M");
  take_snapshot();
  write("write -P 2 1M 1M");
  const std::string wanted = take_snapshot();
  ASSERT_EQ(copy({wanted, "0000ffff"}).text, "");
  EXPECT_EQ(list_snapshots(target), std::set{snapshot_tag(wanted)});
  expect_same_content(wanted);
}

// A rollback makes a later snapshot lack blocks of an earlier one, which then read as the image.
TEST_F(RemoteSnapshotsTest, AnyHistoryOfWritesTrimsRollbacksAndGrowthIsCopied) {
  std::mt19937 random(7);  // NOLINT(bugprone-random-generator-seed)
  const std::string first = take_snapshot();
  std::uint64_t bytes = 4 * mib;
  for (int round = 1; round <= 6; ++round) {
    if (round % 3 == 0) apply_snapshot(source, snapshot_tag(first));
    if (round == 4) bytes += 600 * mib + 512;
    grow_disk(source, bytes);
    const auto somewhere = [&] { return random() % (3 * mib) / 512 * 512; };
    write(std::format("write -P {} {} 700k", round, somewhere()));
    write(std::format("write -z -u {} 200k", somewhere()));
    write(std::format("write -P {} {} 512", round, bytes - 512));
    take_snapshot();
  }
  ASSERT_EQ(copy(ids).text, "");
  run({"qemu-img", "check", target});
  for (const std::string& id : ids) expect_same_content(id);
}

TEST_F(RemoteSnapshotsTest, AFailureOfTheSourceNamesItsCause) {
  write("write -c -P 1 0 64k");
  take_snapshot();
  EXPECT_EQ(copy(ids).text, "cannot copy the snapshots: " + source + " has compressed clusters");
  EXPECT_TRUE(list_snapshots(target).empty());
}

}  // namespace
}  // namespace cierzo::remote_snapshots_test
