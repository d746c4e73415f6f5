// The kind of disk that a role gets when its manifest names none, and the checks of replication.
#include "resources/scheduler/disk_defaults.hpp"

#include <gtest/gtest.h>

#include "resources/desired/desired.hpp"
#include "resources/reconciler/diff.hpp"
#include "resources/reconciler/instances/protection_changes.hpp"
#include "resources/reconciler/predicates.hpp"
#include "tests/resources/read.hpp"

namespace cierzo::disk_defaults_test {
namespace {

class DiskDefaults : public ::testing::Test {
 protected:
  DiskDefaults() { set_hosts(3); }

  void set_hosts(std::uint32_t count) {
    cluster_.hosts.assign(count, {});
    for (std::uint32_t i = 0; i < count; ++i) {
      HostView& host = cluster_.hosts[i];
      host.id = HostId{i + 1};
      host.name = "node" + std::to_string(i + 1);
      host.state = HostState::online;
      host.inventory_known = true;
      host.capabilities[Capability::replication] = "";
    }
  }

  // Applies a web resource with further attributes for the resource and for its database.
  void apply(const std::string& wide = "", const std::string& database = "") {
    const test::Read read =
        test::read_manifest("web:\n  shop:\n    ensure: running\n    " + wide +
                                "\n    balancer: {ip: 10.0.0.10, image: a.qcow2}\n"
                                "    server: {ip: 10.0.0.11, image: a.qcow2}\n"
                                "    database: {ip: 10.0.0.20, image: a.qcow2" +
                                database + "}\n",
                            "shop.yaml");
    ASSERT_TRUE(read.resource) << read.messages.at(0);
    store(*read.resource);
  }

  void store(Resource resource) {
    const auto type = std::make_shared<const Type>(test::built_in("web"));
    before_ = stored_;
    const DesiredResource* before = before_ ? &*before_ : nullptr;
    disks_ = choose_disks(resource, *type, before, cluster_);
    stored_ = make_desired(std::make_shared<const Resource>(resource), type);
    problems_ = find_replication_problems(disks_, before, *stored_, cluster_);
  }

  [[nodiscard]] Disk disk_of(const std::string& role) const {
    const InstanceName name{"shop-" + role + "-1"};
    return std::ranges::find(stored_->instances, name, &Instance::name)->disk;
  }
  [[nodiscard]] bool has_scsi() const {
    return std::ranges::count(stored_->instances, ScsiDisks::volumes, &Instance::scsi_disks) == 1;
  }
  [[nodiscard]] bool is_unchanged() const { return *before_->resource == *stored_->resource; }

