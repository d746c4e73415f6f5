// A random run in which an administrator changes stateful VMs while hosts fail: other images,
// larger and additional volumes, scaling, deletion, backups, restores, drills and the seats of a
// lab. The disks are local or in a Ceph pool in memory. The disk rules and the RBD driver are those
// of production. A backup is a copy of a volume that the storage driver adopts; restic is not
// involved.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation {

struct StorageRun {
  std::uint64_t seed = 1;
  ClusterOptions cluster;
  cierzo::Disk disk = cierzo::Disk::rbd;  // Or `local`.
  unsigned operations = 0;
};

// Derives the whole run from the seed.
[[nodiscard]] StorageRun storage_run_of(std::uint64_t seed);
[[nodiscard]] std::string to_string(const StorageRun& schedule);

struct StorageRunEnd {
  std::vector<std::string> failures;
  std::uint64_t events = 0;
  Duration healed_after{};  // The longest time from healing to convergence.
};
[[nodiscard]] StorageRunEnd run(const StorageRun& schedule);

}  // namespace cierzo::simulation
