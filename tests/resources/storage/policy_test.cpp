// Stateful roles, writable disks and the retention policy, from manifests as users write them.
#include <gtest/gtest.h>

#include "manifests/parse.hpp"
#include "resources/desired/desired.hpp"
#include "resources/reconciler/backoff.hpp"
#include "resources/reconciler/diff.hpp"
#include "resources/schema/resource_parser.hpp"
#include "resources/schema/type_loader.hpp"
#include "resources/storage/conflicts.hpp"
#include "resources/storage/pool_admission.hpp"
#include "resources/storage/retention.hpp"
#include "resources/storage/same_storage.hpp"
#include "tests/support/source_path.hpp"

namespace cierzo::policy_test {
namespace {

using Lines = std::vector<std::string>;
using namespace std::chrono_literals;

struct Manifest {
  std::vector<DesiredResource> resources;
  std::vector<Places> places;
  std::string diagnostics;
};

// `devices` go into the template vm.xml, after its boot disk.
Manifest read(const std::string& yaml, const std::string& devices = {},
              const std::string& after_devices = {}) {
  static const TypesRead types = load_types({source_path("resources/types")});
  const auto files = [&](const std::string&, std::string&) -> std::optional<std::string> {
    return "<domain><devices><disk type='file'><source file='/old.qcow2'/></disk>" + devices +
           "</devices>" + after_devices + "</domain>";
  };
  Manifest manifest;
  for (const auto& declaration : manifests::parse(yaml, "m.yaml").declarations) {
    const Type& type = types.types.at(declaration.type);
    ResourceRead result = read_resource(declaration, type, files);
    for (const auto& diagnostic : result.diagnostics) manifest.diagnostics += to_string(diagnostic);
    if (!result.resource) continue;
    manifest.resources.push_back(
        make_desired(std::make_shared<const Resource>(*result.resource),
                     std::make_shared<const Type>(result.own_type.value_or(type))));
    manifest.places.push_back(result.places);
  }
  return manifest;
}

Lines stateful(const std::string& type, const std::string& roles) {
  const Manifest manifest = read(type + ": {r: {ensure: running, " + roles + "}}");
  EXPECT_EQ(manifest.resources.size(), 1U) << manifest.diagnostics;
  Lines names;
  for (const DesiredResource& resource : manifest.resources) {
    for (const Instance& instance : resource.instances) {
      if (instance.stateful) names.push_back(instance.name.value);
    }
  }
  return names;
}

std::string conflicts_of(const Manifest& manifest, const std::vector<HostView>& hosts = {}) {
  EXPECT_EQ(manifest.diagnostics, "");
  std::vector<DiskClaimant> claimants;
  for (std::size_t i = 0; i < manifest.resources.size(); ++i) {
    claimants.push_back({&manifest.resources[i], &manifest.places[i]});
  }
  std::string text;
  for (const std::string& line : find_disk_conflicts(claimants, hosts)) text += line + "\n";
  return text;
}

bool contains(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

const std::string two_vms =
    "generic: {r: {ensure: running, vm_domain: /vm.xml, vm: {ips: 10.0.0.1-10.0.0.2, image: i}}}";

TEST(Stateful, built_in_roles_that_keep_data_are_stateful) {
  EXPECT_EQ(
      stateful("web", "balancer: [10.0.0.1, i], server: [10.0.0.2, i], database: [10.0.0.3, i]"),
      Lines{"r-database-1"});
  for (const char* type : {"torque", "slurm", "sge"}) {
    EXPECT_EQ(stateful(type, "head: [10.0.0.1, i], compute: [10.0.0.2, i]"), Lines{"r-head-1"});
  }
  EXPECT_EQ(stateful("appscale", "controller: [10.0.0.1, i], servers: [10.0.0.2, i]"),
            (Lines{"r-controller-1", "r-servers-1"}));
  EXPECT_EQ(stateful("appscale",
                     "master: [10.0.0.1, i], compute: [10.0.0.2, i], database: [10.0.0.3, i], "
                     "zookeeper: [10.0.0.4, i]"),
            (Lines{"r-master-1", "r-database-1", "r-zookeeper-1"}));
}

TEST(Stateful, a_manifest_sets_it_on_any_role) {
  EXPECT_EQ(stateful("torque",
                     "head: {ip: 10.0.0.1, image: i, stateful: false}, "
                     "compute: {ips: 10.0.0.2, image: i, stateful: true}"),
            Lines{"r-compute-1"});
  EXPECT_EQ(stateful("torque",
                     "head: [10.0.0.1, i], compute: {ips: 10.0.0.1, image: i, stateful: false}"),
            Lines{"r-head-1"})
      << "one role cannot give up the data of another on the same VM";
  EXPECT_TRUE(
      contains(read("generic: {r: {a: {ip: 10.0.0.1, image: i, stateful: maybe}}}").diagnostics,
               "m.yaml:1:53: generic.r.a.stateful: must be true or false"));
}

TEST(Stateful, an_unknown_key_is_an_error_that_lists_stateful) {
  for (const std::string key : {"holds_data: true", "on_host_lost: wait"}) {
    const std::string role = "a: {ip: 10.0.0.1, image: i, " + key + "}";
    for (const std::string& manifest :
         {"generic: {r: {" + role + "}}",
          "web: {r: {server: {ip: 10.0.0.1, image: i, " + key + "}}}"}) {
      const auto errors = read(manifest).diagnostics;
      EXPECT_TRUE(contains(errors, ": unknown field (accepted: ip, ips, ")) << manifest;
      EXPECT_TRUE(contains(errors, ", count, stateful, ")) << manifest;
    }
    EXPECT_TRUE(contains(read("generic: {r: {a: [10.0.0.1, i], " + key + "}}").diagnostics,
                         ": unknown attribute"));
  }
}

TEST(WritableDisks, one_shared_image_for_two_vms_is_refused) {
  const std::string start =
      "generic: {r: {ensure: running, disk_mode: shared, vm: {ips: 10.0.0.1-10.0.0.2, ";
  EXPECT_TRUE(contains(conflicts_of(read(start + "image: /nfs/a}}}")),
                       "m.yaml:1:61: /nfs/a is a writable disk of r-vm-1 and of r-vm-2"));
  EXPECT_NE(conflicts_of(read(start + "image: /nfs/a, count: 1}}}")), "") << "scaling starts it";
  EXPECT_NE(conflicts_of(read(start + "images: [/nfs/a, /nfs/./a]}}}")), "");
  EXPECT_EQ(conflicts_of(read(start + "images: [/nfs/a, /nfs/b]}}}")), "");
}

TEST(WritableDisks, every_route_through_the_template_is_found) {
  for (const char* device : {
           "<disk type='file'><source file='/srv/d.raw'/></disk>",
           "<disk type='block' device='lun'><source dev='/dev/sdb'/></disk>",
           "<disk type='volume'><source pool='p' volume='d'/></disk>",
           "<disk type='network'><source protocol='rbd' name='p/d'><host "
           "name='m'/></source></disk>",
           "<disk type='nvme'><source type='pci' namespace='1'><address bus='1'/></source></disk>",
           "<hostdev type='scsi'><source><adapter name='scsi_host0'/></source></hostdev>",
           "<memory model='nvdimm'><source><path>/dev/pmem0</path></source></memory>",
       }) {
    EXPECT_TRUE(contains(conflicts_of(read(two_vms, device)), "writable disk")) << device;
  }
  EXPECT_NE(conflicts_of(read(two_vms, "",
                              "<qemu:commandline><qemu:arg value='-drive'/>"
                              "<qemu:arg value='if=virtio,file=/srv/d.raw'/></qemu:commandline>")),
            "");
}

TEST(WritableDisks, harmless_sharing_is_allowed) {
  for (const char* device : {
           "<disk type='file'><source file='/srv/d.raw'/><shareable/></disk>",
           "<disk type='file'><source file='/srv/d.raw'/><readonly/></disk>",
           "<disk type='file' device='cdrom'><source file='/srv/d.iso'/></disk>",
           "<disk type='file'><source file='/srv/<%= vm[:name] %>.raw'/></disk>",
           "<filesystem type='mount'><source dir='/srv/home'/></filesystem>",
       }) {
    EXPECT_EQ(conflicts_of(read(two_vms, device)), "") << device;
  }
}

TEST(WritableDisks, the_base_image_of_another_vm_must_not_be_written_to) {
  EXPECT_TRUE(
      contains(conflicts_of(read("generic: {r: {ensure: running, a: {ip: 10.0.0.1, image: i},"
                                 " b: {ip: 10.0.0.2, image: i, disk_mode: shared}}}")),
               "i is a writable disk of r-b-1 and the base image of r-a-1"));
}

TEST(WritableDisks, one_path_on_different_hosts_is_refused_only_if_it_is_one_storage) {
  const Manifest manifest = read(
      "generic: {r: {ensure: running, vm_domain: /vm.xml, a: {ip: 10.0.0.1, image: i, pool: [n1]},"
      " b: {ip: 10.0.0.2, image: i, pool: [n2]}}}",
      "<disk type='block'><source dev='/dev/sdb'/></disk>");
  std::vector<HostView> hosts(2);
  hosts[0].name = "n1";
  hosts[1].name = "n2";
  hosts[0].storage["/dev/sdb"] = "wwid:naa.1";
  hosts[1].storage["/dev/sdb"] = "wwid:naa.2";
  EXPECT_EQ(conflicts_of(manifest, hosts), "");
  hosts[1].storage = hosts[0].storage;
  EXPECT_NE(conflicts_of(manifest, hosts), "");
}

TEST(WritableDisks, a_partition_conflicts_with_its_disk_but_not_with_another_partition) {
  const Manifest manifest =
      read(two_vms, "<disk type='block'><source dev='/dev/<%= vm[:name] %>'/></disk>");
  std::vector<HostView> hosts(1);
  hosts[0].storage = {{"/dev/r-vm-1", "wwid:naa.1#1"}, {"/dev/r-vm-2", "wwid:naa.1#2"}};
  EXPECT_EQ(conflicts_of(manifest, hosts), "");
  hosts[0].storage["/dev/r-vm-2"] = "wwid:naa.1";
  EXPECT_NE(conflicts_of(manifest, hosts), "");
}

TEST(SameStorage, a_declaration_on_the_target_alone_proves_nothing) {
  Instance instance;
  instance.external_disks = {{"/dev/vg/data", false}};
  HostView source, target;
  source.id = HostId{1};
  target.id = HostId{2};
  source.storage["/dev/vg/data"] = "local:1:device 253:0";
  target.storage["/dev/vg/data"] = "declared:/dev/vg/data";
  DiskRecord record;
  update_identities(instance, source, true, record.storage);
  EXPECT_NE(storage_problem(instance, record, target, true).text, "");
  source.storage = target.storage;
  update_identities(instance, source, false, record.storage);
  EXPECT_EQ(storage_problem(instance, record, target, true).text, "");
}

TEST(RetentionPolicy, stateless_disks_go_first_and_stateful_ones_never_early) {
  const auto disk = [](const char* id, bool is_stateful, std::int64_t at) {
    return RetainedDisk{id, {}, {}, is_stateful, {}, 1, at, at + 100, {}};
  };
  std::vector<RetainedDisk> disks = {disk("data", true, 1), disk("new", false, 3),
                                     disk("old", false, 2)};
  const DiskSpace ample{1000, 100}, scarce{1000, 99};
  EXPECT_FALSE(next_eviction(disks, {}, ample, 50));
  EXPECT_FALSE(next_eviction(disks, {}, {}, 50)) << "unknown is not full";
  EXPECT_FALSE(next_eviction(disks, {24h, 0}, scarce, 50));
  EXPECT_EQ(next_eviction(disks, {}, scarce, 50).value().disk.id, "old");
  disks.resize(1);
  EXPECT_FALSE(next_eviction(disks, {}, {1000, 0}, 100));
  EXPECT_TRUE(next_eviction(disks, {}, ample, 101).value().expired);
}

TEST(Backoff, the_delay_doubles_up_to_its_limit) {
  const auto delay = [](int failures) { return retry_at({failures, 1h, {}}) - 1h; };
  EXPECT_EQ(delay(1), 0s);
  EXPECT_EQ(delay(2), 500ms);
  EXPECT_EQ(delay(4), 2s);
  EXPECT_EQ(delay(100000), 30s);
}

TEST(CephPool, OnlyChangesThatNeedThePoolAreRefused) {
  const auto declare = [](const std::string& more) {
    return read(
               "generic: {r: {ensure: running, disk_mode: rbd, vm: {ips: 10.0.0.1, image: "
               "a.qcow2}" +
               more + "}}")
        .resources.at(0);
  };
  std::vector<HostView> hosts(1);
  HostView& host = hosts.front();
  host.name = "node1";
  host.state = HostState::online;
  host.inventory_known = true;
  host.storage[pool_source] = unavailable_identity + std::string("wrong key");
  const DesiredResource stored = declare("");
  EXPECT_EQ(find_pool_problems(nullptr, stored, hosts),
            Lines{"generic.r.disk_mode: no eligible host can use Ceph. node1: wrong key"});
  EXPECT_EQ(find_pool_problems(&stored, declare(", vm_ncpu: 2"), hosts), Lines{});

  host.storage[pool_source] = "rbd:1";
  host.pool.free_bytes = 1 << 30;
  DesiredResource larger = stored;
  larger.instances.edit().front().disk_bytes = 1 << 30;
  EXPECT_EQ(find_pool_problems(&stored, larger, hosts), Lines{});
  larger.instances.edit().front().disk_bytes *= 2;
  EXPECT_EQ(find_pool_problems(&stored, larger, hosts).size(), 1U);
}

TEST(CephPool, AFullHostEvictsNothingFromThePool) {
  RetainedDisk disk;
  disk.expires_at = 100;
  disk.pooled = true;
  EXPECT_FALSE(next_eviction({disk}, {}, {1000, 0}, 99));
  EXPECT_TRUE(next_eviction({disk}, {}, {1000, 0}, 100));
}

TEST(RetentionPolicy, TheTimerOfADiskOutlastsAnUnreadablePoolButNotARestore) {
  RetentionTimers timers(100s);
  std::vector<RetainedDisk> none, disks(1);
  disks[0].id = "a";
  disks[0].retained_at = 1000;
  timers.update(none, false, {{"a@1000", 70}}, 5000, 0s);
  timers.update(disks, true, {}, 5010, 10s);
  EXPECT_EQ(disks[0].expires_at, 5030);
  disks[0].retained_at = 5020;
  timers.update(disks, true, {}, 5020, 20s);
  EXPECT_EQ(disks[0].expires_at, 5120);
}

TEST(RetentionPolicy, ANewPeriodAppliesToTheAgeThatADiskHasReached) {
  RetentionTimers timers(100s);
  std::vector<RetainedDisk> disks(1);
  timers.update(disks, true, {}, 0, 0s);
  timers.set_period(1000s);
  timers.update(disks, true, {}, 150, 150s);
  EXPECT_EQ(disks[0].expires_at, 1000);
}

TEST(RetentionPolicy, AWithheldDiskGetsAWholePeriodAfterARestartOfTheAgent) {
  RetentionTimers before(100s), after(100s);
  std::vector<RetainedDisk> disks(2);
  disks[0].id = "kept";
  disks[1].id = "other";
  before.update(disks, true, {}, 0, 0s);
  before.withhold(disks[0]);
  after.update(disks, true, before.take_ages_to_store(500s).value(), 500, 0s);
  EXPECT_EQ(disks[0].expires_at, 600);
  EXPECT_EQ(disks[1].expires_at, 500);
}

TEST(RetentionPolicy, TheAgesOfAFormerClusterDoNotCount) {
  RetentionTimers timers(100s);
  timers.discard_stored_ages();
  std::vector<RetainedDisk> disks(1);
  disks[0].id = "a";
  disks[0].retained_at = 1000;
  timers.update(disks, true, {{"a@1000", 4000}}, 5000, 0s);
  EXPECT_EQ(disks[0].expires_at, 5100);
  EXPECT_EQ(timers.take_ages_to_store(0s), (RetentionAges{{"a@1000", 0}}));
}

TEST(RetentionPolicy, ARecoveryGivesEachDiskAFullPeriodOnce) {
  RetentionTimers timers(1000s);
  std::vector<RetainedDisk> disks(1);
  disks[0].id = "a";
  timers.update(disks, true, {}, 0, 0s);
  timers.discard_stored_ages();
  timers.set_period(100s);
  timers.update(disks, true, {{"a@0", 490}}, 500, 500s);
  EXPECT_EQ(disks[0].expires_at, 600);
  EXPECT_EQ(timers.take_ages_to_store(500s), (RetentionAges{{"a@0", 0}}));
  timers.update(disks, true, {{"a@0", 0}}, 550, 550s);
  EXPECT_EQ(disks[0].expires_at, 600);
}

TEST(RetentionPolicy, ALaterDiskIsNewerEvenIfTheClockWasSetBack) {
  std::vector<RetainedDisk> disks(1);
  disks[0].instance = {"db-1"};
  disks[0].retained_at = 9000;
  EXPECT_EQ(next_retention_time(disks, {"db-1"}, 1000), 9001);
  EXPECT_EQ(next_retention_time(disks, {"db-1"}, 9500), 9500);
  EXPECT_EQ(next_retention_time(disks, {"db-2"}, 1000), 1000);
}

TEST(SpareCopies, AreLimitedAndKeepTheFirstOfASeriesOfRestarts) {
  std::vector<RetainedDisk> disks;
  for (const std::int64_t at : {0, 5000, 5060, 5120}) {
    RetainedDisk& disk = disks.emplace_back();
    disk.id = std::to_string(at);
    disk.stateful = disk.spare = true;
    disk.retained_at = at;
    disk.expires_at = 9000;
  }
  const DiskSpace empty{1000, 1000}, full{1000, 0};
  EXPECT_EQ(next_eviction(disks, {}, empty, 6000).value().disk.id, "5060");
  disks.erase(disks.begin() + 2);
  EXPECT_FALSE(next_eviction(disks, {}, empty, 6000));
  disks.resize(1);
  EXPECT_TRUE(next_eviction(disks, {}, full, 6000));
  disks[0].spare = false;
  EXPECT_FALSE(next_eviction(disks, {}, full, 6000));
}

}  // namespace
}  // namespace cierzo::policy_test
