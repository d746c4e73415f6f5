// election_simulation: runs random schedules of the election in parallel. Seeds replay exactly.
#include <chrono>
#include <cstdio>

#include "tests/simulation/election/measure.hpp"
#include "tests/simulation/election/mutations.hpp"
#include "tests/simulation/election/schedule.hpp"
#include "tests/simulation/election/seeds.hpp"

namespace {

using namespace cierzo;
using namespace cierzo::simulation;

constexpr const char* usage =
    "Usage: election_simulation [--seed N | --first N --seeds COUNT] [OPTION]...\n"
    "  --seed N          Run one schedule of 30 virtual seconds and print its trace\n"
    "  --first N         First seed (default: 1)\n"
    "  --seeds COUNT     Number of seeds (default: 500)\n"
    "  --jobs N          Number of processes (default: one per CPU)\n"
    "  --mutate RULE     Disable a rule; some seeds should then fail (repeatable)\n"
    "  --list-mutations  List the rules that can be disabled\n"
    "  --mutations 1     Run the directed schedule of each mutation\n"
    "  --measure COUNT   Measure the failover times over COUNT power cuts\n";

Tally run_one(std::uint64_t seed, const Arguments& arguments) {
  const Outcome outcome = run_schedule(seed, arguments.mutations, arguments.single);
  for (const std::string& failure : outcome.failures)
    std::fprintf(stderr, "seed %llu: %s\n", static_cast<unsigned long long>(seed), failure.c_str());
  Tally tally;
  tally.failed = outcome.failures.empty() ? 0U : 1U;
  tally.events = outcome.events;
  tally.counts = {outcome.terms, outcome.lost_hosts, outcome.acknowledged, outcome.members_changed};
  return tally;
}

}  // namespace

int main(int argc, char** argv) {
  const Arguments arguments = parse_arguments(argc, argv, usage, 500, {"--measure", "--mutations"});
  if (const auto count = arguments.numbers.find("--measure"); count != arguments.numbers.end()) {
    measure(count->second);
    return 0;
  }
  if (arguments.numbers.contains("--mutations")) return show_mutations() ? 0 : 2;
  const auto began = std::chrono::steady_clock::now();
  const Tally totals =
      run_seeds(arguments, [&arguments](std::uint64_t seed) { return run_one(seed, arguments); });
  const double seconds =
      std::chrono::duration<double>(std::chrono::steady_clock::now() - began).count();
  const auto number = [](std::uint64_t value) { return static_cast<unsigned long long>(value); };
  std::printf(
      "%llu of %llu schedules failed; %.1f s, %.0f schedules/s; %llu events, %llu leaders, "
      "%llu hosts lost, %llu writes acknowledged, %llu membership changes\n",
      number(totals.failed), number(arguments.seeds), seconds,
      static_cast<double>(arguments.seeds) / seconds, number(totals.events),
      number(totals.counts[0]), number(totals.counts[1]), number(totals.counts[2]),
      number(totals.counts[3]));
  return totals.failed == 0 ? 0 : 2;
}
