// Tests that long leases keep VMs running, and delay failover no longer than needed.
// (rule 34: long leases)
#include <gtest/gtest.h>

#include "tests/simulation/election/directed_cluster.hpp"

namespace cierzo::simulation::long_leases_test {
namespace {

class LongLeases : public testing::Test, public DirectedCluster {
 protected:
  LongLeases() : DirectedCluster({}, 3, 1) {}
  void TearDown() override { EXPECT_EQ(done(), Failures{}); }

  bool becomes_lost(HostId host, Duration within) {
    return sim.run_until(
        [&] {
          const auto leader = sim.leader();
          return leader &&
                 sim.node(*leader).host(host, sim.clock(*leader)).liveness == Liveness::lost;
        },
        within);
  }
  bool pauses_a_vm(Duration within) {
    return sim.run_until(
        [&] { return !(sim.vm_runs(n1) && sim.vm_runs(n2) && sim.vm_runs(n3) && sim.vm_runs(n4)); },
        within);
  }
  void cut_all() {
    for (const HostId id : {n1, n2, n3, n4}) sim.isolate(id);
  }
};

TEST_F(LongLeases, VmsOutlastAnOutageInWhichAllAgentsRestart) {
  maintain_network(60s);
  EXPECT_TRUE(sim.node(n1).network_maintenance(sim.clock(n1)).pending.empty());
  cut_all();
  EXPECT_FALSE(pauses_a_vm(10s));
  for (const HostId id : {n1, n2, n3, n4}) {
    sim.kill_agent(id);
    sim.start_agent(id);
  }
  EXPECT_FALSE(pauses_a_vm(30s));
  sim.heal_all();
  EXPECT_FALSE(pauses_a_vm(40s));
  sim.isolate(n4);
  EXPECT_TRUE(becomes_lost(n4, 3s));
}

TEST_F(LongLeases, ExtensionsEndWithTheMaintenanceAlsoUnderAnotherLeader) {
  maintain_network(60s);
  sim.run_for(20s);
  cut_all();
  sim.run_for(20s);
  sim.heal_all();
  sim.isolate(n1);
  EXPECT_FALSE(pauses_a_vm(18s));
  EXPECT_TRUE(becomes_lost(n1, 3s));
}

TEST_F(LongLeases, AnEarlyEndRestoresFastFailover) {
  maintain_network(1h);
  maintain_network(0s);
  EXPECT_FALSE(pauses_a_vm(2s));
  sim.isolate(n1);
  EXPECT_TRUE(becomes_lost(n1, 3s));
}

TEST_F(LongLeases, ALostHostStaysLost) {
  sim.power_off(n4);
  ASSERT_TRUE(becomes_lost(n4, 3s));
  maintain_network(1h);
  EXPECT_TRUE(becomes_lost(n4, 1s));
  cut_all();
  sim.run_for(5s);
  sim.heal_all();
  EXPECT_TRUE(becomes_lost(n4, 4s)) << "under the next leader";
}

TEST_F(LongLeases, AHostThatMissesTheEndDelaysNoOtherFailover) {
  maintain_network(1h);
  sim.isolate(n4);
  maintain_network(0s);
  sim.run_for(2s);
  sim.isolate(n1);
  EXPECT_TRUE(becomes_lost(n1, 3s));
  EXPECT_FALSE(becomes_lost(n4, 10s));
}

TEST_F(LongLeases, AHostThatReturnsGetsAnExtension) {
  sim.isolate(n4);
  ASSERT_TRUE(becomes_lost(n4, 3s));
  maintain_network(1h);
  sim.heal_all();
  sim.run_for(1s);
  cut_all();
  EXPECT_FALSE(pauses_a_vm(10s));
}

TEST_F(LongLeases, ALoweredLeaseIsForgottenAlthoughAVoterWasAway) {
  set_host_lease(60s);
  set_host_lease(2s);
  sim.isolate(n3);
  sim.run_for(62s);
  sim.power_off(n1);
  sim.heal_all();
  EXPECT_TRUE(becomes_lost(n1, 3s));
}

}  // namespace
}  // namespace cierzo::simulation::long_leases_test
