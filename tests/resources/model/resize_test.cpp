// Resizing: what a running VM can get, how it is prepared for that, and which changes are refused.
#include <gtest/gtest.h>

#include <memory>

#include "resources/desired/desired.hpp"
#include "resources/domain_xml/domain.hpp"
#include "resources/guest/hotplug.hpp"
#include "resources/reconciler/diff.hpp"
#include "resources/reconciler/instances/size_changes.hpp"
#include "resources/reconciler/plan.hpp"
#include "tests/resources/model/one_host.hpp"
#include "tests/resources/read.hpp"

namespace cierzo::test::resize_test {
namespace {

std::string sized_manifest(const std::string& fields) {
  return "generic: {db: {ensure: running, node: {ip: 10.0.0.1, image: a,\n" + fields + "}}}";
}

DesiredResource sized_vm(const std::string& fields) {
  const Read read = read_manifest(sized_manifest(fields), "db.yaml");
  EXPECT_TRUE(read.resource) << testing::PrintToString(read.messages);
  return make_desired(std::make_shared<Resource>(read.resource.value()),
                      std::make_shared<Type>(read.own_type.value()));
}

bool is_restarted(const std::string& before, const std::string& after) {
  return needs_restart(sized_vm(before).instances[0].spec, sized_vm(after).instances[0].spec);
}

// The only host runs the VM of `running`, and has 1 GiB of free memory.
ClusterState host_with(const DesiredResource& running, const DesiredResource& declared) {
  ClusterState cluster = test::one_host_running(running);
  cluster.desired = {declared};
  HostView& host = cluster.hosts[0];
  host.images["a"] = "1";
  host.capacity.memory_free_kib = 1 << 20;
  host.capacity.cpus_free = 8;
  return cluster;
}

std::string resize_error(const std::string& before, const std::string& after,
                         bool allow_restart = false) {
  const DesiredResource was = sized_vm(before);
  const Places places{.title = "db.yaml:1:11",
                      .first_mac = {},
                      .addresses = {},
                      .settings = {{"node.vm_mem", "db.yaml:2:9"}}};
  const auto errors =
      find_resize_errors({sized_vm(after)}, host_with(was, was), {{"db", places}}, allow_restart);
  return errors.empty() ? "" : errors.front();
}

TEST(Resize, GrowsLiveOnlyUpToTheMaximumOfTheRunningVm) {
  EXPECT_FALSE(is_restarted("vm_mem: 1G, vm_mem_max: 4G", "vm_mem: 4G, vm_mem_max: 4G"));
  EXPECT_FALSE(is_restarted("vm_ncpu_max: 4", "vm_ncpu: 4, vm_ncpu_max: 4"));
  EXPECT_TRUE(is_restarted("vm_mem: 1G", "vm_mem: 2G"));
  EXPECT_TRUE(is_restarted("vm_mem: 1G", "vm_mem: 2G, vm_mem_max: 4G"));
  EXPECT_TRUE(is_restarted("vm_mem: 2G, vm_mem_max: 4G", "vm_mem: 1G, vm_mem_max: 4G"));
  EXPECT_TRUE(is_restarted("vm_mem: 1G, vm_mem_max: 4G", "vm_mem: 1100M, vm_mem_max: 4G"));
  EXPECT_TRUE(is_restarted("vm_mem: 64G, vm_mem_max: 80G", "vm_mem: 65G, vm_mem_max: 80G"));
}

TEST(Resize, DisksGrowLiveButOtherChangesOfVolumesRestart) {
  const std::string small = "volumes: {a: {size: 1G, mount: /a}}";
  EXPECT_FALSE(is_restarted(small, "volumes: {a: {size: 2G, mount: /a}}, disk_size: 3G"));
  EXPECT_FALSE(is_restarted("disk_size: 3G", "vm_ncpu: 1"));
  EXPECT_TRUE(is_restarted(small, "volumes: {a: {size: 2G, mount: /b}}"));
  EXPECT_TRUE(is_restarted(small, "volumes: {a: {size: 1G, mount: /a}, b: {size: 1G, mount: /b}}"));
}

TEST(Resize, PlanSaysWhichChangesRestart) {
  const DesiredResource before = sized_vm("vm_mem_max: 4G");
  const auto effects = [&](const std::string& fields) {
    return difference(&before, sized_vm(fields), host_with(before, before)).effects;
  };
  EXPECT_EQ(effects("vm_mem: 2G, vm_mem_max: 4G"),
            std::vector<std::string>{"VMs to resize without a restart: db-node-1"});
  EXPECT_EQ(
      effects("vm_mem: 2G, vm_mem_max: 4G, vm_ncpu: 2"),
      std::vector<std::string>{"VMs to restart on their current disks, one at a time: db-node-1"});
}

TEST(Resize, PlanSaysThatAGrowingReplicatedDiskCannotFailOver) {
  const auto with = [](const std::string& disk, const std::string& size) {
    return sized_vm("disk_mode: " + disk + ", stateful: true, disk_size: " + size);
  };
  for (const std::string disk : {"replicated", "local"}) {
    const DesiredResource before = with(disk, "1G");
    const auto effects = difference(&before, with(disk, "2G"), host_with(before, before)).effects;
    EXPECT_EQ(effects.back().starts_with("VMs that cannot fail over"), disk == "replicated");
  }
}

TEST(Resize, ASizeAboveItsMaximumIsAnErrorAtItsPosition) {
  const Read read = read_manifest(sized_manifest("vm_mem: 8G, vm_mem_max: 4G"), "db.yaml");
  ASSERT_EQ(read.messages.size(), 1U);
  EXPECT_TRUE(read.messages[0].starts_with("db.yaml:2:9: ")) << read.messages[0];
  EXPECT_NE(read.messages[0].find("vm_mem is 8 GiB, but vm_mem_max is 4 GiB"), std::string::npos);
}

TEST(Resize, ADecreaseNeedsConsentOnlyIfItAloneWouldRestartTheVm) {
  const std::string before = "vm_mem: 2G, vm_mem_max: 4G", after = "vm_mem: 1G, vm_mem_max: 4G";
  EXPECT_TRUE(resize_error(before, after)
                  .starts_with("db.yaml:2:9: db-node-1: vm_mem cannot decrease from 2 GiB to 1 GiB "
                               "while the VM runs; to restart the VM for it, add --allow-restart"));
  EXPECT_EQ(resize_error(before, after, true), "");
  EXPECT_EQ(resize_error(before, after + ", watchdog: true"), "");
}

TEST(Resize, NoVmGrowsBeyondTheCapacityOfItsHost) {
  const std::string small = "vm_mem_max: 4G", large = "vm_mem: 3G, vm_mem_max: 4G";
  EXPECT_EQ(resize_error(small, "vm_mem: 2G, vm_mem_max: 4G"), "");
  EXPECT_NE(resize_error(small, large).find("node1 has 1 GiB of free memory"), std::string::npos);
  // The capacity may be gone by the time that the change is carried out.
  const Plan planned = plan(host_with(sized_vm(small), sized_vm(large)));
  EXPECT_TRUE(planned.actions.empty());
  ASSERT_EQ(planned.blocked.size(), 1U);
  EXPECT_EQ(planned.blocked[0].reason.code, ReasonCode::resize_blocked);
}

TEST(Resize, OnlyTheDisksWaitForABackup) {
  ClusterState cluster =
      host_with(sized_vm("vm_mem_max: 4G"), sized_vm("vm_mem_max: 4G, disk_size: 1G"));
  EXPECT_EQ(plan(cluster).actions.size(), 1U);
  cluster.jobs.backing_up = {{"db"}};
  EXPECT_TRUE(plan(cluster).actions.empty());
  cluster.desired = {sized_vm("vm_mem: 2G, vm_mem_max: 4G, disk_size: 1G")};
  const Plan planned = plan(cluster);
  ASSERT_EQ(planned.actions.size(), 1U);
  EXPECT_TRUE(std::get<ResizeVm>(planned.actions[0].work).disk_sizes.empty());
}

TEST(Resize, TheGuestHasOnlyTheMemoryThatIsCounted) {
  DomainInput input;
  input.instance = sized_vm("vm_mem_max: 4G, vm_ncpu_max: 4, disk_size: 1G").instances[0];
  input.attachments = {{"br0"}};
  input.virtualization = "kvm";
  input.disk_format = "qcow2";
  const std::string xml = domain_xml(input);
  for (const char* part : {"<memory unit=\"KiB\">1048576<", ">4194304</maxMemory>",
                           "<vcpu current=\"1\">4<", "cpus=\"0-3\" memory=\"1048576\""}) {
    EXPECT_NE(xml.find(part), std::string::npos) << part << " in " << xml;
  }
  const std::size_t from = xml.find("<cierzo:instance"), to = xml.find("</metadata>");
  EXPECT_EQ(read_metadata(xml.substr(from, to - from)).value().spec, input.instance.spec);
}

TEST(Resize, EachResizeMakesTheGuestNeedItsSetupAgain) {
  EXPECT_EQ(digest_to_report("abc", 0), "abc");
  EXPECT_EQ(digest_to_report("", 1), "");
  EXPECT_TRUE(differs_by_resize(digest_to_report("abc", 1), "abc"));
  EXPECT_EQ(digest_to_report(digest_to_store("abc", 1), 1), "abc");
  EXPECT_TRUE(differs_by_resize(digest_to_report(digest_to_store("abc", 1), 2), "abc"));
}

TEST(Resize, AGuestThatLacksItsNewHardwareIsNotSetUpAgainAndAgain) {
  const std::string to_store = digest_to_store("abc", 1);
  EXPECT_FALSE(lacks_hardware(digest_after_script(to_store, "")));
  const std::string stored =
      digest_after_script(to_store, "the kernel has not accepted the new memory or vCPUs\n");
  EXPECT_TRUE(lacks_hardware(stored));
  EXPECT_EQ(digest_to_report(stored, 1), "abc");
  EXPECT_TRUE(differs_by_resize(digest_to_report(stored, 2), "abc"));
}

}  // namespace
}  // namespace cierzo::test::resize_test