  ClusterState cluster_;
  std::optional<DesiredResource> before_, stored_;
  std::vector<RoleDisk> disks_;
  std::vector<ReplicationProblem> problems_;
};

TEST_F(DiskDefaults, OnlyStatefulRolesAreReplicated) {
  apply();
  EXPECT_EQ(disk_of("database"), Disk::replicated);
  EXPECT_EQ(disk_of("server"), Disk::local);
  ASSERT_EQ(disks_.size(), 1U);
  EXPECT_EQ(disks_[0].reason, "the default for a stateful role with two or more hosts");
  EXPECT_TRUE(problems_.empty());
}

TEST_F(DiskDefaults, TheManifestOptsOut) {
  for (const auto& [wide, own] :
       {std::pair{"disk_mode: local", ""}, std::pair{"", ", disk_mode: local"},
        std::pair{"", ", stateful: false"}, std::pair{"pool: [node2]", ""}}) {
    stored_.reset();
    apply(wide, own);
    EXPECT_EQ(disk_of("database"), Disk::local) << wide << own;
  }
}

TEST_F(DiskDefaults, AnOfflineHostCountsButOneThatCannotReplicateDoesNot) {
  set_hosts(2);
  cluster_.hosts[1].capabilities[Capability::replication] = "qemu-nbd is missing";
  apply();
  EXPECT_EQ(disk_of("database"), Disk::local);
  EXPECT_EQ(disks_.at(0).reason,
            "not replicated, because its pool lacks two hosts that can replicate; node2: qemu-nbd "
            "is missing");
  stored_.reset();
  cluster_.hosts[1].inventory_known = false;
  cluster_.hosts[1].state = HostState::lost;
  apply();
  EXPECT_EQ(disk_of("database"), Disk::replicated);
}

const std::string mounted = ", volumes: {data: {size: 1G, mount: /srv}}";

TEST_F(DiskDefaults, TheFirstReplicatedVolumesGetScsiAndKeepIt) {
  apply("", ", volumes: {}");
  EXPECT_FALSE(has_scsi());
  apply("", mounted);
  EXPECT_TRUE(has_scsi());
  apply("", mounted);
  EXPECT_TRUE(is_unchanged());
  apply("disk_mode: local", mounted);
  EXPECT_TRUE(has_scsi());
}

TEST_F(DiskDefaults, OtherVolumesGetVirtioAndKeepIt) {
  for (const auto& [wide, own] :
       {std::pair{"disk_mode: local", mounted}, std::pair{"scsi_disks: none", mounted},
        std::pair{"", mounted + ", scsi_disks: none"},
        std::pair{"", std::string(", volumes: {data: {size: 1G}}")}}) {
    stored_.reset();
    apply(wide, own);
    EXPECT_FALSE(has_scsi()) << wide << own;
    apply("disk_mode: replicated", mounted);
    EXPECT_FALSE(has_scsi()) << wide << own;
  }
}

TEST_F(DiskDefaults, AddedHostsChangeNothing) {
  set_hosts(1);
  apply();
  set_hosts(3);
  apply();
  EXPECT_TRUE(is_unchanged());
  EXPECT_EQ(disks_.at(0).reason,
            "kept from its existing disks; to replicate them at once, set disk_mode: replicated");
}

TEST_F(DiskDefaults, RemovedHostsChangeNothingAndOnlyWarn) {
  for (const char* own : {"", ", disk_mode: replicated"}) {
    stored_.reset();
    set_hosts(3);
    apply("", own);
    set_hosts(1);
    apply("", own);
    EXPECT_TRUE(is_unchanged());
    ASSERT_EQ(problems_.size(), 1U);
    EXPECT_FALSE(problems_[0].is_error);
  }
}

TEST_F(DiskDefaults, AStoredChoiceIsNotResolvedAgain) {
  set_hosts(1);
  apply("disk_mode: local");
  const Resource exported = *stored_->resource;
  stored_.reset();
  set_hosts(3);
  store(exported);
  EXPECT_EQ(*stored_->resource, exported);
}

TEST_F(DiskDefaults, VmsKeepTheirKindWhenARecoveryHasLostTheResource) {
  cluster_.recovered.emplace();
  Observed& vm = cluster_.observed.emplace_back();
  vm.name = {"shop-database-1"};
  vm.resource = {"shop"};
  vm.presence = Presence::present;
  apply();
  EXPECT_EQ(disk_of("database"), Disk::local);
  stored_.reset();
  vm.disk = Disk::rbd;
  apply();
  EXPECT_EQ(disk_of("database"), Disk::rbd);
}

TEST_F(DiskDefaults, AStoppedInstanceKeepsItsRbdDiskWhenARecoveryHasLostTheResource) {
  cluster_.recovered.emplace();
  cluster_.hosts.at(0).pool.disks.push_back({"shop-database-1"});
  apply();
  EXPECT_EQ(disk_of("database"), Disk::rbd);
}

TEST_F(DiskDefaults, AfterARecoveryASilentHostMayHaveCeph) {
  const auto guesses = [this] {
    stored_.reset();
    apply();
    return std::ranges::any_of(disks_, &RoleDisk::is_guess);
  };
  cluster_.recovered.emplace();
  for (HostView& host : cluster_.hosts) host.pool.access = PoolAccess::none;
  EXPECT_FALSE(guesses());
  cluster_.hosts.at(1).inventory_known = false;
  EXPECT_TRUE(guesses());
  cluster_.hosts.at(0).pool.access = PoolAccess::usable;
  EXPECT_FALSE(guesses());
}

TEST_F(DiskDefaults, ARebuiltClusterFindsItsRbdDisksInThePool) {
  cluster_.hosts.at(0).pool.disks.push_back({"shop-database-1"});
  apply();
  EXPECT_EQ(disk_of("database"), Disk::rbd);
}

TEST_F(DiskDefaults, AChangeBetweenLocalAndReplicatedKeepsTheDisk) {
  cluster_.disk_records[{"shop-database-1"}].host = HostId{1};
  apply();
  apply("disk_mode: local");
  const Difference changed = difference(&*before_, *stored_);
  EXPECT_EQ(changed.details, std::vector<std::string>{"database.disk_mode: replicated -> local"});
  EXPECT_EQ(changed.effects, std::vector<std::string>{"VMs to restart on their current disks, one "
                                                      "at a time: shop-database-1"});
  EXPECT_TRUE(instances_losing_disks(*before_, *stored_, cluster_).empty());
  apply("", ", disk_mode: replicated");
  EXPECT_TRUE(instances_losing_disks(*before_, *stored_, cluster_).empty());
  apply("", ", disk_mode: shared");
  EXPECT_EQ(instances_losing_disks(*before_, *stored_, cluster_).size(), 1U);
}

TEST_F(DiskDefaults, ReplicationNeedsASecondHost) {
  apply("pool: [node1]", ", disk_mode: replicated");
  ASSERT_EQ(problems_.size(), 1U);
  EXPECT_TRUE(problems_[0].is_error);
  EXPECT_EQ(problems_[0].text,
            "web.shop.database: its disks cannot be replicated: its pool has only one host. Add a "
            "host to the pool, or set disk_mode: local");
}

TEST_F(DiskDefaults, ATypoInThePoolIsNoReasonToGiveUpReplication) {
  apply("pool: [node1, nod2]", ", disk_mode: replicated");
  ASSERT_EQ(problems_.size(), 1U);
  EXPECT_EQ(problems_[0].text,
            "web.shop.database: its disks cannot be replicated: 'nod2' in its pool is not a host "
            "of this cluster; did you mean 'node2'?");
}

TEST_F(DiskDefaults, DifferentImagesAreAnErrorOnlyIfReplicationIsDeclared) {
  for (HostView& host : cluster_.hosts) {
    host.contents["a.qcow2"].files.emplace_back().sha256 = host.name == "node3" ? "b" : "a";
  }
  apply();
  ASSERT_EQ(problems_.size(), 1U);
  EXPECT_FALSE(problems_[0].is_error);
  EXPECT_NE(problems_[0].text.find("a.qcow2 differs between node1 and node3"), std::string::npos);
  stored_.reset();
  apply("", ", disk_mode: replicated");
  EXPECT_TRUE(problems_.at(0).is_error);
  apply("pool: [node1, node2]", ", disk_mode: replicated");
  EXPECT_TRUE(problems_.empty());
}

TEST_F(DiskDefaults, TheReplicaNeedsSpaceOnASecondHost) {
  for (HostView& host : cluster_.hosts) {
    host.capacity.disk_total_bytes = 100ULL << 30;
    host.capacity.disk_free_bytes = (host.name == "node2" ? 50ULL : 5ULL) << 30;
  }
  apply("", ", disk_mode: replicated");
  EXPECT_TRUE(problems_.empty());
  Resource large = *stored_->resource;
  large.disk_bytes = 20ULL << 30;
  stored_.reset();
  store(large);
  ASSERT_EQ(problems_.size(), 1U);
  EXPECT_TRUE(problems_[0].is_error);
  EXPECT_NE(problems_[0].text.find("on a second host, but node1 has 5"), std::string::npos)
      << problems_[0].text;
}

TEST_F(DiskDefaults, ANewDiskOfTheTemplateIsReportedAsNotReplicated) {
  apply();
  DesiredResource after = *stored_;
  for (Instance& vm : after.instances.edit()) vm.external_disks.push_back({"/dev/sdb", false});
  problems_ = find_replication_problems(disks_, &*stored_, after, cluster_);
  ASSERT_EQ(problems_.size(), 1U);
  EXPECT_FALSE(problems_[0].is_error);
  EXPECT_NE(problems_[0].text.find("/dev/sdb, are not replicated"), std::string::npos);
  EXPECT_TRUE(find_replication_problems(disks_, &after, after, cluster_).empty());
}

TEST_F(DiskDefaults, ADiskOfTheTemplateIsRefusedUnlessTheHostsShareIt) {
  apply();
  DesiredResource after = *stored_;
  for (Instance& vm : after.instances.edit()) vm.external_disks.push_back({"/dev/sdb", false});
  for (const bool is_shared : {false, true}) {
    for (HostView& host : cluster_.hosts) host.storage["/dev/sdb"] = is_shared ? "lun" : host.name;
    problems_ = find_replication_problems(disks_, &*stored_, after, cluster_);
    ASSERT_EQ(problems_.size(), 1U);
    EXPECT_EQ(problems_[0].is_error, !is_shared) << problems_[0].text;
  }
}

TEST_F(DiskDefaults, AFileWithoutAMarkerMayBeSharedIfTwoHostsHaveIt) {
  apply();
  const std::string file = "/mnt/nas/data.raw";
  DesiredResource after = *stored_;
  for (Instance& vm : after.instances.edit()) vm.external_disks.push_back({file, false});
  for (const std::uint32_t holders : {1U, 2U}) {
    for (HostView& host : cluster_.hosts) {
      host.storage[file] =
          host.id.value <= holders ? "unmarked:" + std::to_string(host.id.value) + ":" + file : "";
    }
    problems_ = find_replication_problems(disks_, &*stored_, after, cluster_);
    ASSERT_EQ(problems_.size(), 1U);
    EXPECT_EQ(problems_[0].is_error, holders == 1) << problems_[0].text;
  }
}

class ProtectionChanges : public DiskDefaults {
 protected:
  // Returns the first error of the last change.
  [[nodiscard]] std::string refusal(bool new_disks = false) const {
    const auto errors = find_unsafe_protection_changes(before_ ? &*before_ : nullptr, *stored_,
                                                       cluster_, new_disks, Places{});
    return errors.empty() ? "" : errors.front();
  }
  Observed& run_database() {
    Observed& vm = cluster_.observed.emplace_back();
    vm.name = InstanceName{"shop-database-1"};
    vm.host = HostId{1};
    vm.presence = Presence::present;
    return vm;
  }
  void lose_unreported_host() {
    cluster_.hosts.at(2).state = HostState::lost;
    cluster_.hosts.at(2).inventory_known = false;
  }
};

TEST_F(ProtectionChanges, OnIsolationChangesOnlyWhileNoVmCanHaveTheOldValue) {
  apply("disk_mode: local", ", on_isolation: ignore");
  apply("disk_mode: local");
  EXPECT_EQ(refusal(), "");
  lose_unreported_host();
  EXPECT_TRUE(refusal(true).ends_with("agentctl host confirm-lost node3")) << refusal(true);
  cluster_.hosts.at(2).fencing_status = FencingStatus::proven;
  EXPECT_EQ(refusal(), "");
  run_database().on_isolation = OnIsolation::ignore;
  EXPECT_EQ(refusal(),
            "shop-database-1: `on_isolation` cannot change while the VM runs. Stop it first: "
            "agentctl stop shop");
}

TEST_F(ProtectionChanges, ADeletionDoesNotFreeOnIsolationWhileTheVmMayRun) {
  const auto delete_resource = [this] {
    Resource deleted = *stored_->resource;
    deleted.ensure = Ensure::absent;
    store(deleted);
  };
  lose_unreported_host();
  apply("disk_mode: local", ", on_isolation: ignore");
  const auto running = stored_;
  delete_resource();
  EXPECT_EQ(refusal(), "");
  apply("disk_mode: local");
  EXPECT_TRUE(refusal().ends_with("agentctl host confirm-lost node3")) << refusal();
  delete_resource();
  before_ = running;  // One manifest has both `ensure: absent` and the other value.
  EXPECT_TRUE(refusal().ends_with("agentctl host confirm-lost node3")) << refusal();
}

TEST_F(ProtectionChanges, ANewResourceAdoptsAVmOnlyWithItsOnIsolation) {
  run_database().on_isolation = OnIsolation::ignore;
  apply("disk_mode: local");
  EXPECT_TRUE(refusal().ends_with("Declare `on_isolation: ignore`")) << refusal();
  stored_.reset();
  apply("disk_mode: local", ", on_isolation: ignore");
  EXPECT_EQ(refusal(), "");
}

TEST_F(ProtectionChanges, AVmThatIgnoresIsolationStaysDeclaredWhileItMayRun) {
  apply("disk_mode: local", ", on_isolation: ignore");
  Resource without = *stored_->resource;
  without.roles.erase(RoleName{"database"});  // No leaving slot remains if its address is reused.
  store(without);
  EXPECT_EQ(refusal(), "");
  lose_unreported_host();
  EXPECT_NE(refusal().find("cannot be removed while its state is unknown"), std::string::npos);
  run_database().on_isolation = OnIsolation::ignore;
  EXPECT_NE(refusal().find("cannot be removed while the VM runs"), std::string::npos);
}

TEST_F(ProtectionChanges, OnlyAVmWithExternalDisksMustStopToBecomeLocal) {
  apply();
  apply("disk_mode: local");
  run_database().disk = Disk::replicated;
  EXPECT_EQ(refusal(), "");
  for (Instance& vm : stored_->instances.edit()) vm.external_disks.push_back({"/dev/sdb", false});
  EXPECT_TRUE(refusal().starts_with("shop-database-1: `disk_mode` cannot change")) << refusal();
}

TEST_F(ProtectionChanges, ARoleBecomesStatefulOnlyWhileItsDisksAreKnown) {
  apply("", ", stateful: false");
  apply("", ", stateful: true");
  EXPECT_EQ(refusal(), "");
  lose_unreported_host();
  EXPECT_NE(refusal().find("its disk may be on node3"), std::string::npos) << refusal();
  EXPECT_EQ(refusal(true), "");
  run_database();
  EXPECT_EQ(refusal(), "");
}

TEST_F(ProtectionChanges, ADeletionAfterARecoveryIsRememberedWhileAHostMayHaveAVm) {
  const ResourceName gone{"gone"}, left{"left"};
  cluster_.recovered = Recovered{};
  cluster_.recovered->settled = {gone, left};
  run_database().resource = left;
  EXPECT_TRUE(find_obsolete_settlements(cluster_) == std::set<ResourceName>{gone});
  lose_unreported_host();
  EXPECT_TRUE(find_obsolete_settlements(cluster_).empty());
}

}  // namespace
}  // namespace cierzo::disk_defaults_test
