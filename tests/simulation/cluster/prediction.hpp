// Asks a random cluster what the loss of a host would do, and then cuts that host's power.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

namespace cierzo::simulation {

struct PredictionEnd {
  std::vector<std::string> failures;  // Above all, instances that were promised to run, and do not.
  std::uint64_t affected = 0;         // The instances that ran on the lost host.
  std::uint64_t promised = 0;         // Those of them that were predicted to run again.
  std::uint64_t too_gloomy = 0;       // Those that run again against the prediction.
};

// The cluster can have zones, standbys, maintenance, a drain, a quarantine, resyncs and a dead
// host.
[[nodiscard]] PredictionEnd check_prediction(std::uint64_t seed, bool trace);

}  // namespace cierzo::simulation
