// A change of the storage class is a remedy for a VM that is paused for lack of space.
#include <gtest/gtest.h>

#include "resources/reconciler/plan.hpp"
#include "tests/resources/reconciler/fake_cluster.hpp"

namespace cierzo::test::class_change_test {
namespace {

TEST(ClassChange, PowersOffAVmThatAwaitsSpaceOnlyIfItsDiskCanMove) {
  FakeCluster cluster;
  HostView& host = cluster.add_host("node1", 4096, 4);
  host.capacity.classes = {{"hdd", 100ULL << 30, 100ULL << 30}, {"small", 1 << 30, 1 << 20}};
  Resource resource;
  resource.name = ResourceName{"v"};
  resource.roles[RoleName{"store"}].slots = {{"10.0.0.5", "vm.qcow2", 1}};
  const auto apply = [&](const std::string& storage_class) {
    resource.storage_class = storage_class;
    cluster.declare(std::make_shared<const Resource>(resource), vault_type());
    const Plan made = plan(cluster.cluster());
    cluster.store(made);
    return made.actions;
  };
  for (int plans = 0; plans < 10; ++plans) {
    for (const Action& action : apply("")) cluster.perform(action);
  }
  Observed& vm = cluster.copy("v-store-1", "node1");
  vm.run = RunState::paused;
  vm.awaits_space = true;
  vm.primary.layout.used_bytes = vm.primary.layout.allocated[""] = 2ULL << 30;
  EXPECT_TRUE(apply("").empty());
  EXPECT_TRUE(apply("small").empty());
  const Update usual = std::exchange(resource.update, Update::manual);
  EXPECT_TRUE(apply("hdd").empty());
  resource.update = usual;
  const Action stop = apply("hdd").at(0);
  ASSERT_TRUE(std::holds_alternative<StopVm>(stop.work));
  cluster.perform(stop);
  EXPECT_TRUE(std::holds_alternative<MoveDisk>(apply("hdd").at(0).work));
}

}  // namespace
}  // namespace cierzo::test::class_change_test
