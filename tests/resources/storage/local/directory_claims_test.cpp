#include "resources/storage/local/directory_claims.hpp"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <filesystem>
#include <functional>

#include "resources/os/unique_fd.hpp"
#include "resources/storage/local/disk_mover.hpp"
#include "resources/storage/local/local_storage.hpp"
#include "resources/storage/local/standby/disks.hpp"
#include "resources/storage/replica/replica_store.hpp"
#include "resources/storage/snapshot/local_snapshots.hpp"
#include "tests/support/scratch_directory.hpp"

namespace cierzo::directory_claims_test {
namespace {

class DirectoryClaimsTest : public testing::Test {
 protected:
  // Starts an agent, and returns what it says about the directory.
  std::string start(const test::ScratchDirectory& state, const std::string& host) const {
    const DirectoryClaims claims(state.path, host);
    claims.renew("nas", share_.path);
    return claims.describe_sharing(share_.path);
  }

  const test::ScratchDirectory share_, first_, second_;
};

TEST_F(DirectoryClaimsTest, BothHostsLearnOfEachOther) {
  EXPECT_EQ(start(first_, "node1"), "");
  EXPECT_NE(start(second_, "node2.example.org").find("shared with node1;"), std::string::npos);
  EXPECT_NE(start(first_, "node1").find("shared with node2.example.org;"), std::string::npos);
}

TEST_F(DirectoryClaimsTest, OwnershipSurvivesAReinstallationAndARename) {
  EXPECT_EQ(start(first_, "node1"), "");
  EXPECT_EQ(start(second_, "node1"), "");
  EXPECT_EQ(start(second_, "renamed"), "");
}

TEST_F(DirectoryClaimsTest, TwoLivingHostsOfOneNameShareTheDirectory) {
  (void)start(first_, "node1");
  (void)start(second_, "node1");
  EXPECT_NE(start(first_, "node1"), "");
  EXPECT_NE(start(second_, "node1"), "");
}

TEST_F(DirectoryClaimsTest, TheOtherHostGetsTimeToRenewARemovedClaim) {
  (void)start(second_, "node2");
  const DirectoryClaims claims(first_.path, "node1");
  const auto now = DirectoryClaims::Clock::now();
  EXPECT_NE(claims.describe_sharing(share_.path, now), "");
  remove_tree(share_.path + "/claims");
  EXPECT_NE(claims.describe_sharing(share_.path, now + DirectoryClaims::settle_time / 2), "");
  EXPECT_EQ(claims.describe_sharing(share_.path, now + DirectoryClaims::settle_time), "");
}

TEST_F(DirectoryClaimsTest, AStartingAgentLeavesAnotherHostsUnfinishedDiskAlone) {
  const std::string disks = share_.path + "/cierzo-disks";
  make_qemu_directory(disks);
  const Disks first(first_.path, first_.path, {{"nas", share_.path}}, "node1");
  write_owner(disks + "/db-1.owner", {"db-1"}, {});
  const Disks second(second_.path, second_.path, {{"nas", share_.path}}, "node2");
  EXPECT_TRUE(second.overlays().empty());
  EXPECT_TRUE(path_exists(disks + "/db-1.owner"));
}

// Opens the file with the lock of a QEMU process that writes to it.
UniqueFd open_like_qemu(const std::string& path) {
  UniqueFd file(::open(path.c_str(), O_RDWR | O_CLOEXEC));
  struct flock lock {};
  lock.l_type = F_RDLCK;
  lock.l_start = 101;
  lock.l_len = 1;
  EXPECT_EQ(::fcntl(file.get(), F_OFD_SETLK, &lock), 0);
  return file;
}

// The same test for each place that removes or replaces a local disk. (docs/design/DELETION.md)
class Removal : public DirectoryClaimsTest, public testing::WithParamInterface<std::string> {
 protected:
  struct Place {
    std::string file;
    std::function<void()> remove;
  };

