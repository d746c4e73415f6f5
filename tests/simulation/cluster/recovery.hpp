// A random run in which a cluster loses most of its voters and is recovered from a survivor
// (rule 22: bootstrap and recovery), while faults hit the other hosts.
//
// The administrator follows the manual: names the hosts without power, recovers on one voter only,
// and boots returning hosts one at a time while there is a leader. The usual checkers apply. In the
// end, all hosts must be in one converged cluster.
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
  Declared late;  // Declared `late_by` before the loss, so the survivor may not know it.
  Duration late_by{};
  std::vector<LostVoter> lost;       // Lost at once, which loses the quorum.
  HostId survivor;                   // The voter on which the recovery runs.
  std::vector<PlannedFault> faults;  // Faults of the other hosts, timed from the loss.
};

// Adds a fault of the host that begins within `period`, and its repair. Guards are never killed,
// because a dead leader's late heartbeat could then keep the host from joining. See "Cluster
// recovery" in LEADERSHIP.md.
void add_passing_fault(Random& random, HostId host, Duration period,
                       std::vector<PlannedFault>& faults);

// Derives the whole run from the seed.
[[nodiscard]] Recovery recovery_of(std::uint64_t seed);
[[nodiscard]] std::string to_string(const Recovery& recovery);

struct RecoveryEnd {
  std::vector<std::string> failures;
  std::uint64_t events = 0;
  Duration healed_after{};  // The time from healing to convergence.
};
[[nodiscard]] RecoveryEnd run(const Recovery& recovery);

}  // namespace cierzo::simulation
