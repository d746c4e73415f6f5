#include "tests/simulation/election/measure.hpp"

#include <algorithm>
#include <cstdio>
#include <string>
#include <vector>

#include "tests/simulation/election/network.hpp"

namespace cierzo::simulation {
namespace {

using namespace election;
using namespace std::chrono_literals;

// Three voters on a local network: 0.1 to 0.5 ms one way, 0.5 to 3 ms for a durable write.
Options lan(std::uint64_t seed, const Timing& timing) {
  Options options;
  options.seed = seed;
  options.timing = timing;
  for (std::uint32_t id = 1; id <= 3; ++id)
    options.members.push_back({HostId{id}, "node" + std::to_string(id), true});
  options.delay_min = 100us;
  options.delay_max = 500us;
  options.sync_min = 500us;
  options.sync_max = 3ms;
  return options;
}

void print(const std::string& name, std::vector<Duration> sample) {
  std::sort(sample.begin(), sample.end());
  const auto percentile = [&](std::size_t p) {
    return static_cast<double>(sample[(sample.size() - 1) * p / 100].count()) / 1e6;
  };
  std::printf("%-46s p50 %7.1f ms  p99 %7.1f ms  max %7.1f ms  (%zu)\n", name.c_str(),
              percentile(50), percentile(99), percentile(100), sample.size());
}

void measure_timing(const std::string& name, const Timing& timing, std::uint64_t count) {
  std::vector<Duration> start;
  std::vector<Duration> leaderless;
  std::vector<Duration> lost_after;
  std::vector<Duration> restart;
  for (std::uint64_t seed = 1; seed <= count; ++seed) {
    SimulatedNetwork sim(lan(seed, timing));
    const auto ready = [&] {
      const auto leader = sim.leader();
      return leader && sim.ready(*leader);
    };
    for (std::uint32_t id = 1; id <= 3; ++id) sim.start_agent(HostId{id});
    sim.run_until(ready, 10s);
    start.push_back(sim.now());
    sim.run_for(sim.random.between(3s, 4s));

    const HostId first = *sim.leader();
    Time lost{};
    sim.on_fact = [&](HostId, const Fact& fact) {
      const auto* gone = std::get_if<HostLost>(&fact);
      if (gone != nullptr && gone->host == first) lost = sim.now();
    };
    const Time cut = sim.now();
    sim.power_off(first);
    sim.run_until(ready, 10s);
    leaderless.push_back(sim.now() - cut);
    sim.run_until([&] { return lost > Time{}; }, 20s);
    lost_after.push_back(lost - cut);

    sim.boot(first);
    sim.run_for(sim.random.between(3s, 4s));
    const HostId second = *sim.leader();
    const Time killed = sim.now();
    sim.kill_agent(second);
    sim.run_for(20ms);
    sim.start_agent(second);
    sim.run_until(ready, 10s);
    restart.push_back(sim.now() - killed);
  }
  print(name + ": start to ready leader", start);
  print(name + ": leader's power cut to new leader", leaderless);
  print(name + ": leader's power cut to host lost", lost_after);
  print(name + ": leader's restart to new leader", restart);
}

}  // namespace

void measure(std::uint64_t count) {
  measure_timing("default", default_timing(), count);
  measure_timing("fast", fast_timing(), count);
}

}  // namespace cierzo::simulation
