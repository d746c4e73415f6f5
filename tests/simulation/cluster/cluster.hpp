// A random run of a whole cluster: 1 to 9 voters, up to 1,000 hosts, hundreds of instances, all
// faults of fault.hpp, and an administrator who changes resources and members and confirms lost
// hosts.
//
// After every event it checks the guarantees of docs/safety.md (checker.hpp, guarantees.hpp),
// mass-failure protection (mass_failure_checker.hpp), and the data on disks and replicas
// (data_checker.hpp, replica_checker.hpp). After the faults have healed, there must be a
// leader, the cluster must converge, and no VM may have been started needlessly.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

#include "tests/simulation/cluster/declared.hpp"
#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation {

// An administrator's request. Requests are made in order, and each is retried until it is stored.
struct Change {
  // note, resize, stop, start, remove, restore and drill apply to `resource`. confirm applies to
  // all hosts that are down, and timing to the cluster. The others apply to `host`; replace and
  // scrap destroy its machine.
  enum class What {
    note,
    resize,
    stop,
    start,
    remove,
    restore,
    drill,
    confirm,
    vote,
    no_vote,
    add,
    replace,
    scrap,
    drain,
    undrain,
    witness,
    timing
  };
  What what = What::note;
  Declared resource;  // The new declaration.
  HostId host;
  Duration before{};                              // The delay before the request.
  std::pair<std::string, std::string> setting{};  // For `timing`.
};

struct RandomRun {
  std::uint64_t seed = 1;
  ClusterOptions cluster;
  std::vector<Declared> resources;   // The initial resources.
  std::vector<PlannedFault> faults;  // Timed from when all resources run.
  std::vector<Change> changes;
  unsigned zones = 0;  // They are named just before the faults, which so hit moving replicas.
};

// Derives the whole run from the seed.
[[nodiscard]] RandomRun cluster_of(std::uint64_t seed);
[[nodiscard]] std::string to_string(const RandomRun& random_run);

struct ClusterEnd {
  std::vector<std::string> failures;
  std::uint64_t events = 0;
  std::uint64_t acknowledged = 0;  // Writes.
  // Statistics that show whether the faults are severe enough.
  std::uint64_t mass_failures = 0, confirmed = 0, members_changed = 0, drained = 0, promotions = 0;
  Duration healed_after{};  // The time from healing to convergence.
};
[[nodiscard]] ClusterEnd run(const RandomRun& random_run);

}  // namespace cierzo::simulation
