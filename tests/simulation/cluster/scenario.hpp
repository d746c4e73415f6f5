// A random run in which a small cluster's leader fails in the middle of an operation. The cluster
// must converge without doing anything twice.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation {

// The operation in progress.
enum class Operation { starting, stopping, removing, growing, replacing, healing, count };
[[nodiscard]] std::string to_string(Operation operation);

struct LeaderFailure {
  std::uint64_t seed = 1;
  ClusterOptions cluster;
  Operation operation = Operation::starting;
  std::vector<PlannedFault> faults;  // Timed from the start of the operation.
};

// Derives the whole run from the seed.
[[nodiscard]] LeaderFailure leader_failure_of(std::uint64_t seed);
[[nodiscard]] std::string to_string(const LeaderFailure& schedule);

struct LeaderFailureEnd {
  std::vector<std::string> failures;
  std::uint64_t events = 0;
  Duration healed_after{};  // The time from healing to convergence.
};
[[nodiscard]] LeaderFailureEnd run(const LeaderFailure& schedule);

}  // namespace cierzo::simulation