  // The instance has a disk with a volume, a snapshot, a retained disk and a replica. db-2 has a
  // standby, and the migration of db-3 has failed.
  void SetUp() override {
    make_qemu_directory(share_.path + "/cierzo-disks");
    create_qcow2(first_.path + "/a.qcow2", nullptr, 4 << 20, "the image");
    start_.instance.name = name_;
    start_.instance.image = "a.qcow2";
    start_.instance.stateful = true;
    start_.instance.volumes["data"].bytes = 16 << 20;
    run_vm(false);
    run_vm(true);
    const std::string root = disks_.overlay_path(name_), id = disks_.retention().list().at(0).id;
    const std::string replica = directory_ + "/replicas/db-1.1";
    std::filesystem::create_directories(replica);
    std::filesystem::copy(root, replica + "/disk.qcow2");
    snapshot_disk(disks_, name_, "0000000a");
    const std::string standby = directory_ + "/standbys/db-2/disk.qcow2";
    std::filesystem::create_directories(directory_ + "/standbys/db-2");
    std::filesystem::copy(root, standby);
    const auto migrate_again = [this] {
      disks_.prepare_incoming_migration(arriving_, disks_.find("a.qcow2"), 4 << 20);
    };
    arriving_ = start_.instance;
    arriving_.name = {"db-3"};
    migrate_again();
    // A crash between the removal of a root disk and that of its volumes leaves the same state.
    const auto restart_without_root = [this, root] {
      remove_file(root);
      (void)Disks(first_.path, first_.path, {}, "node1").overlays();
    };
    const auto without_volume = [this] {
      start_.instance.volumes.clear();
      run_vm(false);
    };
    place_ =
        std::map<std::string, Place>{
            {"erase", {root, [this] { storage_.remove(name_, Disposal::erase, {}); }}},
            {"retain", {root, [this] { storage_.remove(name_, Disposal::retain, {}); }}},
            {"new_disk", {root, [this] { run_vm(true); }}},
            {"restore",
             {root,
              [this, id] {
                storage_.restore(name_, {id, {}});
              }}},
            {"volume", {disks_.volumes(name_).at("data"), without_volume}},
            {"purge",
             {disks_.retention().disk_path(name_, id),
              [this, id] { (void)storage_.purge(name_, id); }}},
            {"replica",
             {replica + "/disk.qcow2", [this] { ReplicaStore(disks_, {}).erase(name_, 1); }}},
            {"unfinished", {disks_.volumes(name_).at("data"), restart_without_root}},
            {"migration", {disks_.overlay_path(arriving_.name), migrate_again}},
            {"move", {root, [this] { DiskMover(disks_).advance(name_, {"other"}); }}},
            {"standby", {standby, [this] { StandbyDisks(disks_).remove({"db-2"}); }}},
            {"rollback",
             {root,
              [this] {
                roll_back_disk(disks_, name_, {"job", "0000000a"});
              }}},
            {"snapshot", {root, [this] { delete_disk_snapshot(disks_, name_, "0000000a"); }}},
        }
            .at(GetParam());
  }

  void run_vm(bool new_disk) {
    start_.new_disk = new_disk;
    start_.incarnation = {{1, HostId{1}}, start_.incarnation.sequence + 1};
    storage_.prepare(start_, disks_.find("a.qcow2"));
    storage_.note_use(name_, start_.incarnation);
  }

  // Tries the removal. Returns true if the same file is still in its place, and is unchanged.
  bool try_and_find_file() const {
    const UniqueFd before(::open(place_.file.c_str(), O_RDONLY | O_CLOEXEC));
    const auto long_ago = std::filesystem::last_write_time(place_.file) - std::chrono::hours(1);
    std::filesystem::last_write_time(place_.file, long_ago);
    (void)guarded(place_.remove);
    std::error_code missing;
    return std::filesystem::equivalent("/proc/self/fd/" + std::to_string(before.get()), place_.file,
                                       missing) &&
           std::filesystem::last_write_time(place_.file) == long_ago;
  }

  const InstanceName name_{"db-1"};
  const Disks disks_{first_.path, first_.path, {{"other", share_.path}}, "node1"};
  const std::string directory_ = first_.path + "/disks";
  LocalStorage storage_{disks_, {}};
  StartVm start_;
  Instance arriving_;
  Place place_;
};

TEST_P(Removal, TakesAFileOfItsOwnHost) { EXPECT_FALSE(try_and_find_file()); }

TEST_P(Removal, LeavesAnOpenFile) {
  const UniqueFd vm = open_like_qemu(place_.file);
  EXPECT_TRUE(try_and_find_file());
}

TEST_P(Removal, LeavesASharedDirectory) {
  DirectoryClaims(second_.path, "node2").renew("", directory_);
  EXPECT_TRUE(try_and_find_file());
}

INSTANTIATE_TEST_SUITE_P(Places, Removal,
                         testing::Values("erase", "retain", "new_disk", "restore", "volume",
                                         "purge", "replica", "unfinished", "migration", "move",
                                         "standby", "rollback", "snapshot"),
                         [](const auto& place) { return place.param; });

TEST(FileServer, IsTheAddressBehindANetworkMount) {
  const std::string mounts =
      "40 1 0:50 / /a rw shared:7 - nfs4 nas:/one rw,clientaddr=10.0.0.1,addr=10.0.0.9\n"
      "41 1 0:51 / /b rw - cifs //nas.example.org/two rw,addr=10.0.0.9,soft\n"
      "42 1 0:52 / /c rw - fuse.glusterfs store:/three rw\n"
      "43 1 0:5 / /d rw - zfs tank/vms rw\n";
  EXPECT_EQ(find_file_server(mounts, "0:50"), "10.0.0.9");
  EXPECT_EQ(find_file_server(mounts, "0:51"), "10.0.0.9");
  EXPECT_EQ(find_file_server(mounts, "0:52"), "store");
  EXPECT_EQ(find_file_server(mounts, "0:5"), "");
}

}  // namespace
}  // namespace cierzo::directory_claims_test
