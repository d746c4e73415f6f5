// Tests the resources' shares of the outputs in the catalog.
#include <gtest/gtest.h>

#include "resources/common/ipv4.hpp"
#include "tests/resources/reconciler/fake_cluster.hpp"

namespace cierzo::test::outputs_test {
namespace {

TEST(OutputShares, KeepLargeOutputsFromFillingTheCatalog) {
  FakeCluster cluster;
  cluster.add_host("node1", 65536, 64).images["a.qcow2"] = "digest";
  std::uint32_t address = 0x0a000001;
  // Deploys a resource that publishes so many bytes, and returns why it waits.
  const auto publish = [&](const std::string& name, std::size_t bytes, std::int64_t room) {
    auto resource = std::make_shared<Resource>();
    resource->name = {name};
    resource->memory_kib = 1024;
    resource->roles[{"source"}].slots = {{print_ipv4(++address), "a.qcow2", 1}};
    const InstanceName source{name + "-source-1"};
    cluster.published[{source, {"source"}}] = {{"port", "1"}, {"token", std::string(bytes, 'x')}};
    cluster.declare(resource, talk_type());
    Plan planned;
    for (int round = 0; round < 10; ++round) {
      ClusterState state = cluster.cluster();
      state.room_for_large_outputs = room;
      state.room_for_small_outputs = room + 100'000;
      planned = plan(state);
      cluster.store(planned);
      for (const Action& action : planned.actions) cluster.perform(action);
    }
    const Blocked* blocked = find_by(planned.blocked, &Blocked::instance, source);
    EXPECT_EQ(cluster.cluster().find_desired({name})->outputs.empty(), blocked != nullptr);
    return blocked ? blocked->reason.text : "";
  };
  const std::string refusal = "its outputs exceed the share";
  EXPECT_TRUE(publish("greedy", 1'100'000, 4'000'000).starts_with(refusal));
  EXPECT_EQ(publish("large", 1'000'000, 4'000'000), "");
  EXPECT_TRUE(publish("late", 5000, 0).starts_with(refusal));
  EXPECT_EQ(publish("modest", 3000, 0), "");
  EXPECT_TRUE(publish("last", 3000, -100'000).starts_with(refusal));
}

}  // namespace
}  // namespace cierzo::test::outputs_test
