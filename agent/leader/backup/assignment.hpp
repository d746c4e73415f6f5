// Decides which hosts perform a backup job, and whether it can begin now. Pure.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "agent/cluster/backup_records.hpp"
#include "agent/leader/jobs/assignment.hpp"
#include "resources/model/state_index.hpp"

namespace cierzo {

// Returns the hosts that can run a task. Those that are drained or in maintenance come last.
[[nodiscard]] std::vector<HostId> backup_hosts(const ClusterState& cluster);

// Returns one part, on the host from which the instance's current disks can be read. While a
// replica is being synchronized, it returns a reason to wait instead. Only a backup can run beside
// a long sync. It passes `backup_waited`, the time for which its job has waited.
[[nodiscard]] Assignment locate_disks(const ClusterState& cluster, const StateIndex& index,
                                      const DesiredResource& desired, const Instance& instance,
                                      std::optional<Duration> backup_waited = {});

// Splits the job into parts and chooses their hosts. A restore already has its parts, so only their
// hosts and images are filled in. `waited` is the time since the first reason to wait.
[[nodiscard]] Assignment assign_job(const ClusterState& cluster, const jobs::Job& job,
                                    Duration waited = {});

// Returns the free memory of the host, which the test VMs of a verification may use.
[[nodiscard]] std::uint64_t spare_memory_kib(const ClusterState& cluster, HostId host);

// True if every instance that the backup policy covers has a VM, and the start scripts of its roles
// have succeeded. The first scheduled backup waits for that.
[[nodiscard]] bool is_provisioned(const ClusterState& cluster, const DesiredResource& desired);

// True if changing the resource from `before` to `after` replaces a backed-up disk or volume by an
// empty one. A new root disk does not count if the data is on volumes. `new_disks` means that the
// request has allowed new disks.
[[nodiscard]] bool replaces_backed_up_disks(const ClusterState& cluster,
                                            const DesiredResource& before,
                                            const DesiredResource& after, bool new_disks);

// Counts the backed-up VMs whose disks a rolling update has yet to change.
[[nodiscard]] int count_outdated_disks(const ClusterState& cluster, const DesiredResource& desired);

// True when the action gives a backed-up instance an empty disk, as a stateless one gets in a
// failover.
[[nodiscard]] bool empties_backed_up_disk(const ClusterState& cluster, const Action& action);

}  // namespace cierzo
