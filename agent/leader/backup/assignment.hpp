// Decides which hosts perform a backup job, and whether it can begin now. Pure.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "agent/cluster/backup_records.hpp"
#include "agent/leader/jobs/assignment.hpp"
#include "resources/model/state_index.hpp"

namespace cierzo {

// How long a job waits for a VM or a host. Waiting for other jobs has no limit.
inline constexpr Duration job_begin_limit = std::chrono::minutes(10);

// Returns the hosts that can run a task. Those that are drained or in maintenance come last.
[[nodiscard]] std::vector<HostId> backup_hosts(const ClusterState& cluster);

// Returns one part, on the host from which the instance's current disks can be read. While a
// replica is being synchronized, it returns a reason to wait instead. Only a backup can run beside
// a long sync. It passes `backup_waited`, the time for which its job has waited.
[[nodiscard]] Assignment locate_disks(const ClusterState& cluster, const StateIndex& index,
                                      const DesiredResource& desired, const Instance& instance,
                                      std::optional<Duration> backup_waited = {});

// Splits the job into parts and chooses their hosts. A restore already has its parts, so only their
// hosts and images are filled in. `waited` is the time since the first reason to wait. With
// `may_omit_vms`, a backup goes ahead without the VMs that it has waited for in vain.
[[nodiscard]] Assignment assign_job(const ClusterState& cluster, const jobs::Job& job,
                                    Duration waited = {}, bool may_omit_vms = false);

// Returns what a backup with the job's parts lacks, as StoredBackup::missing.
[[nodiscard]] std::vector<std::string> find_missing(const DesiredResource& desired,
                                                    const jobs::Job& job);

// True if a VM that the last backup lacks can be backed up now.
[[nodiscard]] bool is_missing_vm_back(const ClusterState& cluster, const DesiredResource& desired,
                                      const backup::History& history);

// Returns the free memory of the host, which the test VMs of a verification may use.
[[nodiscard]] std::uint64_t spare_memory_kib(const ClusterState& cluster, HostId host);

// False if the policy covers a shared or an RBD disk, which is backed up only while its VM runs.
[[nodiscard]] bool can_be_backed_up_while_stopped(const DesiredResource& desired);

// True if every instance that the backup policy covers has a VM, and the start scripts of its roles
// have succeeded. The first scheduled backup waits for that, but only until one of those VMs has
// run for `job_begin_limit`.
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

// The loss of a replica, the begin of the next sync and its end can each cancel one backup.
inline constexpr std::uint32_t backup_repeats_max = 6;

// True if the job is a backup that begins again when one of its hosts is lost, so that the VMs of
// its other hosts are still backed up.
[[nodiscard]] bool outlives_host_loss(const ClusterState& cluster, const jobs::Job& job);

}  // namespace cierzo
