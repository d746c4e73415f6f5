// The RBD driver of several hosts on a pool in memory. tests/system/storage/test_rbd.py runs the
// same driver on a real Ceph.
#include "resources/storage/rbd/rbd_storage.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <thread>

#include "resources/os/task_control.hpp"
#include "resources/storage/import/imported_disks.hpp"
#include "resources/storage/import/importer.hpp"
#include "resources/storage/local/local_storage.hpp"
#include "resources/storage/local/owner_file.hpp"
#include "resources/storage/rbd/ceph_tools.hpp"
#include "resources/storage/rbd/rbd_snapshots.hpp"
#include "tests/support/ceph/fake_ceph.hpp"

namespace cierzo::rbd::rbd_storage_test {
namespace {

using test::FakeCeph;
using test::FakePool;

constexpr std::uint64_t one_gib = 1 << 30;

struct RbdHost {
  RbdHost(FakeCeph& ceph, const std::string& directory, const StorageOwner& owner,
          const std::string& prefix = "cierzo")
      : disks(directory, directory + "/" + owner.host),
        files(disks, {directory, {}}),
        driver({{"10.0.0.1"}, "vms", "cierzo", "/keyring", prefix},
               std::make_unique<FakePool>(ceph), files) {
    driver.set_owner(owner);
    identity = driver.identify(pool_source, true);
  }
  Disks disks;
  LocalStorage files;
  RbdStorage driver;
  std::string identity;
};

class Rbd : public ::testing::Test {
 protected:
  Rbd() {
    std::ofstream(directory + "/v1.raw") << "one";
    std::ofstream(directory + "/copy.raw") << "one";
    std::ofstream(directory + "/v2.raw") << "two";
    db.name = {"db-1"};
    db.disk = Disk::rbd;
    db.image = "v1.raw";
    db.stateful = true;
    db.volumes["data"] = {one_gib, "/data"};
  }
  ~Rbd() override { std::filesystem::remove_all(directory); }

  static std::string make_directory() {
    const std::string path = ::testing::TempDir() + "rbd-" + random_hex(8);
    std::filesystem::create_directories(path);
    return path;
  }
  Incarnation next() { return {{1, {1}}, ++sequence}; }
  RemoveDisk removal(Disposal disposal) { return {disposal, false, true, next()}; }

  void remove(RbdHost& host, Disposal disposal) {
    EXPECT_TRUE(host.driver.remove_ceph_disk(db.name, removal(disposal), {}).ok());
  }

  // Opens the disks as QEMU would, and returns their images.
  std::vector<std::string> open(RbdHost& host, const StartVm& like) {
    const RootDisk disk = host.driver.root_disk(like, host.driver.find_image(db.image));
    std::vector<std::string> images{disk.path.substr(4)};
    for (const VolumeDisk& volume : disk.volumes) images.push_back(volume.path.substr(4));
    last_clients.clear();
    for (const std::string& image : images) {
      const std::string client = "10.0.0.2:0/" + std::to_string(++nonce);
      ceph.watchers[image].insert(client);
      last_clients.insert(client);
    }
    return images;
  }
  std::vector<std::string> start(RbdHost& host, bool new_disk = false) {
    const StartVm work{db, next(), new_disk};
    host.driver.prepare(work, host.driver.find_image(db.image));
    auto images = open(host, work);
    EXPECT_TRUE(host.driver.claim(db.name, work.incarnation, Claim::created));
    return images;
  }
  static std::vector<RetainedDisk> retained(const RbdHost& host) {
    DiskInventory disks;
    host.driver.list(disks);
    return disks.retained;
  }
  bool exists(const std::string& image) {
    const std::lock_guard lock(ceph.mutex);
    return ceph.images.contains(image);
  }
  bool disappears(const std::string& image) {
    for (int i = 0; i < 2000 && exists(image); ++i)
      std::this_thread::sleep_for(std::chrono::milliseconds(5));
    return !exists(image);
  }

