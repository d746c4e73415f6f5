// Decides what a deletion retains, which retained disks belong to it, and which of them an
// undelete gives back. Pure. (docs/design/DELETION.md)
#pragma once
#include <map>
#include <string>
#include <vector>

#include "resources/model/state_index.hpp"

namespace cierzo {

// True when the instance is stateful, and the deletion of the resource retains its disks.
[[nodiscard]] bool survives_deletion(const Resource& resource, const Instance& instance);
// True when that is so for any instance.
[[nodiscard]] bool has_data_to_undelete(const DesiredResource& desired);
// Returns whether the deletion of the resource retains or erases the instance's disks.
[[nodiscard]] Disposal disposal_at_deletion(const Resource& resource, const Instance& instance);

// Returns the name of each VM that the resource has or has had, with the incarnation at which that
// VM was first declared (Slot::since).
[[nodiscard]] std::map<InstanceName, Incarnation> list_all_vms(const Resource& resource);

// True when the catalog shows that this cluster once declared the instance, so that its disk is not
// foreign. `resource` is the resource that its VM or replica names, and may be empty.
[[nodiscard]] bool was_declared(const ClusterState& cluster, const InstanceName& instance,
                                const ResourceName& resource);

// Returns the deletions of resources with this name, the oldest first.
[[nodiscard]] std::vector<const Deletion*> find_deletions(const ClusterState& cluster,
                                                          const ResourceName& name);
// Returns "agentctl undelete NAME --id ID".
[[nodiscard]] std::string undelete_command(const Deletion& deletion);

// A retained disk, and a host that lists it. Both point into the cluster state.
struct HostedDisk {
  const HostView* host = nullptr;
  const RetainedDisk* disk = nullptr;
};

// Returns the retained disks of a declared resource, or of a deleted one. A disk that names no VM,
// such as a former replica, is left out if another resource has used the same instance name.
[[nodiscard]] std::vector<HostedDisk> find_retained_disks(const ClusterState& cluster,
                                                          const Resource& declared);
[[nodiscard]] std::vector<HostedDisk> find_retained_disks(const ClusterState& cluster,
                                                          const Deletion& deletion);

// True while a VM, a replica or a disk of the deleted resource may exist, even a retained disk. A
// host that does not answer may have one.
[[nodiscard]] bool may_have_remains(const ClusterState& cluster, const Deletion& deletion);

struct UndeletePlan {
  // The records to store with the resource. An instance whose disk is missing waits for that disk.
  std::vector<DiskRecord> records{};
  std::vector<std::string> effects{};  // One sentence for each disk that returns.
  std::vector<std::string> missing{};  // One sentence for each disk that does not return.
  // Why the undelete must wait, such as for a VM's shutdown; usually empty.
  std::string wait_reason{};
};

// Decides which retained disk each stateful instance gets back. `declared` is the deleted resource
// as the leader has admitted it again.
[[nodiscard]] UndeletePlan plan_undelete(const ClusterState& cluster, const Deletion& deletion,
                                         const DesiredResource& declared);

}  // namespace cierzo
