// Decides whether a resource can be rolled back to a snapshot, from which copies, and how far a
// rollback has come. Pure. (docs/design/SNAPSHOTS.md)
#pragma once
#include <set>
#include <string>
#include <vector>

#include "resources/reconciler/snapshots/copies.hpp"

namespace cierzo {

struct RollbackPlan {
  std::set<InstanceName> instances{};  // The others keep their disks, and have a warning.
  // These put a replica or a retained disk into use, because the instance's own disk lacks the
  // snapshot. They may be stored only while none of `instances` has a VM.
  std::vector<DiskRecord> records{};
  std::vector<std::string> warnings{};
  std::string wait_reason{};  // The records are not complete yet. That ends during the rollback.
  std::string problem{};      // Why it is not possible; empty if it is.
  std::string hint{};         // What to do about that; may be empty.
  bool needs_earlier_manifest = false;  // The problem is a change of the image or the volumes.
};

// `covered` are the instances that the snapshot was taken of. A stateful one that cannot be rolled
// back is a problem, and a stateless one keeps its disk. With `only`, no other instance is looked
// at.
[[nodiscard]] RollbackPlan plan_rollback(const ClusterState& cluster, const StateIndex& index,
                                         const DesiredResource& desired, const std::string& id,
                                         const std::set<InstanceName>& covered,
                                         const InstanceName& only, bool accepts_damage);

struct RollbackProgress {
  enum class State { due, waiting, finished, failed };
  State state = State::waiting;
  std::string text{};  // What it does or waits for, or why it has failed.
  HostId host{};       // The host that is to roll the disk back, if that is `due`.
};

// Precondition: the instance is one of Rollback::instances.
[[nodiscard]] RollbackProgress check_rollback(const ClusterState& cluster, const StateIndex& index,
                                              const DesiredResource& desired,
                                              const Instance& instance, const DiskRecord& record,
                                              const Rollback& rollback);

}  // namespace cierzo