  const std::string directory = make_directory();
  FakeCeph ceph;
  RbdHost a{ceph, directory, {"cluster", "a"}}, b{ceph, directory, {"cluster", "b"}};
  Instance db;
  std::uint64_t sequence = 0, nonce = 0;
  Clients last_clients;
};

// Each write to the pool fails in turn. The resource is then deleted, or the import is repeated.
TEST_F(Rbd, AnInterruptedImportLeavesNoVolumeBehind) {
  const auto volumes_in_pool = [&] {
    const std::lock_guard lock(ceph.mutex);
    std::vector<std::string> names;
    for (const auto& [image, bytes] : ceph.images) {
      if (image.starts_with("cierzo." + db.name.value + ".data.")) names.push_back(image);
    }
    return names;
  };
  std::filesystem::resize_file(directory + "/v2.raw", 4096);
  const ImageImporter importer(directory, [](const auto&, const auto&) {});
  importer.install(importer.flatten(directory + "/v2.raw", "raw"), "a.qcow2");
  const ImageImporter beside_disks(directory + "/a/disks", [](const auto&, const auto&) {});
  for (const bool is_deleted : {true, false}) {
    for (int writes = 0, failed = 1; failed; ++writes) {
      // This driver has no thread, which could use up the failure.
      RbdStorage driver({{"10.0.0.1"}, "vms", "cierzo", "/keyring", "cierzo"},
                        std::make_unique<FakePool>(ceph), a.files, {std::launch::deferred});
      driver.set_owner({"cluster", "a"});
      (void)driver.identify(pool_source, true);
      db.name = {(is_deleted ? "deleted-" : "repeated-") + std::to_string(writes)};
      std::map<std::string, StagedFile> volumes;
      volumes.emplace("data", beside_disks.flatten(directory + "/v2.raw", "raw"));
      ImportedDisks(directory + "/a/disks", db.name, "0123abcd")
          .store(directory + "/a.qcow2", volumes, "origin");
      const auto import = [&] { driver.restore(db.name, {"0123abcd", next(), true}); };
      ceph.writes_left = writes;
      failed = !guarded(import).ok();
      ceph.writes_left = -1;
      DiskInventory listed;
      driver.list(listed);
      EXPECT_TRUE(volumes_in_pool().empty() || !listed.pool.importing.empty() ||
                  std::ranges::count(listed.pool.disks, db.name) > 0);
      if (is_deleted) {
        EXPECT_TRUE(driver.remove_ceph_disk(db.name, removal(Disposal::erase), {}).ok());
      } else if (failed) {
        import();
      }
      listed = {};
      driver.list(listed);  // This empties the trash.
      EXPECT_TRUE(listed.pool.importing.empty()) << db.name.value;
      EXPECT_EQ(volumes_in_pool().size(), is_deleted ? 0U : 1U) << db.name.value;
    }
  }
}

TEST_F(Rbd, EqualContentIsImportedOnce) {
  const auto first = start(a);
  db.name = {"db-2"};
  db.image = "copy.raw";
  EXPECT_NE(start(b), first);
  EXPECT_EQ(ceph.imports, 1);
}

TEST_F(Rbd, FailoverBlocklistsClientsThatCephNoLongerLists) {
  const auto images = start(a);
  const Clients old = last_clients;
  ceph.watchers.clear();
  EXPECT_EQ(start(b), images);
  EXPECT_EQ(ceph.blocklist, old);
  EXPECT_FALSE(a.driver.claim(db.name, next(), Claim::paused));
  EXPECT_TRUE(b.driver.claim(db.name, next(), Claim::paused));
}

TEST_F(Rbd, NoVmStartsUntilTheOldOneIsBlocklisted) {
  start(a);
  const Clients old = last_clients;
  ceph.blocklist_fails = true;
  EXPECT_THROW(start(b), Refused);
  ceph.blocklist_fails = false;
  start(b);
  EXPECT_EQ(ceph.blocklist, old);
}

TEST_F(Rbd, LateStartOfALostHostDoesNotReplaceTheDisks) {
  std::vector<std::string> with_data;
  ceph.after_clone = [&] { with_data = start(b); };
  a.driver.prepare({db, next()}, a.driver.find_image(db.image));
  EXPECT_EQ(start(b), with_data);
}

TEST_F(Rbd, RestartOnTheSameHostBlocklistsNothing) {
  EXPECT_EQ(start(a), start(a));
  EXPECT_TRUE(ceph.blocklist.empty());
}

TEST_F(Rbd, BlocklistedVmIsNotResumed) {
  start(a);
  ceph.blocklist = last_clients;
  EXPECT_FALSE(a.driver.claim(db.name, next(), Claim::paused));
}

TEST_F(Rbd, VmThatCannotBeFencedDoesNotRun) {
  const StartVm work{db, next()};
  a.driver.prepare(work, a.driver.find_image(db.image));
  EXPECT_FALSE(a.driver.claim(db.name, work.incarnation, Claim::created));
}

TEST_F(Rbd, LateStartDoesNotFenceANewerVm) {
  const StartVm late{db, next()};
  start(b);
  EXPECT_THROW(a.driver.prepare(late, a.driver.find_image(db.image)), Refused);
  EXPECT_TRUE(ceph.blocklist.empty());
}

TEST_F(Rbd, MigratedVmIsFencedOnItsNewHost) {
  const auto images = start(a);
  b.driver.prepare_incoming_migration(db, b.driver.find_image(db.image), 0);
  EXPECT_EQ(open(b, {db, next()}), images);
  EXPECT_EQ(a.driver.disk_id(db.name), b.driver.disk_id(db.name));
  const Clients migrated = last_clients;
  EXPECT_TRUE(b.driver.claim(db.name, next(), Claim::arrived));
  a.driver.remove(db.name, Disposal::erase, {});
  EXPECT_EQ(start(a), images);
  EXPECT_EQ(ceph.blocklist, migrated);
}

TEST_F(Rbd, ChangeOfImageKeepsVolumesAndCanBeRolledBack) {
  const auto first = start(a);
  db.image = "v2.raw";
  const auto second = start(a);
  EXPECT_NE(second[0], first[0]);
  EXPECT_EQ(second[1], first[1]);
  db.image = "v1.raw";
  EXPECT_EQ(start(b), first);
  ASSERT_EQ(retained(b).size(), 1U);
  EXPECT_TRUE(b.driver.purge(db.name, retained(b)[0].id).ok());
  EXPECT_TRUE(disappears(second[0]));
  EXPECT_TRUE(exists(first[0]) && exists(first[1]));
}

TEST_F(Rbd, InterruptedChangeOfImageLosesNothing) {
  for (int writes = 0; writes < 9; ++writes) {
    db.name = {"db-" + std::to_string(writes)};
    db.image = "v1.raw";
    const auto first = start(a);
    db.image = "v2.raw";
    ceph.writes_left = writes;
    (void)guarded([&] { start(a); });
    ceph.writes_left = -1;
    EXPECT_EQ(start(b)[1], first[1]) << writes;
    db.image = "v1.raw";
    EXPECT_EQ(start(b), first) << writes;
  }
}

TEST_F(Rbd, TooLittleSpaceChangesNothing) {
  db.disk_bytes = 20 * one_gib;
  const auto before = ceph.images;
  EXPECT_EQ(guarded([&] { start(a); }).kind, FailureKind::no_capacity);
  EXPECT_EQ(ceph.images, before);
}

TEST_F(Rbd, ScaledInInstanceGetsItsDataBack) {
  const auto images = start(a);
  EXPECT_TRUE(
      b.driver.remove_ceph_disk(db.name, removal(Disposal::retain_stateful), {"scaled in"}).ok());
  EXPECT_EQ(retained(b).size(), 1U);
  EXPECT_EQ(start(b), images);
  EXPECT_TRUE(retained(b).empty());
}

TEST_F(Rbd, DeletionRemovesAllImagesOfTheInstance) {
  const auto images = start(a);
  EXPECT_TRUE(b.driver.remove_ceph_disk(db.name, removal(Disposal::erase), {}).ok());
  for (const std::string& image : images) EXPECT_TRUE(disappears(image));
}

TEST_F(Rbd, GrowthBeyondTheFreeSpaceDoesNotPreventAFailover) {
  const auto images = start(a);
  db.volumes["data"].bytes = 20 * one_gib;
  EXPECT_EQ(start(b), images);
}

TEST_F(Rbd, RemovedVolumeComesBackOnlyByARestore) {
  const auto first = start(a);
  const Volumes volumes = std::exchange(db.volumes, {});
  start(a);
  db.volumes = volumes;
  const auto second = start(a);
  EXPECT_NE(second[1], first[1]);
  ASSERT_EQ(retained(a).size(), 1U);
  EXPECT_EQ(retained(a)[0].reason, "only the volume data: removed from the manifest");
  a.driver.restore(db.name, {retained(a)[0].id, next()});
  EXPECT_EQ(start(a), first);
  EXPECT_TRUE(a.driver.purge(db.name, retained(a).at(0).id).ok());
  EXPECT_TRUE(disappears(second[1]));
  EXPECT_TRUE(exists(first[0]) && exists(first[1]));
}

TEST_F(Rbd, MigratedVmSurvivesARestartOfItsNewAgent) {
  start(a);
  b.driver.prepare_incoming_migration(db, b.driver.find_image(db.image), 0);
  open(b, {db, next()});
  const Clients migrated = last_clients;
  RbdHost restarted(ceph, directory, {"cluster", "b"});
  EXPECT_TRUE(restarted.driver.claim(db.name, next(), Claim::arrived));
  start(a);
  EXPECT_EQ(ceph.blocklist, migrated);
}

TEST_F(Rbd, ScaleInBlocklistsNothing) {
  start(a);
  a.driver.remove(db.name, Disposal::retain, {});
  EXPECT_TRUE(b.driver.remove_ceph_disk(db.name, removal(Disposal::retain), {}).ok());
  EXPECT_TRUE(ceph.blocklist.empty());
}

TEST_F(Rbd, LateRemovalDoesNotFenceANewerVm) {
  const RemoveDisk late = removal(Disposal::erase);
  const auto images = start(a);
  EXPECT_FALSE(b.driver.remove_ceph_disk(db.name, late, {}).ok());
  EXPECT_TRUE(ceph.blocklist.empty());
  EXPECT_EQ(start(a), images);
}

TEST_F(Rbd, StartDuringASlowRemovalKeepsItsDisks) {
  for (const Disposal disposal : {Disposal::retain_stateful, Disposal::erase}) {
    const auto images = start(a);
    ceph.after_blocklist = [&] { start(a); };
    EXPECT_TRUE(b.driver.remove_ceph_disk(db.name, removal(disposal), {}).ok());
    EXPECT_TRUE(retained(b).empty()) << "the disks would expire while they are in use";
    EXPECT_EQ(start(a), images);
  }
}

TEST_F(Rbd, NewResourceDoesNotGetTheRetainedDiskOfADeletedOne) {
  const auto images = start(a);
  EXPECT_TRUE(a.driver.remove_ceph_disk(db.name, removal(Disposal::retain_stateful), {}).ok());
  EXPECT_TRUE(a.driver.remove_ceph_disk(db.name, removal(Disposal::erase), {}).ok());
  EXPECT_NE(start(a), images);
  EXPECT_EQ(retained(a).size(), 1U);
}

TEST_F(Rbd, LateRemovalYieldsToAStartThatHasNoVmYet) {
  const auto images = start(a);
  const RemoveDisk late = removal(Disposal::erase);
  a.driver.prepare({db, next()}, a.driver.find_image(db.image));
  EXPECT_FALSE(b.driver.remove_ceph_disk(db.name, late, {}).ok());
  EXPECT_EQ(start(a), images);
}

TEST_F(Rbd, LateRestartDoesNotBringBackDeletedDisks) {
  start(a);
  start(a, true);
  std::vector<std::string> with_data;
  ceph.before_set = [&] {
    EXPECT_TRUE(b.driver.remove_ceph_disk(db.name, removal(Disposal::erase), {}).ok());
    with_data = start(b);
  };
  a.driver.prepare({db, next()}, a.driver.find_image(db.image));
  EXPECT_EQ(start(b), with_data);
}

TEST_F(Rbd, LateRestoreDoesNotExchangeTheDisksOfANewerVm) {
  const auto old = start(a), current = start(a, true);
  const std::string id = retained(a).at(0).id;
  ceph.before_set = [&] { EXPECT_EQ(start(b), current); };
  EXPECT_THROW(a.driver.restore(db.name, {id, next()}), Refused);
  EXPECT_EQ(start(b), current);
  b.driver.restore(db.name, {id, next()});
  EXPECT_EQ(start(b), old);
}

TEST_F(Rbd, LateRollbackLeavesItsRootDiskRetained) {
  const auto first = start(a);
  db.image = "v2.raw";
  const auto second = start(a);
  db.image = "v1.raw";
  const StartVm late{db, next()};
  db.image = "v2.raw";
  ceph.before_set = [&] { EXPECT_EQ(start(b), second); };
  a.driver.prepare(late, a.driver.find_image(late.instance.image));
  EXPECT_EQ(start(b), second);
  db.image = "v1.raw";
  EXPECT_EQ(start(b), first);
}

TEST_F(Rbd, VolumesAreNotRestoredInPlaceOfTheDisksOfAScaledInInstance) {
  start(a);
  db.volumes.clear();
  const auto images = start(a);
  const std::string id = retained(a).at(0).id;
  EXPECT_TRUE(a.driver.remove_ceph_disk(db.name, removal(Disposal::retain_stateful), {}).ok());
  EXPECT_THROW(a.driver.restore(db.name, {id, next()}), Refused);
  EXPECT_EQ(start(a), images);
}

TEST_F(Rbd, LateDeletionLeavesANewResourceItsScaledInDisk) {
  const RemoveDisk late = removal(Disposal::erase);
  const auto images = start(a);
  EXPECT_TRUE(a.driver.remove_ceph_disk(db.name, removal(Disposal::retain_stateful), {}).ok());
  EXPECT_FALSE(b.driver.remove_ceph_disk(db.name, late, {}).ok());
  EXPECT_EQ(start(a), images);
}

TEST_F(Rbd, LateScaleInOffersANewResourceNoDeletedDisk) {
  const auto images = start(a);
  ceph.before_set = [&] {
    EXPECT_TRUE(b.driver.remove_ceph_disk(db.name, removal(Disposal::erase), {}).ok());
  };
  EXPECT_TRUE(a.driver.remove_ceph_disk(db.name, removal(Disposal::retain_stateful), {}).ok());
  EXPECT_NE(start(b), images);
}

TEST_F(Rbd, LateFirstStartDoesNotTakeThePlaceOfAScaledInDisk) {
  std::vector<std::string> with_data;
  ceph.after_clone = [&] {
    with_data = start(b);
    EXPECT_TRUE(b.driver.remove_ceph_disk(db.name, removal(Disposal::retain_stateful), {}).ok());
  };
  a.driver.prepare({db, next()}, a.driver.find_image(db.image));
  EXPECT_EQ(start(b), with_data);
}

TEST_F(Rbd, LateStartLeavesAScaledInDiskAlone) {
  const StartVm late{db, next(), true};
  const auto images = start(b);
  remove(b, Disposal::retain_stateful);
  EXPECT_THROW(a.driver.prepare(late, a.driver.find_image(db.image)), Refused);
  EXPECT_EQ(start(b), images);
}

TEST_F(Rbd, InterruptedChangeOfImageOfAScaledInDiskLosesNothing) {
  for (int writes = 0; writes < 9; ++writes) {
    db.name = {"db-" + std::to_string(writes)};
    db.image = "v1.raw";
    const auto first = start(a);
    remove(a, Disposal::retain_stateful);
    db.image = "v2.raw";
    ceph.writes_left = writes;
    (void)guarded([&] { start(a); });
    ceph.writes_left = -1;
    EXPECT_EQ(start(b)[1], first[1]) << writes;
  }
}

TEST_F(Rbd, LateScaleInDoesNotBringBackAnOlderDisk) {
  start(a);
  std::vector<std::string> newer;
  ceph.after_blocklist = [&] {
    newer = start(a, true);
    remove(a, Disposal::retain_stateful);
  };
  remove(b, Disposal::retain_stateful);
  EXPECT_EQ(start(a), newer);
}

TEST_F(Rbd, LateRestoreDoesNotDisplaceAScaledInDisk) {
  start(a);
  const auto current = start(a, true);
  const std::string id = retained(a).at(0).id;
  ceph.before_set = [&] {
    start(b);
    remove(b, Disposal::retain_stateful);
  };
  EXPECT_THROW(a.driver.restore(db.name, {id, next()}), Refused);
  EXPECT_EQ(start(b), current);
}

TEST_F(Rbd, SlowDeletionLeavesALaterScaledInDiskAlone) {
  const auto images = start(a);
  ceph.after_blocklist = [&] {
    start(a);
    remove(a, Disposal::retain_stateful);
  };
  remove(b, Disposal::erase);
  EXPECT_EQ(start(a), images);
}

TEST_F(Rbd, RollbackOfANewResourceDoesNotTakeTheRootDiskOfADeletedOne) {
  const auto first = start(a);
  db.image = "v2.raw";
  start(a);
  remove(a, Disposal::erase);
  start(a);
  db.image = "v1.raw";
  EXPECT_NE(start(a)[0], first[0]);
}

TEST_F(Rbd, RestoreOfADeletedDiskDoesNotReviveTheOthers) {
  db.volumes.clear();
  start(a);
  db.image = "v2.raw";
  const auto second = start(a);
  const std::string first = retained(a).at(0).id;
  db.image = "copy.raw";
  start(a);
  remove(a, Disposal::erase);
  a.driver.restore(db.name, {first, next()});
  db.image = "v2.raw";
  EXPECT_NE(start(a), second);
}

TEST_F(Rbd, LateStartYieldsToAScaleInThatHasNotCommittedYet) {
  const auto images = start(a);
  db.image = "v2.raw";
  const StartVm late{db, next()};
  db.image = "v1.raw";
  ceph.before_set = [&] {
    ceph.before_set = [&] {
      EXPECT_THROW(a.driver.prepare(late, a.driver.find_image(late.instance.image)), Refused);
    };
  };
  remove(b, Disposal::retain_stateful);
  EXPECT_EQ(start(a), images);
}

TEST_F(Rbd, DeletionOutlastsTwoRecoveries) {
  const auto images = start(a);
  remove(a, Disposal::retain_stateful);
  FakePool(ceph).unset("cierzo.index", "cluster/cluster");
  RbdHost second(ceph, directory, {"second", "c"});
  remove(second, Disposal::erase);
  FakePool(ceph).unset("cierzo.index", "cluster/second");
  RbdHost third(ceph, directory, {"third", "d"});
  EXPECT_NE(start(third), images);
}

TEST_F(Rbd, LateFirstStartStaysWithoutEffectAfterARecovery) {
  std::vector<std::string> with_data;
  ceph.after_clone = [&] {
    with_data = start(b);
    remove(b, Disposal::retain_stateful);
  };
  a.driver.prepare({db, next()}, a.driver.find_image(db.image));
  FakePool(ceph).unset("cierzo.index", "cluster/cluster");
  RbdHost recovered(ceph, directory, {"recovered", "c"});
  EXPECT_EQ(start(recovered), with_data);
  remove(recovered, Disposal::retain_stateful);
  EXPECT_EQ(start(recovered), with_data);
}

TEST_F(Rbd, ClustersThatShareAPoolDoNotCollide) {
  const auto images = start(a);
  start(a, true);
  RbdHost rival(ceph, directory, {"other", "c"}), neighbor(ceph, directory, {"other", "d"}, "lab");
  EXPECT_NE(rival.identity.find("belongs to another cluster"), std::string::npos);
  EXPECT_THROW(start(rival), Refused);
  EXPECT_FALSE(rival.driver.remove_ceph_disk(db.name, removal(Disposal::erase), {}).ok());
  EXPECT_TRUE(retained(rival).empty());
  EXPECT_NE(start(neighbor), images);
  EXPECT_NE(neighbor.identity, a.identity);
  EXPECT_TRUE(ceph.blocklist.empty());
}

TEST_F(Rbd, RecoveredClusterTakesOverTheDisks) {
  const auto images = start(a);
  const Clients old = last_clients;
  FakePool(ceph).unset("cierzo.index", "cluster/cluster");
  RbdHost recovered(ceph, directory, {"recovered", "c"});
  sequence = 0;
  EXPECT_EQ(recovered.identity, a.identity);
  EXPECT_EQ(start(recovered), images);
  EXPECT_EQ(ceph.blocklist, old);
}

TEST_F(Rbd, OnlyTheClusterThatWasRecoveredFromTheOwnerInheritsThePrefix) {
  const auto images = start(a);
  RbdHost stranger(ceph, directory, {"other", "c", {"third"}});
  EXPECT_THROW(start(stranger), Refused);
  RbdHost heir(ceph, directory, {"recovered", "d", {"cluster"}});
  EXPECT_EQ(start(heir), images);
  EXPECT_THROW(start(a), Refused);
}

TEST_F(Rbd, DamagedIndexEntryDoesNotCountAsNoDisk) {
  start(a);
  FakePool(ceph).set("cierzo.index", "disks/db-1", "{");
  EXPECT_THROW(start(a), Refused);
}

TEST(CephTools, FindsOnlyTheUsersKey) {
  const std::string keyring = "[client.admin]\n\tkey = YQ==\n[client.cierzo]\n\tkey = Yg==\n";
  EXPECT_EQ(find_key(keyring, "cierzo"), "b");
  EXPECT_EQ(find_key(keyring, "other"), std::nullopt);
}

class RbdWithSnapshot : public Rbd {
 protected:
  RbdWithSnapshot() {
    write(1);
    RbdSnapshots(a.driver).create(db.name, id);
    write(2);
  }
  void write(std::uint64_t value) {
    const std::lock_guard lock(ceph.mutex);
    for (const std::string& image : images) ceph.data[image] = {value};
  }
  bool all_have(std::uint64_t value) {
    const std::lock_guard lock(ceph.mutex);
    return std::ranges::all_of(
        images, [&](auto& image_name) { return ceph.data[image_name].at(0) == value; });
  }
  RollBackDisk rollback(bool takes_over = false) {
    return {"00000001", id, {"data"}, true, next(), takes_over};
  }
  Outcome perform(RbdHost& host, const RollBackDisk& work) {
    return guarded([&] { RbdSnapshots(host.driver).roll_back(db.name, work); });
  }
  Outcome prepare(RbdHost& host) {
    return guarded([&] { host.driver.prepare({db, next()}, host.driver.find_image(db.image)); });
  }

