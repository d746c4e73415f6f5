// One seed, one cluster that loses most of its voters and is recovered from one that is left (rule
// 22), under faults of the others before, during and after that.
//
// Whoever recovers it tells the truth and does as docs/safety.md says: he names the hosts that have
// no power, recovers on one voter only, and switches those that come back with their state on one
// at a time, while somebody leads. Judged like every cluster (simulator.hpp); in the end all hosts
// are one cluster, and everything is as declared.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

#include "tests/simulation/cluster/declared.hpp"
#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation {

struct LostVoter {
  enum class Back { never, without_state, with_state };
  HostId host;
  Back back = Back::never;
};

struct Recovery {
  std::uint64_t seed = 1;
  ClusterOptions cluster;
  Declared old;   // Runs from the beginning.
  Declared late;  // Declared `late_by` before the loss: the voter that is left may not know it.
  Duration late_by{};
  std::vector<LostVoter> lost;       // All at once: with the others alone nobody can lead.
  HostId keeper;                     // The voter that is left on which it is recovered.
  std::vector<PlannedFault> faults;  // Of the others, from the loss on.
};

// Everything in it follows from the seed.
[[nodiscard]] Recovery recovery_of(std::uint64_t seed);
[[nodiscard]] std::string to_string(const Recovery& recovery);

struct RecoveryEnd {
  std::vector<std::string> failures;
  std::uint64_t events = 0;
  Duration healed_after{};  // From when the others are well to everything as declared.
};
[[nodiscard]] RecoveryEnd run(const Recovery& recovery);

}  // namespace cierzo::simulation
