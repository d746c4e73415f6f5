// Tests when guest networks are probed, and when a result counts as a fault.
#include "monitor/health/network_health.hpp"

#include <gtest/gtest.h>

#include "monitor/inventory/inventory.hpp"

namespace cierzo::test::network_health_test {
namespace {

using namespace std::chrono_literals;

class NetworkHealthTest : public testing::Test {
 protected:
  // Lets time pass with a poll every 2 s.
  void run(Duration time) {
    for (const Time end = now_ + time; now_ < end;) {
      now_ += 2s;
      health_.set_vms({{{vm_, "10.0.0.5"}, check_fails_}}, now_);
      const auto request = health_.begin_probe(now_);
      if (!request) continue;
      NetworkFindings result{{{cidr_, {uplink_}}}};
      if (request->sends_arp) result = {{{cidr_, {uplink_, gateway_}}}, {{vm_, address_}}};
      result.networks[cidr_].firewall = firewall_;
      result.networks[cidr_].conntrack_is_full = conntrack_is_full_;
      rounds_ += request->sends_arp;
      for (const ProbeTarget& target : request->targets) broadcasts_ += target.seeks_conflicts;
      health_.take(result, now_);
    }
  }
  NetworkState network() const { return health_.networks(now_).at(0); }
  Reachability vm() const { return health_.reachability(vm_, now_); }

