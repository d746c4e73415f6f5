// A cloud instance depends on the guest network of the gateway's host.
#include <gtest/gtest.h>

#include "resources/model/cloud/view.hpp"
#include "resources/reconciler/plan.hpp"
#include "resources/reconciler/steps/migration/network_faults.hpp"
#include "tests/resources/reconciler/fake_cluster.hpp"

namespace cierzo::test::cloud_gateway_test {
namespace {

class GatewayUplink : public testing::Test {
 protected:
  GatewayUplink() {
    FakeCluster fake;
    for (const char* name : {"node1", "node2"}) {
      HostView& host = fake.add_host(name, 4096, 4);
      host.networks.emplace_back("10.0.0.0/8");
    }
    Resource resource;
    resource.name = ResourceName{"farm"};
    resource.roles[RoleName{"vm"}].slots = {{"10.0.0.5", "vm.qcow2", 1}};
    resource.roles[RoleName{"vm"}].overflow = {Overflow{"aws", 1, "ami-1", {"large"}, false, true}};
    fake.declare(std::make_shared<const Resource>(resource), plain_type());
    state_ = fake.cluster();
    state_.cloud.clouds["aws"].name = "aws";
    state_.cloud.identity.emplace();
    set_open(true);
  }

  // Opens or closes the gateway on node1.
  void set_open(bool open) {
    state_.hosts.at(0).gateway.open = open;
    derive_cloud_vms(state_);
  }
  void cut_uplink(std::size_t host) {
    state_.hosts.at(host).network_states.push_back(
        NetworkState{"10.0.0.0/8", "the uplink is down"});
  }
  std::string planned_change() const {
    const Plan planned = plan(state_);
    for (const Action& action : planned.actions) {
      const auto* set = std::get_if<SetGateway>(&action.work);
      if (set) return (set->open ? "open node" : "close node") + std::to_string(action.on.value);
    }
    return "none";
  }

  ClusterState state_;
};

TEST_F(GatewayUplink, ItsLossMovesTheGateway) {
  EXPECT_EQ(planned_change(), "none");
  cut_uplink(0);
  EXPECT_EQ(planned_change(), "close node1");
  set_open(false);
  EXPECT_EQ(planned_change(), "open node2");
}

TEST_F(GatewayUplink, ItsLossOnAllHostsKeepsAGatewayAndLaunchesNothing) {
  EXPECT_EQ(plan(state_).cloud.launches.size(), 1U);
  cut_uplink(0);
  cut_uplink(1);
  EXPECT_EQ(planned_change(), "none");
  EXPECT_TRUE(plan(state_).cloud.launches.empty());
  set_open(false);
  EXPECT_EQ(planned_change(), "open node1");
}

TEST_F(GatewayUplink, ItsLossIsAFaultOfTheCloudInstances) {
  const auto fault = [&] {
    const Observed without_host{};
    return reconciler::describe_network_fault(state_, StateIndex(state_),
                                              state_.desired.at(0).instances.at(0), without_host);
  };
  cut_uplink(1);
  EXPECT_EQ(fault(), "");
  cut_uplink(0);
  EXPECT_NE(fault().find("on node1, the uplink is down"), std::string::npos);
}

TEST_F(GatewayUplink, SilentInstancesMoveTheGatewayOnceAndThenBack) {
  const Instance& instance = state_.desired.at(0).instances.at(0);
  CloudLaunch& launch = state_.cloud.launches[instance.name];
  launch.instance = instance.name;
  launch.resource = instance.resource;
  launch.role = RoleName{"vm"};
  launch.cloud = "aws";
  launch.address = instance.address;
  launch.phase = LaunchPhase::launched;
  launch.endpoint = "192.0.2.1";
  // The gateway is on that node, or on none for 0. Its guest has had the readiness for `seconds`.
  const auto change_with = [&](unsigned node, Readiness readiness, int seconds) {
    for (HostView& host : state_.hosts) {
      host.gateway.guests.clear();
      host.gateway.open = host.id.value == node;
      if (!host.gateway.open) continue;
      host.gateway.endpoints[instance.name] = launch.endpoint;
      Observed& guest = host.gateway.guests.emplace_back();
      guest.name = instance.name;
      guest.presence = Presence::present;
      guest.run = RunState::running;
      guest.readiness = readiness;
      guest.since = state_.now - std::chrono::seconds(seconds);
    }
    derive_cloud_vms(state_);
    state_.cloud.gateway_search = plan(state_).cloud.gateway_search;
    return planned_change();
  };
  EXPECT_EQ(change_with(1, Readiness::booting, 60), "none");
  EXPECT_EQ(change_with(1, Readiness::unresponsive, 10), "none");
  EXPECT_EQ(change_with(1, Readiness::unresponsive, 60), "close node1");
  EXPECT_EQ(change_with(0, Readiness::booting, 0), "open node2");
  EXPECT_EQ(change_with(2, Readiness::booting, 10), "none");
  EXPECT_EQ(change_with(2, Readiness::booting, 60), "close node2");
  EXPECT_EQ(change_with(0, Readiness::booting, 0), "open node1");
  EXPECT_EQ(change_with(1, Readiness::booting, 60), "none");
  EXPECT_EQ(change_with(1, Readiness::ready, 60), "none");
  EXPECT_EQ(change_with(1, Readiness::unresponsive, 60), "close node1");
  EXPECT_EQ(change_with(2, Readiness::ready, 60), "none");
}

// A host that has crashed during the command reports it as unfinished when it returns.
TEST(CutOff, IsFinalOnceAHostHasStartedTheInstance) {
  FakeCluster fake;
  const HostId host = fake.add_host("node1", 4096, 4).id;
  ClusterState state = fake.cluster();
  const InstanceName name{"farm-vm-1"};
  CloudLaunch& launch = state.cloud.launches[name];
  launch.instance = name;
  launch.phase = LaunchPhase::terminating;
  SetGateway stale;
  stale.peers.emplace_back().instance = name;
  Action& action = state.in_flight.emplace_back().action;
  action.on = host;
  action.work = stale;
  derive_cloud_vms(state);
  EXPECT_TRUE(state.cloud.vms.contains(name));

  Observed& successor = state.observed.emplace_back();
  successor.name = name;
  successor.incarnation = Incarnation{{1, HostId{1}}, 0};
  derive_cloud_vms(state);
  EXPECT_FALSE(state.cloud.vms.contains(name));
}

}  // namespace
}  // namespace cierzo::test::cloud_gateway_test
