#include "resources/storage/local/directory_claims.hpp"

#include <fcntl.h>
#include <gtest/gtest.h>

#include "resources/os/unique_fd.hpp"
#include "resources/storage/local/local_storage.hpp"
#include "tests/resources/storage/local/test_disks.hpp"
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

TEST_F(DirectoryClaimsTest, AnOpenDiskIsNeitherRetainedNorDeleted) {
  const InstanceName name{"db-1"};
  const Incarnation run{{1, HostId{1}}, 1};
  create_qcow2(first_.path + "/a.qcow2", nullptr, 4 << 20, "the image");
  const TestDisks disks(first_.path, first_.path);
  LocalStorage storage(disks, {});
  disks.prepare(name, disks.find("a.qcow2"), false, run);
  disks.note_use(name, run);
  UniqueFd vm = open_like_qemu(disks.overlay_path(name));
  EXPECT_THROW(storage.remove(name, Disposal::erase, {}), Refused);
  EXPECT_THROW(storage.remove(name, Disposal::retain, {}), Refused);
  vm = {};
  storage.remove(name, Disposal::retain, {});
  const std::string id = disks.retention().list().at(0).id;
  vm = open_like_qemu(disks.retention().disk_path(name, id));
  EXPECT_FALSE(storage.purge(name, id).ok());
  vm = {};
  EXPECT_TRUE(storage.purge(name, id).ok());
}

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
