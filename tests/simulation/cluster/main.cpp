// cluster_simulation: runs whole clusters of production agents in virtual time. Seeds replay
// exactly.
#include <fmt/core.h>
#include <algorithm>
#include <chrono>
#include <cstdio>

#include "agent/runtime/log.hpp"
#include "tests/simulation/cluster/cloud/overflow_run.hpp"
#include "tests/simulation/cluster/cluster.hpp"
#include "tests/simulation/cluster/collisions/collision_run.hpp"
#include "tests/simulation/cluster/crowd.hpp"
#include "tests/simulation/cluster/directed.hpp"
#include "tests/simulation/cluster/full_cluster.hpp"
#include "tests/simulation/cluster/prediction.hpp"
#include "tests/simulation/cluster/recovery.hpp"
#include "tests/simulation/cluster/scenario.hpp"
#include "tests/simulation/cluster/storage/storage_run.hpp"
#include "tests/simulation/cluster/year.hpp"
#include "tests/simulation/election/seeds.hpp"

namespace {

using namespace cierzo;
using namespace cierzo::simulation;

constexpr const char* usage =
    "Usage: cluster_simulation [--seed N | --first N --seeds COUNT] [OPTION]...\n"
    "  --seed N           Run one cluster with random faults and print its trace\n"
    "  --first N          First seed (default: 1)\n"
    "  --seeds COUNT      Number of seeds (default: 500)\n"
    "  --jobs N           Number of processes (default: one per CPU)\n"
    "  --mutate RULE      Disable a rule of the election, the guard, mass-failure\n"
    "                     protection (19), live migration (24), promotion (25-1 to 25-14),\n"
    "                     takeover (29-2, 29-4), jobs (39-1 to 39-3) or addresses (40)\n"
    "                     (repeatable)\n"
    "  --hit-leaders 1    Run small clusters whose leader fails during an operation\n"
    "  --recoveries 1     Run small clusters that lose quorum and are recovered\n"
    "  --clouds 1         Run small clusters that overflow to a faulty cloud\n"
    "  --storage 1        Run small clusters whose local and RBD disks are changed\n"
    "  --collisions 1     Run small clusters with several administrators at once\n"
    "  --predictions 1    Compare the predicted loss of a host with the real one\n"
    "  --mutations 1      Run the directed schedule of each mutation\n"
    "  --full 1           Fill clusters, and lose each host or zone in turn\n"
    "  --year 1           Run a year of backups, updates and failovers; nothing may grow\n"
    "  --crowd INSTANCES  Run a scale test with this many instances, ten per host\n";

constexpr const char* mass_failure_rule = "19";
constexpr const char* arrival_rule = "24";

void configure(ClusterOptions& cluster, const Arguments& arguments) {
  cluster.mutations = arguments.mutations;
  for (const std::string& rule : arguments.other_rules) {
    if (rule == mass_failure_rule) {
      cluster.mass_failure_share = 1;
    } else if (rule == arrival_rule) {
      cluster.arrivals_wait = false;
    } else {
      cluster.guard_mutations.set(static_cast<std::size_t>(*guard_mutation_named(rule)));
    }
  }
  cluster.trace = arguments.single;
}

// Prints the schedule and its failures if it failed or is the only one.
template <class Schedule, class End>
Tally judge(const Schedule& schedule, const End& end, bool single) {
  Tally tally;
  tally.failed = end.failures.empty() ? 0 : 1;
  tally.events = end.events;
  tally.slowest_ms = static_cast<std::uint64_t>(
      std::chrono::duration_cast<std::chrono::milliseconds>(end.healed_after).count());
  tally.slowest_seed = schedule.seed;
  if (tally.failed == 0 && !single) return tally;
  std::string text = to_string(schedule) + "\n";
  for (const std::string& failure : end.failures) text += "  FAILED " + failure + "\n";
  std::fputs(text.c_str(), stdout);
  return tally;
}

Tally live(std::uint64_t seed, const Arguments& arguments) {
  RandomRun random_run = cluster_of(seed);
  configure(random_run.cluster, arguments);
  const ClusterEnd end = run(random_run);
  Tally tally = judge(random_run, end, arguments.single);
  tally.counts = {random_run.cluster.hosts,
                  end.acknowledged,
                  random_run.faults.size(),
                  end.mass_failures,
                  end.confirmed,
                  end.members_changed,
                  end.promotions};
  return tally;
}

Tally hit_leader(std::uint64_t seed, const Arguments& arguments) {
  LeaderFailure schedule = leader_failure_of(seed);
  configure(schedule.cluster, arguments);
  return judge(schedule, run(schedule), arguments.single);
}

Tally recover(std::uint64_t seed, const Arguments& arguments) {
  Recovery recovery = recovery_of(seed);
  configure(recovery.cluster, arguments);
  return judge(recovery, run(recovery), arguments.single);
}

Tally overflow(std::uint64_t seed, const Arguments& arguments) {
  OverflowRun schedule = overflow_run_of(seed);
  configure(schedule.cluster, arguments);
  return judge(schedule, run(schedule), arguments.single);
}

Tally change_disks(std::uint64_t seed, const Arguments& arguments) {
  StorageRun schedule = storage_run_of(seed);
  configure(schedule.cluster, arguments);
  return judge(schedule, run(schedule), arguments.single);
}

Tally collide(std::uint64_t seed, const Arguments& arguments) {
  CollisionRun schedule = collision_run_of(seed);
  configure(schedule.cluster, arguments);
  const CollisionEnd end = run(schedule);
  Tally tally = judge(schedule, end, arguments.single);
  tally.counts = {end.accepted, end.refused, end.collisions, end.writes};
  return tally;
}

int run_predictions(const Arguments& arguments) {
  const Tally totals = run_seeds(arguments, [&](std::uint64_t seed) {
    const PredictionEnd end = check_prediction(seed, arguments.single);
    for (const std::string& failure : end.failures)
      fmt::print("FAILED seed {}: {}\n", seed, failure);
    Tally tally;
    tally.failed = end.failures.empty() ? 0 : 1;
    tally.counts = {end.affected, end.promised, end.too_gloomy};
    return tally;
  });
  fmt::print(
      "{} of {} schedules failed; {} instances lost their host, {} were promised to run, and {} "
      "others ran too\n",
      totals.failed, arguments.seeds, totals.counts[0], totals.counts[1], totals.counts[2]);
  return totals.failed == 0 ? 0 : 2;
}

int run_scale_test(const Arguments& arguments) {
  const std::uint64_t instances = arguments.numbers.at("--crowd");
  Crowd crowd;
  crowd.seed = arguments.first;
  crowd.trace = arguments.single;
  crowd.resources = static_cast<unsigned>((instances + crowd.each - 1) / crowd.each);
  crowd.hosts = std::max(10U, crowd.resources * crowd.each / 10);
  const CrowdEnd end = run(crowd);
  std::fputs(to_string(end).c_str(), stdout);
  for (const std::string& failure : end.failures) std::printf("FAILED %s\n", failure.c_str());
  return end.failures.empty() ? 0 : 2;
}

}  // namespace

