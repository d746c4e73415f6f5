// Tests whole simulated clusters: self-fencing, and that the checkers can fail. The random and the
// directed schedules run in `tests/run clusters`.
#include <gtest/gtest.h>

#include "agent/runtime/log.hpp"
#include "tests/simulation/cluster/cluster.hpp"
#include "tests/simulation/cluster/directed.hpp"
#include "tests/simulation/cluster/scenario.hpp"

namespace cierzo::simulation::cluster_test {
namespace {

using namespace std::chrono_literals;

class Clusters : public testing::Test {
 protected:
  static void SetUpTestSuite() { log::start(log::Level::error); }

  static std::string joined(const std::vector<std::string>& lines) {
    std::string text;
    for (const std::string& line : lines) text += line + "\n";
    return text;
  }
};

// Shows that the S3 checker can fail, by reporting writes that no agent has seen.
TEST_F(Clusters, an_acknowledged_change_that_is_lost_is_noticed) {
  const Declared shop{1, 4};
  const auto judged = [&](const Promises::Write& lost, bool answered) {
    Simulator cluster({});
    EXPECT_TRUE(cluster.run_until([&] { return cluster.leader().has_value(); }, 20s));
    const Promises::Write first{{"r1"}, Ensure::stopped, shop.instances};
    cluster.promises().asked(first);
    const auto reply = cluster.apply(cluster.leader().value(), manifest(shop, false));
    EXPECT_TRUE(cluster.run_until([&] { return reply->has_value(); }, 5s));
    cluster.promises().answered(first, true);
    cluster.promises().asked(lost);
    if (answered) cluster.promises().answered(lost, true);
    cluster.run_for(1s);
    return joined(cluster.checker().failures());
  };
  for (const Promises::Write& lost :
       {Promises::Write{{"r1"}, Ensure::running, {}}, Promises::Write{{"r1"}, Ensure::absent, {}},
        Promises::Write{{"r1"}, Ensure::stopped, 5}, Promises::Write{{"r2"}, Ensure::stopped, 4}}) {
    EXPECT_EQ(judged(lost, false), "");
    EXPECT_NE(judged(lost, true).find("S3: "), std::string::npos);
  }
}

// A switch outage isolates all hosts for longer than a host lease. Every guard pauses its VMs,
// nothing is replaced, and all VMs are resumed afterward.
TEST_F(Clusters, a_false_alarm_costs_a_pause_and_not_a_vm) {
  Simulator cluster({});
  ASSERT_TRUE(cluster.run_until([&] { return cluster.leader().has_value(); }, 20s));
  const auto reply = cluster.apply(*cluster.leader(), R"(
web:
  shop:
    ensure: running
    balancer: {ip: 10.1.0.10, image: mini.qcow2}
    server: {ips: 10.1.0.11-10.1.0.12, image: mini.qcow2}
    database: {ip: 10.1.0.20, image: mini.qcow2}
)");
  const std::set<InstanceName> all{
      {"shop-balancer-1"}, {"shop-server-1"}, {"shop-server-2"}, {"shop-database-1"}};
  const auto runs = [&] {
    return cluster.difference(all, {}).empty() && cluster.open_plan().empty();
  };
  ASSERT_TRUE(cluster.run_until(runs, 60s)) << cluster.difference(all, {});
  const auto count = [&](const std::string& call) {
    std::size_t number = 0;
    for (std::uint32_t host = 1; host <= cluster.hosts(); ++host) {
      for (const std::string& line : cluster.hypervisor(HostId{host}).calls()) {
        number += line.starts_with(call) ? 1U : 0U;
      }
    }
    return number;
  };
  // It cannot fail over. (rule 35: release from self-fencing)
  const InstanceName released{"shop-database-1"};
  const std::size_t paused = all.size() - 1, created = count("create");

  for (std::uint32_t host = 1; host <= cluster.hosts(); ++host) {
    cluster.inject(fault::Isolate{HostId{host}});
  }
  cluster.run_for(10s);
  for (std::uint32_t host = 1; host <= cluster.hosts(); ++host) {
    for (const auto& [name, copy] : cluster.hypervisor(HostId{host}).vms()) {
      EXPECT_EQ(copy.runs, name == released) << name.value;
    }
  }
  cluster.inject(fault::Heal{});
  EXPECT_TRUE(cluster.run_until(runs, 30s)) << cluster.difference(all, {}) << cluster.open_plan();
  EXPECT_EQ(count("create"), created);
  EXPECT_EQ(count("renew"), paused) << "each is resumed once, under a new incarnation";
  EXPECT_GE(count("set_clock"), paused);
  EXPECT_EQ(joined(cluster.checker().failures()), "");
}

// A host without a guard sends no stamps, so it gets no lease and starts no VMs.
TEST_F(Clusters, a_host_without_a_guard_runs_nothing) {
  Simulator cluster({});
  cluster.run_for(1s);
  for (std::uint32_t host = 1; host <= cluster.hosts(); ++host) {
    cluster.inject(fault::KillGuard{HostId{host}});
  }
  ASSERT_TRUE(cluster.run_until([&] { return cluster.leader().has_value(); }, 20s))
      << "an election needs no guard";
  const auto reply = cluster.apply(*cluster.leader(),
                                   "web: {shop: {ensure: running, balancer: {ip: 10.1.0.10, image: "
                                   "mini.qcow2}, server: {ip: 10.1.0.11, image: mini.qcow2}, "
                                   "database: {ip: 10.1.0.20, image: mini.qcow2}}}");
  cluster.run_for(20s);
  for (std::uint32_t host = 1; host <= cluster.hosts(); ++host) {
    EXPECT_TRUE(cluster.hypervisor(HostId{host}).vms().empty());
  }
  EXPECT_NE(cluster.open_plan().find("cannot self-fence"), std::string::npos)
      << cluster.open_plan();
  for (std::uint32_t host = 1; host <= cluster.hosts(); ++host) {
    cluster.inject(fault::StartGuard{HostId{host}});
  }
  EXPECT_TRUE(cluster.run_until(
      [&] {
        return cluster.difference({{"shop-balancer-1"}, {"shop-server-1"}, {"shop-database-1"}}, {})
            .empty();
      },
      60s));
}

// A guard dies just as its host is cut off, so the leader does not know and replaces the VMs. The
// agent must pause them instead.
TEST_F(Clusters, an_agent_pauses_where_its_guard_died_unnoticed) {
  Simulator cluster({});
  const Declared shop{1, 6};
  ASSERT_TRUE(cluster.run_until([&] { return cluster.leader().has_value(); }, 20s));
  const auto reply = cluster.apply(*cluster.leader(), manifest(shop));
  const auto runs = [&] {
    return cluster.difference(instances_of(shop), {}).empty() && cluster.open_plan().empty();
  };
  ASSERT_TRUE(cluster.run_until(runs, 60s)) << cluster.difference(instances_of(shop), {});
  const HostId away{cluster.leader() == HostId{3} ? 2U : 3U};
  cluster.inject(fault::Isolate{away});
  cluster.inject(fault::KillGuard{away});
  cluster.run_for(15s);
  std::size_t elsewhere = 0;
  for (std::uint32_t id = 1; id <= cluster.hosts(); ++id) {
    for (const auto& [name, copy] : cluster.hypervisor(HostId{id}).vms()) {
      EXPECT_TRUE(HostId{id} != away || !copy.runs) << name.value << " runs without a host lease";
      elsewhere += HostId{id} != away ? 1U : 0U;
    }
  }
  EXPECT_EQ(elsewhere, instances_of(shop).size()) << "it was not replaced";
  EXPECT_EQ(joined(cluster.checker().failures()), "");
}

// Shows that the S2 checker can fail, with a guard that never pauses.
TEST_F(Clusters, a_guard_that_does_not_pause_is_noticed) {
  std::string failures;
  for (std::uint64_t seed = 1; seed <= 60 && failures.empty(); ++seed) {
    LeaderFailure schedule = leader_failure_of(seed);
    schedule.cluster.guard_mutations.set(static_cast<std::size_t>(guard::Mutation::pause));
    failures = joined(run(schedule).failures);
  }
  EXPECT_NE(failures.find("S2"), std::string::npos) << failures;
}

TEST_F(Clusters, every_rule_of_recovery_and_promotion_has_a_schedule) {
  for (const Mutation mutation : election::all_mutations()) {
    const std::string rule = election::to_string(mutation);
    if (!rule.starts_with("22-") && !rule.starts_with("25-") && !rule.starts_with("29-") &&
        !rule.starts_with("35-"))
      continue;
    const auto& all = directed_clusters();
    EXPECT_TRUE(std::any_of(all.begin(), all.end(), [&](const auto& violation) {
      return violation.rule == rule;
    })) << rule;
  }
}

// A replicated VM runs on node 2, whose disk and polls hang.
// (rule 37.8: agent restart on hung disks)
class HungHost : public Clusters {
 protected:
  static ClusterOptions options() {
    ClusterOptions made;
    made.replicates = true;
    return made;
  }
  void SetUp() override {
    ASSERT_TRUE(cluster_.run_until([&] { return cluster_.leader().has_value(); }, 20s));
    (void)cluster_.apply(*cluster_.leader(), R"(
generic:
  vault:
    ensure: running
    pool: [node2, node3, node1]
    data: {ip: 10.7.0.10, image: mini.qcow2, stateful: true, disk_mode: replicated}
)");
    cluster_.run_for(15s);
    ASSERT_TRUE(cluster_.hypervisor(hung_).vms().contains(vault_));
    cluster_.inject(fault::HangDisk{hung_, true, true});
  }
  void TearDown() override { EXPECT_EQ(joined(cluster_.checker().failures()), ""); }
  bool writes_again() {
    const std::size_t before = cluster_.data().writes(vault_);
    return cluster_.run_until([&] { return cluster_.data().writes(vault_) > before; }, 30s);
  }

