// Volumes and disk sizes: what a manifest declares, and which changes of it are refused.
#include <gtest/gtest.h>

#include <memory>

#include "resources/desired/desired.hpp"
#include "resources/desired/guest_needs.hpp"
#include "resources/domain_xml/domain.hpp"
#include "resources/domain_xml/migration.hpp"
#include "resources/guest/volumes.hpp"
#include "resources/reconciler/diff.hpp"
#include "resources/reconciler/disk_decisions.hpp"
#include "resources/reconciler/plan.hpp"
#include "resources/reconciler/volume_changes.hpp"
#include "resources/scheduler/replica_placement.hpp"
#include "tests/resources/model/one_host.hpp"
#include "tests/resources/read.hpp"

namespace cierzo::test::volumes_test {
namespace {

constexpr std::uint64_t gibibyte = 1 << 30;

DesiredResource desired_from(const std::string& text, const std::string& file = "db.yaml") {
  const Read read = read_manifest(text, file);
  EXPECT_TRUE(read.resource) << testing::PrintToString(read.messages);
  return make_desired(std::make_shared<Resource>(read.resource.value()),
                      std::make_shared<Type>(read.own_type.value()));
}

// One VM, db-node-1, with these further fields.
DesiredResource one_vm(const std::string& fields, const std::string& image = "a") {
  return desired_from("generic: {db: {ensure: running, node: {ip: 10.0.0.1, image: " + image +
                      ", " + fields + "}}}");
}

std::string volume_field(const std::string& size, const std::string& name = "data",
                         const std::string& mount = "/srv/data") {
  return "volumes: {" + name + ": {size: " + size + ", mount: " + mount + "}}";
}

// A cluster whose only host runs the resource's VM, and has 10 GiB free.
ClusterState cluster_running(const DesiredResource& desired) {
  ClusterState cluster = test::one_host_running(desired);
  cluster.hosts[0].capacity.disk_total_bytes = 100 * gibibyte;
  cluster.hosts[0].capacity.disk_free_bytes = 10 * gibibyte;
  cluster.observed[0].network_digest = "configured";
  return cluster;
}

bool mentions(const std::string& text, const std::string& part) {
  return text.find(part) != text.npos;
}

std::string lines_of(const std::vector<std::string>& errors) {
  std::string text;
  for (const std::string& error : errors) text += error + "\n";
  return text;
}

std::string unsafe_change(const DesiredResource& before, const DesiredResource& after,
                          bool new_disks = false) {
  return lines_of(find_unsafe_volume_changes(before, after, cluster_running(before), new_disks));
}

TEST(DeclaredVolumes, ARoleReplacesThoseOfTheResourceAndRolesOfOneVmAddUp) {
  const DesiredResource desired = desired_from(R"(generic { 'db':
    ensure => running, disk_size => '4G',
    volumes => { logs => { size => '1G', mount => '/srv/logs/' } },
    plain => { ip => '10.0.0.1', image => a },
    none => { ip => '10.0.0.2', image => a, volumes => {} },
    cache => { ip => '10.0.0.3', image => a, stateful => false, disk_size => '8 GiB' },
    one => { ip => '10.0.0.4', image => a, volumes => { a => { size => '2G', mount => '/a' } } },
    two => { ip => '10.0.0.4', image => a, volumes => { b => { size => '3G', mount => '/b' } } },
  })",
                                               "db.pp");
  const std::vector<Instance>& vms = desired.instances;
  ASSERT_EQ(vms.size(), 4U);
  EXPECT_EQ(vms[0].volumes, (Volumes{{"logs", {gibibyte, "/srv/logs"}}}));
  EXPECT_TRUE(vms[0].stateful);
  EXPECT_TRUE(vms[1].volumes.empty());
  EXPECT_FALSE(vms[1].stateful);
  EXPECT_FALSE(vms[2].stateful);
  EXPECT_EQ(declared_disk_bytes(vms[2]), 9 * gibibyte);
  EXPECT_EQ(vms[3].volumes, (Volumes{{"a", {2 * gibibyte, "/a"}}, {"b", {3 * gibibyte, "/b"}}}));
}

TEST(DeclaredVolumes, AreAttachedWithASerialNumberAndKeptInTheMetadata) {
  DomainInput input;
  input.instance = one_vm(volume_field("1G")).instances[0];
  input.attachments = {{"br0"}};
  input.seed_path = "/seed.img";
  input.volumes = {{"data", "/disks/data.qcow2", "qcow2"}};
  const std::string xml = domain_xml(input);
  EXPECT_EQ(volume_target(xml, "data"), "vdb");
  EXPECT_EQ(disk_target(xml, "/disks/data.qcow2"), "vdb");
  EXPECT_EQ(disk_target(xml, "/seed.img"), "vdc");
  VmMetadata metadata;
  metadata.instance = input.instance.name;
  metadata.volumes = input.instance.volumes;
  EXPECT_EQ(read_metadata(metadata_xml(metadata)).value().volumes, input.instance.volumes);
}