int main(int argc, char** argv) {
  const Arguments arguments =
      parse_arguments(argc, argv, usage, 500,
                      {"--clouds", "--collisions", "--crowd", "--full", "--hit-leaders",
                       "--recoveries", "--storage", "--mutations", "--year", "--predictions"},
                      [](const std::string& rule) {
                        return rule == mass_failure_rule || rule == arrival_rule ||
                               guard_mutation_named(rule).has_value();
                      });
  log::start(log::Level::error);  // The trace has the agents' events, with virtual times.
  if (arguments.numbers.contains("--predictions")) return run_predictions(arguments);
  if (arguments.numbers.contains("--crowd")) return run_scale_test(arguments);
  if (arguments.numbers.contains("--full") || arguments.numbers.contains("--year")) {
    const auto simulate = arguments.numbers.contains("--full") ? run_full_clusters : run_year;
    const auto failures = simulate(arguments.first, arguments.single);
    for (const std::string& failure : failures) std::printf("FAILED %s\n", failure.c_str());
    return failures.empty() ? 0 : 2;
  }
  if (arguments.numbers.contains("--mutations")) return show_cluster_mutations() ? 0 : 2;
  const bool leaders = arguments.numbers.contains("--hit-leaders");
  const bool recoveries = arguments.numbers.contains("--recoveries");
  const bool clouds = arguments.numbers.contains("--clouds");
  const bool storage = arguments.numbers.contains("--storage");
  const bool collisions = arguments.numbers.contains("--collisions");
  const auto began = std::chrono::steady_clock::now();
  const auto schedule = leaders      ? hit_leader
                        : recoveries ? recover
                        : clouds     ? overflow
                        : storage    ? change_disks
                        : collisions ? collide
                                     : live;
  const Tally totals =
      run_seeds(arguments, [&](std::uint64_t seed) { return schedule(seed, arguments); });
  const std::chrono::duration<double> took = std::chrono::steady_clock::now() - began;
  const auto number = [](std::uint64_t value) { return static_cast<unsigned long long>(value); };
  std::printf(
      "%llu of %llu schedules failed; %.1f s, %llu events, slowest to heal %.1f s (seed %llu)",
      number(totals.failed), number(arguments.seeds), took.count(), number(totals.events),
      static_cast<double>(totals.slowest_ms) / 1000, number(totals.slowest_seed));
  if (schedule == live) {
    std::printf(
        "; %llu hosts, %llu faults, %llu writes acknowledged, %llu mass failures, %llu hosts "
        "confirmed lost, members changed %llu times, %llu replicas promoted",
        number(totals.counts[0]), number(totals.counts[2]), number(totals.counts[1]),
        number(totals.counts[3]), number(totals.counts[4]), number(totals.counts[5]),
        number(totals.counts[6]));
  }
  if (schedule == collide) {
    fmt::print("; {} requests accepted and {} refused, {} commands met a job, {} writes",
               totals.counts[0], totals.counts[1], totals.counts[2], totals.counts[3]);
  }
  std::printf("\n");
  return totals.failed == 0 ? 0 : 2;
}
