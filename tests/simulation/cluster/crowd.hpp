// A scale test: a large cluster converges, suffers faults and heals, and each phase is timed.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation {

struct Crowd {
  std::uint64_t seed = 1;
  unsigned hosts = 100, voters = 5;
  unsigned resources = 20, each = 50;  // Instances per resource.
  bool trace = false;
};

struct Chapter {
  std::string what;
  Duration virtual_time{};  // Until convergence.
  double wall_seconds = 0;
};

struct CrowdEnd {
  std::vector<std::string> failures;
  std::vector<Chapter> chapters;
  std::uint64_t events = 0;
};
[[nodiscard]] CrowdEnd run(const Crowd& crowd);
[[nodiscard]] std::string to_string(const CrowdEnd& end);

}  // namespace cierzo::simulation
