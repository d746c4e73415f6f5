// The start of a Windows VM says whether its data may have gone back in time.
#include <gtest/gtest.h>

#include "resources/reconciler/disk_decisions.hpp"
#include "tests/resources/reconciler/fake_cluster.hpp"

namespace cierzo::test::rewind_test {
namespace {

class WindowsVm : public testing::Test {
 protected:
  WindowsVm() {
    HostView& host = cluster_.add_host("node1", 4096, 4);
    host.images["dc.qcow2"] = "identity";
    host.storage[pool_source] = "a";
    settle(Ensure::stopped);
  }

  void settle(Ensure ensure) {
    Resource resource;
    resource.name = ResourceName{"dc"};
    resource.roles[RoleName{"store"}].slots = {{"10.0.0.5", "dc.qcow2", 1}};
    resource.os = GuestOs::windows;
    resource.disk = Disk::rbd;
    resource.ensure = ensure;
    cluster_.declare(std::make_shared<const Resource>(resource), vault_type());
    for (int round = 0; round < 10; ++round) {
      const Plan planned = plan(cluster_.cluster());
      cluster_.store(planned);
      for (const Action& action : planned.actions) {
        if (const auto* start = std::get_if<StartVm>(&action.work)) started_ = start->last_rewind;
        cluster_.perform(action);
      }
    }
  }
  // Runs the VM once, and returns what its start has said.
  std::string run_once() {
    started_.reset();
    for (const Ensure ensure : {Ensure::stopped, Ensure::running, Ensure::stopped}) settle(ensure);
    return started_.value();
  }
  void restore() {
    RetainedDisk& disk = cluster_.host("node1").retained.emplace_back();
    disk.id = "0000000a";
    disk.instance = name_;
    disk.image = "dc.qcow2";
    disk.pooled = true;
    cluster_.store(request_restore(cluster_.cluster(), name_, disk.id).record);
  }

  const InstanceName name_{"dc-store-1"};
  FakeCluster cluster_;
  std::optional<std::string> started_;
};

TEST_F(WindowsVm, EachRestoreCountsEvenBeforeItsFirstStart) {
  restore();
  const std::string first = run_once();
  EXPECT_NE(first, "");
  EXPECT_EQ(run_once(), first);
  restore();
  EXPECT_NE(run_once(), first);
}

TEST_F(WindowsVm, AnAbandonedDiskCounts) {
  const std::string first = run_once();
  cluster_.store(abandon_disk(cluster_.cluster(), name_).record);
  EXPECT_NE(run_once(), first);
}

}  // namespace
}  // namespace cierzo::test::rewind_test
