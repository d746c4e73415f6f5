// A whole cluster on a bad day, from a seed: 1 to 9 voters, up to 1,000 hosts, hundreds of
// instances, every fault that fault.hpp knows, and somebody who changes meanwhile what is declared
// and which hosts the cluster has, and says of hosts that are down that they are.
//
// Judged after every event: S1 and S2 (tests/simulation/cluster/checker.hpp), S3, S4 and the disks
// (guarantees.hpp), the brake (mass_failure_checker.hpp). After the faults have healed: somebody
// leads (L1, L2), everything is as declared, the plan is empty, and nothing was started without a
// reason.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

#include "tests/simulation/cluster/declared.hpp"
#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation {

// What somebody asks for: one after another, each again until it is stored.
struct Change {
  // Of a resource: note, resize, stop, start, remove. Of the hosts that are down: confirm. Of a
  // host: vote, no_vote, drain, undrain, witness (where it has VMs: refused); add (a spare
  // machine); replace, scrap (its machine is gone for good). Of the cluster: timing.
  enum class What {
    note,
    resize,
    stop,
    start,
    remove,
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
  Declared resource;  // As it is to be from then on.
  HostId host;
  Duration before{};                              // The pause before it is asked.
  std::pair<std::string, std::string> setting{};  // Of timing.
};

struct RandomRun {
  std::uint64_t seed = 1;
  ClusterOptions cluster;
  std::vector<Declared> resources;   // From the beginning.
  std::vector<PlannedFault> faults;  // From when all of them run.
  std::vector<Change> changes;       // Likewise.
};

// Everything in it follows from the seed.
[[nodiscard]] RandomRun cluster_of(std::uint64_t seed);
[[nodiscard]] std::string to_string(const RandomRun& random_run);

struct ClusterEnd {
  std::vector<std::string> failures;
  std::uint64_t events = 0;
  std::uint64_t acknowledged = 0;  // Writes.
  // What came about, so that it is seen that the days are bad enough.
  std::uint64_t braked = 0, confirmed = 0, members_changed = 0, drained = 0;
  Duration healed_after{};  // From the healing to everything as declared and the plan empty.
};
[[nodiscard]] ClusterEnd run(const RandomRun& random_run);

}  // namespace cierzo::simulation
