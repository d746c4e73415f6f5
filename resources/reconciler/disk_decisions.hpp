// Decides what `agentctl disk abandon` and `agentctl disk restore` change in the catalog. Pure.
#pragma once
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

struct DiskDecision {
  enum class Outcome { unknown_name, refused, unchanged, changed };
  Outcome outcome = Outcome::refused;
  std::string text;     // What will happen, or why nothing does.
  std::string next{};   // What to do after a refusal.
  DiskRecord record{};  // The record to store, when the outcome is `changed`.
};

// Gives up what the instance waits for: its local disk if that is unavailable, otherwise external
// storage that no usable host has, otherwise the local disk that it has. Refuses while the VM runs
// or may run.
[[nodiscard]] DiskDecision abandon_disk(const ClusterState& cluster, const InstanceName& instance);

// Asks the planner to put the retained disk with this id back in use.
[[nodiscard]] DiskDecision request_restore(const ClusterState& cluster,
                                           const InstanceName& instance, const std::string& id);

// The stateful instances that cannot start without this lost host.
[[nodiscard]] std::vector<std::string> instances_awaiting(const ClusterState& cluster, HostId lost);

}  // namespace cierzo
