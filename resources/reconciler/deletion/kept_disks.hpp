// Finds the retained disks that have the last copy of something that a user has made. They do not
// expire until a user gives that up. Pure. (docs/design/STORAGE.md, "Retention")
#pragma once
#include <map>
#include <set>
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// It points into the cluster state, and at least one of its three reasons applies.
struct KeptDisk {
  const HostView* host = nullptr;
  const RetainedDisk* disk = nullptr;
  const Instance* instance = nullptr;
  // The names of the snapshots that no current copy has. An ID stands in for an unknown name.
  std::set<std::string> snapshots{};
  bool has_lost_writes = false;   // The instance has continued without this disk's latest writes.
  bool is_replaced_root = false;  // A standby has taken the place of this root disk.
};

// Returns the kept disks by their IDs.
[[nodiscard]] std::map<std::string, KeptDisk> find_kept_disks(const ClusterState& cluster);

// Returns the IDs of the host's retained disks that are not kept, sorted.
[[nodiscard]] std::vector<std::string> list_expendable_disks(const ClusterState& cluster,
                                                             HostId host);

// Returns what only this disk has, such as "the last copy of snapshot nightly".
[[nodiscard]] std::string describe_kept_disk(const KeptDisk& kept);

}  // namespace cierzo
