// Generates the faults of a random run. For cluster.cpp only.
#pragma once
#include <vector>

#include "tests/simulation/cluster/cluster.hpp"

namespace cierzo::simulation {

inline constexpr Duration fault_period = std::chrono::seconds(30);

// Most faults come with their repair; the rest last until the final healing. Fewer than half of the
// voters lose their disks, as S3 assumes.
[[nodiscard]] std::vector<PlannedFault> draw_faults(Random& random, const RandomRun& cluster);

}  // namespace cierzo::simulation
