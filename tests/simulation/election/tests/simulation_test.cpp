// Tests that a directed schedule detects every mutation, and that random schedules pass.
#include <gtest/gtest.h>

#include <algorithm>
#include <cctype>

#include "tests/simulation/election/directed.hpp"
#include "tests/simulation/election/directed_cluster.hpp"
#include "tests/simulation/election/schedule.hpp"

namespace cierzo::simulation::simulation_test {
namespace {

std::string joined(const std::vector<std::string>& lines) {
  std::string text;
  for (const std::string& line : lines) text += line + "\n";
  return text;
}

std::string test_name(const testing::TestParamInfo<Directed>& info) {
  std::string name = "rule_" + election::to_string(info.param.mutation);
  std::replace_if(
      name.begin(), name.end(), [](char c) { return c == '-'; }, '_');
  return name;
}

class DirectedSchedule : public testing::TestWithParam<Directed> {};

TEST_P(DirectedSchedule, HoldsWithTheRule) {
  EXPECT_EQ(joined(GetParam().run({})), "") << GetParam().description;
}

TEST_P(DirectedSchedule, BreaksWithoutTheRule) {
  Mutations mutations;
  mutations.set(static_cast<std::size_t>(GetParam().mutation));
  const std::string failures = joined(GetParam().run(mutations));
  EXPECT_NE(failures, "") << GetParam().description << ": no checker detected that rule "
                          << election::to_string(GetParam().mutation) << " is off";
  EXPECT_EQ(failures.find("setup"), std::string::npos) << failures;
}

INSTANTIATE_TEST_SUITE_P(Every, DirectedSchedule, testing::ValuesIn(directed_schedules()),
                         test_name);

// The recovery and forwarding mutations are tested on whole clusters. See cluster/directed.hpp.
TEST(DirectedSchedules, CoverEveryMutation) {
  const auto all = election::all_mutations();
  const auto on_clusters = std::count_if(all.begin(), all.end(), [](Mutation mutation) {
    const std::string rule = election::to_string(mutation);
    return rule.starts_with("22-") || rule.starts_with("25-") || rule.starts_with("29-") ||
           rule.starts_with("35-") || rule.starts_with("37-") || rule.starts_with("39-") ||
           rule == "40" || rule == "10-late" || rule == "16";
  });
  EXPECT_EQ(directed_schedules().size() + static_cast<std::size_t>(on_clusters), all.size());
}

// With two voters, a write waits first for the leader's disk and then for the other's.
TEST(SlowDisks, EndNoLeaseAndLoseNoWrite) {
  DirectedCluster cluster({}, 2, 1);
  SimulatedNetwork& sim = cluster.sim;
  const Term term = sim.node(n1).term();
  sim.stall_disk(n1, 3s);
  sim.stall_disk(n2, 6s);
  const std::uint64_t write = sim.write(n1, "k");
  const auto disturbed = [&] {
    return !sim.ready(n1) || !sim.vm_runs(n1) || !sim.vm_runs(n2) || !sim.vm_runs(n3);
  };
  EXPECT_FALSE(sim.run_until(disturbed, 5900ms));
  EXPECT_FALSE(sim.is_acknowledged(write));
  EXPECT_FALSE(sim.run_until(disturbed, 1s));
  EXPECT_TRUE(sim.is_acknowledged(write));
  EXPECT_EQ(sim.node(n1).term(), term);
  EXPECT_EQ(joined(cluster.done()), "");
}

TEST(SlowDisks, AHostGetsNoLeaseBeforeTheLeaderHasHandledItsLoss) {
  DirectedCluster cluster({}, 3);
  SimulatedNetwork& sim = cluster.sim;
  const auto has_lease = [&] { return sim.node(n3).host_lease_valid(sim.clock(n3)); };
  bool handled = false;
  sim.on_fact = [&](HostId, const Fact& fact) {
    handled = handled || std::holds_alternative<HostLost>(fact);
  };
  sim.isolate(n3);
  sim.run_for(1s);
  sim.stall_disk(n1, 3s);
  sim.write(n1, "k");
  sim.run_for(1500ms);
  sim.heal_all();
  EXPECT_TRUE(sim.run_until(has_lease, 3s));
  EXPECT_TRUE(handled);
}

TEST(SlowDisks, ALeaderWhoseDiskHangsIsReplaced) {
  DirectedCluster cluster({}, 3);
  cluster.sim.stall_disk(n1, 1h);
  cluster.sim.write(n1, "k");
  cluster.await([&] { return cluster.leads(n2); }, 5s, "host 2 leads");
  cluster.sim.run_for(5s);
  EXPECT_EQ(joined(cluster.done()), "");
}

TEST(RandomSchedules, Hold) {
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    const Outcome outcome = run_schedule(seed, {}, false);
    EXPECT_EQ(joined(outcome.failures), "") << "replay: bin/election_simulation --seed " << seed;
  }
}

TEST(RandomSchedules, ReplayExactly) {
  const Outcome once = run_schedule(7, {}, false);
  const Outcome again = run_schedule(7, {}, false);
  EXPECT_EQ(once.events, again.events);
  EXPECT_EQ(once.leaderless, again.leaderless);
}

}  // namespace
}  // namespace cierzo::simulation::simulation_test