  const std::string id = "0000000a";
  const std::vector<std::string> images = start(a);
};

TEST_F(RbdWithSnapshot, ARollbackFencesTheLastVmAndKeepsTheSizes) {
  db.volumes["data"].bytes = 2 * one_gib;
  start(a);
  ASSERT_EQ(perform(b, rollback()).text, "");
  EXPECT_TRUE(all_have(1));
  EXPECT_EQ(ceph.blocklist, last_clients);
  EXPECT_EQ(ceph.images.at(images.at(1)), 2 * one_gib);
  EXPECT_EQ(RbdSnapshots(b.driver).list().at(0).rolled_back, "00000001");
}

TEST_F(RbdWithSnapshot, NoVmStartsOnAHalfRolledBackDiskWhereverItIsInterrupted) {
  for (int writes = 0;; ++writes) {
    write(2);
    RollBackDisk work = rollback();
    work.rollback = "1000000" + std::string(1, "0123456789abcdef"[writes]);
    ceph.writes_left = writes;
    const bool has_finished = perform(a, work).ok();
    ceph.writes_left = -1;
    if (has_finished) break;
    EXPECT_TRUE(!prepare(b).ok() || all_have(2) || all_have(1)) << writes;
    work.incarnation = next();
    ASSERT_EQ(perform(a, work).text, "");
    EXPECT_TRUE(all_have(1));
    EXPECT_EQ(prepare(b).text, "");
  }
}

TEST_F(RbdWithSnapshot, AnotherHostContinuesARollbackOnlyOnceTheFirstIsKnownToBeOff) {
  ceph.writes_left = 1;
  ASSERT_FALSE(perform(a, rollback()).ok());
  EXPECT_NE(perform(b, rollback()).text.find("confirm-lost"), std::string::npos);
  EXPECT_EQ(prepare(b).text, describe_interrupted_rollback(db.name));
  ASSERT_EQ(perform(b, rollback(true)).text, "");
  EXPECT_EQ(prepare(b).text, "");
}

TEST_F(RbdWithSnapshot, ALateRollbackLeavesTheDiskOfALaterVmAlone) {
  const RollBackDisk late = rollback();
  ceph.before_set = [&] { start(b); };
  EXPECT_FALSE(perform(a, late).ok());
  EXPECT_TRUE(all_have(2));
  EXPECT_EQ(prepare(b).text, "");
}

TEST_F(RbdWithSnapshot, ADeletionLeavesNothingInThePool) {
  EXPECT_EQ(RbdSnapshots(a.driver).list().at(0).snapshots.at(id).volumes.size(), 2U);
  RbdSnapshots(b.driver).remove(db.name, id);
  EXPECT_TRUE(RbdSnapshots(b.driver).list().empty());
  EXPECT_EQ(perform(b, rollback()).kind, FailureKind::not_found);
}

TEST(CephTools, FreeSpaceIsLimitedByThePoolAndItsQuota) {
  const std::string usage = R"({"pools":[{"name":"vms","stats":{"stored":30,"max_avail":100}}]})";
  EXPECT_EQ(read_free_bytes("vms", "a warning\n" + usage, "[]"), 100U);
  EXPECT_EQ(read_free_bytes("vms", usage, R"([{"pool_name":"vms","quota_max_bytes":50}])"), 20U);
  EXPECT_EQ(read_free_bytes("vms", usage, R"([{"pool_name":"vms","flags_names":"a,full"}])"), 0U);
  EXPECT_EQ(read_free_bytes("vms", R"({"pools":[]})", "[]"), std::nullopt);
}

TEST_F(Rbd, ADeletionFindsTheImageOfAnUploadThatDidNotEnd) {
  const std::string image = "cierzo.db-1.0123abcd";
  // The second entry would have retained the image.
  ceph.before_set = [this] { ceph.before_set = [] { refuse("the host has died"); }; };
  TaskControl control;
  EXPECT_THROW(
      a.driver.adopt(db, "0123abcd", {{{"", directory + "/v1.raw"}}, {}, {}}, "", "", control),
      Refused);
  ASSERT_TRUE(exists(image));
  remove(b, Disposal::erase);
  EXPECT_TRUE(disappears(image));
}

}  // namespace
}  // namespace cierzo::rbd::rbd_storage_test
