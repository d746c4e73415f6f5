// Measures and prints the simulated startup and failover times.
#pragma once
#include <cstdint>

namespace cierzo::simulation {

void measure(std::uint64_t count);

}  // namespace cierzo::simulation
