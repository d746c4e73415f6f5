// A random run in which several administrators work on one resource at once. Each round draws two
// or three commands (commands.hpp), and may change the leader between them. Some runs recover the
// cluster from a voter that has missed the end of a round.
//
// The WriteModel checks the data and the addresses. Every command must get an answer, every open
// job must say what it waits for and end when it is canceled, and finally all VMs must run.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation {

struct CollisionRun {
  std::uint64_t seed = 1;
  ClusterOptions cluster;
  unsigned rounds = 0;
  unsigned recovery_round = 0;  // From 1. There is no recovery if it is above `rounds`.
  std::uint32_t format_level = 0;
};

// Derives the outline from the seed. The commands depend on what the administrators see.
[[nodiscard]] CollisionRun collision_run_of(std::uint64_t seed);
[[nodiscard]] std::string to_string(const CollisionRun& run);

struct CollisionEnd {
  std::vector<std::string> failures;
  std::uint64_t events = 0, writes = 0;
  std::uint64_t accepted = 0, refused = 0;  // The requests of the rounds.
  std::uint64_t collisions = 0;             // Those of them that were sent while a job was open.
  Duration healed_after{};
};
[[nodiscard]] CollisionEnd run(const CollisionRun& schedule);

}  // namespace cierzo::simulation