std::string xml_of(const Instance& instance) {
  DomainInput input;
  input.instance = instance;
  input.attachments = {{"br0"}};
  for (const auto& [name, volume] : instance.volumes)
    input.volumes.push_back({name, "/" + name, "qcow2"});
  return domain_xml(input);
}

TEST(PlainVolumes, NeedNoGuestAndKeepTheirExactSize) {
  const DesiredResource desired =
      one_vm("channel: none, volumes: {a: {size: 1049088 B}, b: {size: 500G, thin: true}}");
  const Instance& vm = desired.instances[0];
  EXPECT_FALSE(needs_guest_commands(desired, vm));
  EXPECT_TRUE(vm.stateful);
  EXPECT_EQ(declared_disk_bytes(vm), 1049088U);
  EXPECT_FALSE(mentions(mount_volumes_snippet({false, vm.volumes}), "vol-a"));
}

TEST(PlainVolumes, KeepTheirOrderWhenTheManifestChanges) {
  const DesiredResource before = one_vm("volumes: {z: {size: 1G}, m: {size: 1G}}");
  Resource edited = *one_vm(
                         "volumes: {a: {size: 1G, mount: /a}, b: {size: 1G}, m: {size: 1G}, "
                         "z: {size: 1G}}")
                         .resource;
  keep_volume_order(*before.resource, edited);
  const std::string xml =
      xml_of(make_desired(std::make_shared<Resource>(edited), before.type).instances[0]);
  std::string targets;
  for (const std::string name : {"z", "m", "b", "a"}) targets += disk_target(xml, "/" + name) + " ";
  EXPECT_EQ(targets, "vdb vdc vdd vde ");
}

TEST(PlainVolumes, TakeTheirPlacesInTheTemplate) {
  Instance vm =
      one_vm("disk_mode: replicated, volumes: {data: {size: 1G, target: sdb}}").instances[0];
  vm.domain_template = R"(<domain><devices><disk><target dev='vda'/></disk>
    <disk><target dev='sdb' bus='scsi'/><wwn>5000c50015ea71ac</wwn><boot order='2'/>
      <address type='drive' controller='0' unit='3'/></disk>
    <disk><target dev='sdc'/></disk></devices></domain>)";
  vm.domain_template.insert(vm.domain_template.find("</disk>"), "<boot order='1'/>");
  const std::string xml = xml_of(vm);
  EXPECT_EQ(disk_target(xml, "/data"), "sdb");
  EXPECT_EQ(volume_target(xml, "data", vm.volumes.at("data")), "sdb");
  for (const char* kept : {"5000c50015ea71ac", "order=\"2\"", "drive-scsi0-0-0-3"})
    EXPECT_TRUE(mentions(xml, kept)) << kept;
  for (const char* absent : {"<serial>", "sdc"}) EXPECT_FALSE(mentions(xml, absent)) << absent;
}

TEST(PlainVolumes, AnotherImageOrAMountPointNeedsConsent) {
  const std::string plain = "volumes: {data: {size: 1G}}";
  const DesiredResource before = one_vm(plain);
  EXPECT_EQ(lines_of(instances_losing_disks(before, one_vm(plain, "b"), cluster_running(before))),
            "db-node-1\n");
  EXPECT_TRUE(mentions(unsafe_change(before, one_vm(volume_field("1G"))), "and formatted if"));
  for (const char* moved : {"volumes: {data: {size: 1G, bus: sata}}",
                            "volumes: {data: {size: 1G}, first: {size: 1G, target: vdb}}"})
    EXPECT_TRUE(mentions(unsafe_change(before, one_vm(moved)), "another name")) << moved;
  EXPECT_EQ(unsafe_change(before, one_vm("volumes: {a: {size: 1G}, data: {size: 1G}}")), "");
}

TEST(PlainVolumes, AnotherCopyNeedsTheThinDataBesideThePromisedSizes) {
  const DesiredResource desired =
      one_vm("volumes: {data: {size: 500G, thin: true}, logs: {size: 100G}}");
  const Instance& instance = desired.instances[0];
  ClusterState cluster = cluster_running(desired);
  DiskLayout& layout = cluster.observed[0].primary.layout;
  layout.allocated = {{"", 2 * gibibyte}, {"data", 40 * gibibyte}, {"logs", gibibyte}};
  layout.used_bytes = 43 * gibibyte;
  EXPECT_EQ(space_for_replica(instance, layout), 142 * gibibyte);
  const StateIndex index(cluster);
  const CapacityLedger ledger(cluster, index);
  EXPECT_EQ(ledger.disk_needed(instance, HostId{2}), 100 * gibibyte);
  EXPECT_EQ(ledger.data_to_migrate(instance, HostId{2}), 42 * gibibyte);
}