  const HostId hung_{2};
  const InstanceName vault_{"vault-data-1"};
  Simulator cluster_{options()};
};

TEST_F(HungHost, is_lost_if_its_new_agent_cannot_list_the_vms) {
  cluster_.inject(fault::RestartAgent{hung_, 100ms});
  EXPECT_TRUE(writes_again());
  cluster_.inject(fault::HangDisk{hung_, false});
  EXPECT_TRUE(cluster_.run_until([&] { return cluster_.hypervisor(hung_).vms().empty(); }, 20s));
}

TEST_F(HungHost, keeps_its_vm_if_its_agent_stops_during_a_brief_stall) {
  cluster_.run_for(4500ms);
  cluster_.inject(fault::StopAgent{hung_});
  cluster_.run_for(500ms);
  cluster_.inject(fault::HangDisk{hung_, false});
  cluster_.run_for(20s);
  for (const HostId other : {HostId{1}, HostId{3}})
    EXPECT_FALSE(cluster_.hypervisor(other).vms().contains(vault_));
}

TEST_F(HungHost, is_lost_if_its_agent_stops_and_does_not_return) {
  cluster_.inject(fault::HangDisk{HostId{3}, true, true});  // The VM cannot fail over yet.
  cluster_.run_for(simulated_hung_disk_timeout + 2s);
  cluster_.inject(fault::StopAgent{hung_});
  cluster_.inject(fault::HangDisk{HostId{3}, false});
  EXPECT_TRUE(writes_again());
}

TEST_F(HungHost, keeps_a_vote_that_the_quorum_needs) {
  cluster_.inject(fault::HangDisk{HostId{3}, true, true});
  for (const HostId host : {hung_, HostId{3}}) {
    cluster_.inject(fault::RestartAgent{host, 5ms});
    cluster_.run_for(2s);
  }
  EXPECT_FALSE(cluster_.run_until([&] { return !cluster_.leader(); }, 30s));
}

TEST_F(Clusters, a_seed_replays_exactly) {
  EXPECT_EQ(run(leader_failure_of(7)).events, run(leader_failure_of(7)).events);
  EXPECT_EQ(run(cluster_of(7)).events, run(cluster_of(7)).events);
}

}  // namespace
}  // namespace cierzo::simulation::cluster_test
