// Decides which hosts take a snapshot, and finds out from their reports whether a snapshot has come
// or gone. Pure.
#pragma once
#include <set>
#include <string>
#include <vector>

#include "agent/leader/backup/assignment.hpp"

namespace cierzo {

// True if the instance's disk is partly rolled back, so that no VM starts on it.
[[nodiscard]] bool has_interrupted_rollback(const ClusterState& cluster, const StateIndex& index,
                                            const Instance& instance, const DiskRecord& record);

// Returns a part for the disk of each of these instances, followed by one for each of its replicas.
// `stopped` says that the resource is to have no VMs. An instance that has no disk of Cierzo's is
// left out with a warning.
[[nodiscard]] Assignment assign_snapshot(const ClusterState& cluster,
                                         const DesiredResource& desired,
                                         const std::set<InstanceName>& instances, bool stopped);

// Checks the parts of a job that takes a snapshot. It waits until the hosts report the snapshot on
// the current disks, and gives up if a VM was started whose disk was to be at rest. The warnings
// say what the snapshot does not survive.
[[nodiscard]] Assignment check_snapshot(const ClusterState& cluster, const DesiredResource& desired,
                                        const jobs::Job& job);

// Waits while a host is about to delete a copy of the snapshot. The warnings name all copies.
[[nodiscard]] Assignment check_deletion(const ClusterState& cluster, const DesiredResource& desired,
                                        const std::string& id);

}  // namespace cierzo