TEST(VolumeChanges, AnImageMayChangeOnceTheDataIsOnVolumes) {
  const DesiredResource before = one_vm(volume_field("1G")),
                        after = one_vm(volume_field("2G"), "b");
  ClusterState cluster = cluster_running(before);
  EXPECT_EQ(lines_of(instances_losing_disks(before, after, cluster)), "");
  EXPECT_EQ(unsafe_change(before, after), "");
  cluster.observed[0].network_digest.clear();
  EXPECT_EQ(lines_of(instances_losing_disks(before, after, cluster)), "db-node-1\n")
      << "the guest may not have copied its data to the volume yet";
  cluster.observed[0].new_disk = true;
  EXPECT_EQ(lines_of(instances_losing_disks(before, after, cluster)), "db-node-1\n")
      << "the volume may be newer than the root disk";
  cluster.disk_records[{"db-node-1"}].volumes = {"data"};
  EXPECT_EQ(lines_of(instances_losing_disks(before, after, cluster)), "")
      << "an image that does not boot can be rolled back";
}

TEST(VolumeChanges, ANewImageOfABatchHeadNeedsConsentUnlessTheQueueIsOnAVolume) {
  for (const auto& [type, directory] :
       std::map<std::string, std::string>{{"slurm", "/var/lib/slurm"},
                                          {"sge", "/var/spool/gridengine"},
                                          {"torque", "/var/spool/torque"}}) {
    const auto change = [&](const std::string& mount, bool new_disks = false) {
      const auto with_image = [&](const std::string& image) {
        const Read read = read_manifest(
            type + ": {hpc: {ensure: running, home: 1G, head: {ip: 10.0.0.1, image: " + image +
                ", " + (mount.empty() ? "" : volume_field("1G", "more", mount)) +
                "}, compute: {ips: 10.0.0.2, image: " + image + "}}}",
            "hpc.yaml");
        return make_desired(std::make_shared<Resource>(read.resource.value()),
                            std::make_shared<Type>(built_in(type)));
      };
      const DesiredResource before = with_image("a");
      return unsafe_change(before, with_image("b"), new_disks);
    };
    EXPECT_TRUE(mentions(change(""), "mount: " + directory + "}}")) << type;
    EXPECT_TRUE(mentions(change("/var/s"), "would empty the batch queue")) << type;
    EXPECT_EQ(change("", true), "") << type;
    EXPECT_EQ(change(directory), "") << type;
    EXPECT_EQ(change("/var/spool").empty(), type != "slurm") << type;
  }
}

TEST(VolumeChanges, TheFirstVolumeMustPrecedeAnotherImage) {
  const DesiredResource bare = one_vm("stateful: true"), with = one_vm(volume_field("1G"));
  const DesiredResource upgraded = one_vm(volume_field("1G"), "b");
  EXPECT_EQ(unsafe_change(bare, with), "");
  EXPECT_PRED2(mentions, unsafe_change(bare, upgraded, true), "Add the volumes first");
  EXPECT_PRED2(mentions,
               lines_of(find_unsafe_volume_changes(with, upgraded, cluster_running(bare), false)),
               "Add the volumes first");
}

TEST(VolumeChanges, NothingShrinksUnlessItDoesNotExistYet) {
  const DesiredResource before = one_vm("disk_size: 8G, " + volume_field("2G"));
  const DesiredResource after = one_vm("disk_size: 4G, " + volume_field("1G"));
  EXPECT_EQ(
      unsafe_change(before, after, true),
      "db-node-1: the root disk cannot shrink from 8 GiB to 4 GiB; declare 8 GiB or more\n"
      "db-node-1: the volume data cannot shrink from 2 GiB to 1 GiB; declare 2 GiB or more\n");
  EXPECT_EQ(lines_of(find_unsafe_volume_changes(before, after, {}, false)), "");
}

TEST(VolumeChanges, RemovingRenamingOrMovingAVolumeNeedsConsent) {
  const DesiredResource before = one_vm(volume_field("1G"));
  for (const std::string& fields : {std::string("vm_ncpu: 1"), volume_field("1G", "other"),
                                    volume_field("1G", "data", "/srv/other")}) {
    EXPECT_PRED2(mentions, unsafe_change(before, one_vm(fields)), "--new-disks") << fields;
    EXPECT_EQ(unsafe_change(before, one_vm(fields), true), "") << fields;
  }
}

