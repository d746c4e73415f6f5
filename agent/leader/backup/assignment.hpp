// Decides which hosts perform a backup job, and whether it can begin now. Pure.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "agent/cluster/backup_records.hpp"
#include "resources/model/state_index.hpp"

namespace cierzo {

// The result of choosing hosts for a job: either its parts, or the reason why it cannot proceed.
// Snapshots, clones and rehearsals use it too, and the check_*() functions return it without parts.
struct Assignment {
  std::vector<backup::Part> parts{};  // Each part is the work of one task on one host.
  std::string wait_reason{};          // Why the job cannot begin; empty if it can.
  bool permanent = false;             // Waiting will not help, so the job fails with `wait_reason`.
  std::vector<std::string> warnings{};
};

// Returns an error if the resource is in `unreadable`, which means that it is quarantined or cannot
// be decoded. Otherwise returns an empty string.
[[nodiscard]] std::string why_unusable(const std::set<ResourceName>& unreadable,
                                       const std::string& name);

// Returns the resource of this name, or null if it is not declared, is being deleted, is
// quarantined or is unreadable.
[[nodiscard]] const DesiredResource* find_declared(const ClusterState& cluster,
                                                   const std::string& name);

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

// True if two jobs of the BackupCoordinator must not run at the same time. For other kinds of jobs,
// see excludes_each_other().
[[nodiscard]] bool jobs_conflict(const jobs::Job& job, const jobs::Job& other);

// The step of a restore that puts the fetched disks into use.
struct Switchover {
  std::vector<DiskRecord> records{};  // The disk records to store, which order the switch.
  std::string wait_reason{};
};
// Returns the disk records that make the planner switch the job's instances to the fetched disks,
// or else a reason to wait.
[[nodiscard]] Switchover plan_switchover(const ClusterState& cluster, const jobs::Job& job);
// Checks the progress of the switchover. The wait reason is empty once it is complete, and is
// `permanent` if it has failed.
[[nodiscard]] Assignment check_switchover(const ClusterState& cluster, const jobs::Job& job);

}  // namespace cierzo