  const InstanceName vm_{"a-n-1"};
  const std::string cidr_ = "10.0.0.0/24";
  NetworkHealth health_;
  Time now_ = 1h;
  std::string uplink_, address_;
  std::optional<bool> gateway_ = true;
  std::optional<std::string> firewall_;
  bool check_fails_ = false, conntrack_is_full_ = false;
  int rounds_ = 0, broadcasts_ = 0;
};

TEST_F(NetworkHealthTest, AWorkingNetworkReportsNothingAndIsProbedRarely) {
  run(60s);
  EXPECT_EQ(network(), (NetworkState{cidr_, "", GatewayState::answers, false}));
  EXPECT_EQ(vm(), Reachability{});
  EXPECT_EQ(rounds_, 10);
  EXPECT_EQ(broadcasts_, 10);
}

TEST_F(NetworkHealthTest, TheVmsOfALargeClusterTakeTurnsAtBroadcasts) {
  health_.set_host_count(100);
  std::vector<NetworkHealth::Vm> vms;
  for (int i = 0; i < 8; ++i) vms.push_back({{InstanceName{std::to_string(i)}, "10.0.0.5"}});
  health_.set_vms(vms, now_);
  std::map<InstanceName, std::size_t> turns;
  for (int round = 0; round < 100; ++round) {
    const NetworkQuery query = health_.begin_probe(now_ += 6s).value();
    EXPECT_EQ(query.targets.size(), vms.size());
    for (const ProbeTarget& vm : query.targets) turns[vm.instance] += vm.seeks_conflicts;
  }
  for (const auto& [name, count] : turns)
    EXPECT_EQ(count, 1 + NetworkHealth::broadcasts_per_round / vms.size());
}

TEST_F(NetworkHealthTest, ANewOrFailingVmDoesNotWaitForItsTurnAtABroadcast) {
  health_.set_host_count(1000);
  run(30s);
  EXPECT_EQ(broadcasts_, 1);
  check_fails_ = true;
  address_ = "conflict";
  run(2s);
  check_fails_ = false;
  run(4s);
  EXPECT_EQ(broadcasts_, 4);
}

// A default health check is failing 10 s after its first failure, and the probe takes up to 1 s.
TEST_F(NetworkHealthTest, ASilentSwitchPortIsSuspectBeforeADependentRoleIsFailing) {
  run(2s);
  gateway_ = false;
  run(8s);
  EXPECT_TRUE(network().suspect);
}

TEST_F(NetworkHealthTest, AnUplinkIsSuspectAtOnceAndFaultyOnlyIfItStaysDown) {
  run(4s);
  uplink_ = "down";
  run(2s);
  EXPECT_TRUE(network().suspect);
  EXPECT_EQ(network().fault, "");
  run(4s);
  EXPECT_EQ(network().fault, "down");
  uplink_.clear();
  run(10s);
  EXPECT_EQ(network().fault, "");
  EXPECT_TRUE(network().suspect) << "the health checks need time to pass again";
  run(12s);
  EXPECT_FALSE(network().suspect);
}

TEST_F(NetworkHealthTest, AFaultBecomesAnOutageAfterHalfAMinuteWithoutInterruption) {
  uplink_ = "down";
  run(28s);
  uplink_.clear();
  run(2s);
  uplink_ = "down";
  run(30s);
  EXPECT_FALSE(network().is_outage());
  run(2s);
  EXPECT_TRUE(network().is_outage());
  uplink_.clear();
  run(2s);
  EXPECT_FALSE(network().is_outage());
  gateway_ = false;
  run(40s);
  EXPECT_TRUE(network().has_failed_long);
  EXPECT_FALSE(network().is_outage()) << "the router may have failed for all hosts";
}

TEST_F(NetworkHealthTest, ALostProbeIsNoFault) {
  address_ = "silent";
  run(2s);
  address_.clear();
  run(2s);
  address_ = "silent";
  run(10s);
  EXPECT_EQ(vm().fault, "");
  run(2s);
  EXPECT_EQ(vm(), (Reachability{"10.0.0.5", "silent", true}));
}

TEST_F(NetworkHealthTest, AFailedHealthCheckIsSuspectUntilAProbeHasSucceeded) {
  run(4s);
  now_ += 10ms;
  health_.set_vms({{{vm_, "10.0.0.5"}, true}}, now_);
  EXPECT_TRUE(vm().suspect);
  EXPECT_TRUE(health_.begin_probe(now_).value().sends_arp);
  health_.take({{{cidr_, {}}}, {{vm_, ""}}}, now_);
  EXPECT_FALSE(vm().suspect);
}

TEST_F(NetworkHealthTest, AChangedGatewayAndARemovedNetworkLoseTheirHistory) {
  (void)health_.begin_probe(now_);
  health_.take({{{cidr_, {"", true, "lan", "10.0.0.1"}}, {"removed", {}}}}, now_);
  health_.take({{{cidr_, {"", false, "lan", "10.0.0.2"}}}}, now_);
  EXPECT_EQ(health_.networks(now_).size(), 1U);
  EXPECT_EQ(network().gateway, GatewayState::unconfirmed);
  EXPECT_FALSE(network().suspect);
}

TEST_F(NetworkHealthTest, AGatewayThatReturnsOnThisHostIsUnconfirmedAtFirst) {
  (void)health_.begin_probe(now_);
  for (const bool answers : {true, false})
    health_.take({{{cidr_, {"", answers, "lan", "10.0.0.1"}}}}, now_);
  health_.take({{{cidr_, {"", std::nullopt, "lan", ""}}}}, now_);
  EXPECT_EQ(network().gateway, GatewayState::unconfirmed);
  now_ += 20s;
  EXPECT_EQ(network().gateway, GatewayState::not_probed);
  health_.take({{{cidr_, {"", false, "lan", "10.0.0.1"}}}}, now_);
  EXPECT_FALSE(network().suspect) << "it has not answered since it has left this host";
}

TEST_F(NetworkHealthTest, AGatewayThatNeverAnsweredDoesNotSuspendRepairs) {
  gateway_ = false;
  run(60s);
  EXPECT_EQ(network(), (NetworkState{cidr_, "", GatewayState::silent, false}));
  gateway_ = true;
  run(40s);
  gateway_ = false;
  run(60s);
  EXPECT_EQ(network(), (NetworkState{.cidr = cidr_,
                                     .gateway = GatewayState::silent,
                                     .suspect = true,
                                     .has_failed_long = true}));
}

TEST_F(NetworkHealthTest, AFirewallIsReportedOnlyIfItLastsAndSuspendsNoRepairs) {
  firewall_ = "drops";
  run(4s);
  EXPECT_EQ(network(), (NetworkState{cidr_, "", GatewayState::answers})) << "it may be a reload";
  run(2s);
  EXPECT_EQ(network(), (NetworkState{cidr_, "", GatewayState::answers, false, "", "drops"}));
  firewall_ = "";
  run(2s);
  EXPECT_EQ(network(), (NetworkState{cidr_, "", GatewayState::answers})) << "it may be a reload";
  run(20s);
  EXPECT_EQ(network(), (NetworkState{cidr_, "", GatewayState::answers, false, "", "", true}));
}

TEST_F(NetworkHealthTest, AFirewallIsAnOutageOnlyOnAHostThatUsedToForward) {
  const auto is_outage_if_another_host_forwards = [&] {
    NetworkState state = network();
    state.fault = state.firewall;
    return state.is_outage();
  };
  firewall_ = "drops";
  run(60s);
  EXPECT_FALSE(is_outage_if_another_host_forwards());
  firewall_ = "";
  run(2s);
  firewall_ = "drops";
  run(30s);
  EXPECT_FALSE(is_outage_if_another_host_forwards());
  run(2s);
  EXPECT_TRUE(is_outage_if_another_host_forwards());
  EXPECT_FALSE(network().is_outage()) << "all hosts may have it";
}

TEST_F(NetworkHealthTest, DropsWithAFullConntrackTableAreMarkedUntilTheHostForwards) {
  firewall_ = "";
  run(2s);
  firewall_ = "drops";
  conntrack_is_full_ = true;
  run(20s);
  conntrack_is_full_ = false;
  run(20s);
  EXPECT_EQ(network().firewall, "drops");
  EXPECT_TRUE(network().conntrack_was_full);
  firewall_ = "";
  run(2s);
  EXPECT_FALSE(network().conntrack_was_full);
}

TEST(NetworkStates, DropsWithAFullConntrackTableMoveNoVm) {
  const std::vector<NetworkState> states{
      {.cidr = "lan", .firewall = "drops", .has_new_firewall = true, .conntrack_was_full = true},
      {.cidr = "lan", .forwards = true}};
  std::vector<HostFacts> hosts(states.size());
  Inventory inventory;
  for (std::uint32_t index = 0; index < states.size(); ++index) {
    Report report;
    hosts[index].id = report.host = HostId{index + 1};
    hosts[index].state = HostState::online;
    report.network_states = {states[index]};
    inventory.store_report(report, {});
  }
  const NetworkState state = inventory.network_states(HostId{1}, hosts).at(0);
  EXPECT_EQ(state.fault, "");
  EXPECT_EQ(state.client_fault(), "drops");
}

TEST(NetworkStates, AFirewallIsAFaultOnlyIfAnotherOnlineHostForwards) {
  const auto fault_if_other_has = [](const NetworkState& other, HostState state) {
    std::vector<HostFacts> hosts(2);
    Inventory inventory;
    for (std::uint32_t id : {1U, 2U}) {
      Report report;
      hosts[id - 1].id = report.host = HostId{id};
      hosts[id - 1].state = id == 1 ? HostState::online : state;
      report.network_states = {id == 1 ? NetworkState{.cidr = "lan", .firewall = "drops"} : other};
      inventory.store_report(report, {});
    }
    return inventory.network_states(HostId{1}, hosts).at(0).fault;
  };
  EXPECT_EQ(fault_if_other_has({.cidr = "lan", .forwards = true}, HostState::online), "drops");
  EXPECT_EQ(fault_if_other_has({.cidr = "lan", .forwards = true}, HostState::lost), "");
  EXPECT_EQ(fault_if_other_has({.cidr = "dmz", .forwards = true}, HostState::online), "");
  EXPECT_EQ(fault_if_other_has({.cidr = "lan", .firewall = "drops"}, HostState::online), "");
  EXPECT_EQ(fault_if_other_has({.cidr = "lan"}, HostState::online), "") << "it was not probed";
}

TEST(NetworkStates, AFirewallIsNoOutageIfASecondHostHasOne) {
  const auto is_outage_if_third_has = [](const NetworkState& third) {
    const std::vector<NetworkState> states{
        {.cidr = "lan", .firewall = "drops", .has_new_firewall = true},
        {.cidr = "lan", .forwards = true},
        third};
    std::vector<HostFacts> hosts(states.size());
    Inventory inventory;
    for (std::uint32_t index = 0; index < states.size(); ++index) {
      Report report;
      hosts[index].id = report.host = HostId{index + 1};
      hosts[index].state = HostState::online;
      report.network_states = {states[index]};
      inventory.store_report(report, {});
    }
    return inventory.network_states(HostId{1}, hosts).at(0).is_outage();
  };
  EXPECT_TRUE(is_outage_if_third_has({.cidr = "lan", .forwards = true}));
  EXPECT_FALSE(is_outage_if_third_has({.cidr = "lan", .firewall = "drops"}));
}

TEST(NetworkStates, ASilentGatewayIsAFaultOnlyIfItAnswersAnotherHost) {
  std::vector<HostFacts> hosts(2);
  Inventory inventory;
  const auto fault_if_other_has = [&](GatewayState gateway, bool suspect) {
    for (std::uint32_t id : {1U, 2U}) {
      Report report;
      hosts[id - 1].id = report.host = HostId{id};
      hosts[id - 1].name = "node" + std::to_string(id);
      hosts[id - 1].state = HostState::online;
      report.network_states = {
          {"10.0.0.0/24", "", id == 1 ? GatewayState::silent : gateway, suspect}};
      inventory.store_report(report, {});
    }
    return inventory.views(hosts).at(0).network_states.at(0).fault;
  };
  EXPECT_EQ(fault_if_other_has(GatewayState::answers, false),
            "the gateway of 10.0.0.0/24 answers node2 but not this host");
  EXPECT_EQ(fault_if_other_has(GatewayState::answers, true), "");
  EXPECT_EQ(fault_if_other_has(GatewayState::unconfirmed, false), "");
  EXPECT_EQ(fault_if_other_has(GatewayState::not_probed, false), "");
}

}  // namespace
}  // namespace cierzo::test::network_health_test