TEST(VolumeChanges, ARemovedVolumeIsRestoredOnlyBesideTheRootDisk) {
  ClusterState cluster = cluster_running(one_vm(volume_field("1G")));
  HostView other = cluster.hosts[0];
  other.id = HostId{2};
  other.name = "node2";
  RetainedDisk& volume = other.retained.emplace_back();
  volume.id = "0000000a";
  volume.instance = {"db-node-1"};
  volume.image = "a";
  volume.partial = true;
  cluster.hosts.push_back(other);
  const auto restore = [&] { return request_restore(cluster, volume.instance, volume.id); };
  EXPECT_PRED2(mentions, restore().text, "the rest is on node1");
  DiskRecord& record = cluster.disk_records[volume.instance];
  record.instance = volume.instance;
  record.resource = {"db"};
  record.host = cluster.hosts[0].id;
  record.local = true;
  cluster.hosts[0].state = HostState::unreachable;
  EXPECT_PRED2(mentions, restore().next, "disk abandon");
  cluster.hosts[1].retained[0].last.sequence = 1;  // It is a root disk now.
  EXPECT_EQ(restore().next, "bring that host back");
  cluster.hosts[0].state = HostState::online;
  cluster.observed[0].host = other.id;
  EXPECT_EQ(restore().outcome, DiskDecision::Outcome::changed);
  cluster.hosts[1].retained[0].only_volumes = {"logs"};
  EXPECT_PRED2(mentions, restore().text, "the manifest does not declare: logs");
  cluster.hosts[1].retained[0].only_volumes.insert("data");
  EXPECT_EQ(restore().outcome, DiskDecision::Outcome::changed);
}

TEST(StorageClasses, AChangeNeedsAKnownClassWithSpace) {
  ClusterState cluster = cluster_running(one_vm(volume_field("20G")));
  cluster.hosts[0].capacity.classes = {{"hdd", 100 * gibibyte, 50 * gibibyte},
                                       {"nvme", 100 * gibibyte, 5 * gibibyte}};
  Places places;
  places.settings["node.storage_class"] = "db.yaml:4:7";
  const auto errors = [&](const std::string& name) {
    return lines_of(find_space_shortages({one_vm(volume_field("20G") + ", storage_class: " + name)},
                                         cluster, {{"db", places}}));
  };
  EXPECT_EQ(errors("hdd") + errors("default"), "");
  EXPECT_PRED2(mentions, errors("nvme"), "5 GiB of free disk space in the storage class nvme");
  EXPECT_PRED2(mentions, errors("ssd"), "db.yaml:4:7: db-node-1: unknown storage class 'ssd'");
}

TEST(StorageClasses, ADiskWaitsForItsClassAndMovesBeforeItsVmStarts) {
  ClusterState cluster = cluster_running(one_vm(volume_field("1G") + ", storage_class: hdd"));
  HostView& host = cluster.hosts[0];
  host.images["a"] = "1";
  host.capacity = {.memory_total_kib = gibibyte,
                   .memory_free_kib = gibibyte,
                   .cpus_total = 8,
                   .cpus_free = 8,
                   .classes = {{.problem = "it is not mounted"}, {"hdd"}}};
  cluster.observed[0].presence = Presence::absent;
  EXPECT_TRUE(plan(cluster).actions.empty());
  host.capacity.classes[0].problem.clear();
  EXPECT_EQ(action_name(plan(cluster).actions.at(0).work), "move-disk");
  const auto started_in = [](const ClusterState& state) {
    return std::get<StartVm>(plan(state).actions.at(0).work).instance.storage_class;
  };
  ClusterState unmounted = cluster, failing = cluster;
  unmounted.hosts[0].capacity.classes[1].problem = "it is not mounted";
  EXPECT_EQ(started_in(unmounted), "");
  failing.action_failures[action_key(cluster.observed[0].name, host.id, MoveDisk{"hdd"})].count = 3;
  EXPECT_EQ(started_in(failing), "hdd");
  cluster.observed[0].storage_class = "hdd";
  EXPECT_EQ(action_name(plan(cluster).actions.at(0).work), "start");
}

TEST(VolumeChanges, GrowthAndNewDisksNeedFreeSpace) {
  ClusterState cluster = cluster_running(one_vm(volume_field("20G")));
  const auto shortage = [&](const std::string& size) {
    return lines_of(find_space_shortages({one_vm(volume_field(size))}, cluster));
  };
  EXPECT_EQ(shortage("30G"), "");
  EXPECT_PRED2(mentions, shortage("31G"), "grow by 11 GiB, but node1 has 10 GiB");
  cluster.desired.clear();
  cluster.observed.clear();
  EXPECT_EQ(shortage("10G"), "");
  EXPECT_PRED2(mentions, shortage("11G"), "need 11 GiB, but no host");
  cluster.hosts[0].capacity = {};
  EXPECT_EQ(shortage("11G"), "") << "unknown space refuses nothing";
}

}  // namespace
}  // namespace cierzo::test::volumes_test
