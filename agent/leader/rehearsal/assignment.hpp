// Decides what a rehearsal copies, and where its test VMs run. Pure. (docs/design/REHEARSALS.md)
#pragma once
#include "agent/leader/backup/assignment.hpp"

namespace cierzo {

// Returns what the sandbox cannot copy or isolate, or an empty string.
[[nodiscard]] std::string find_rehearsal_obstacle(const DesiredResource& changed);

// Returns the details of a job that waits to begin.
[[nodiscard]] jobs::Rehearsal make_rehearsal(const ClusterState& cluster,
                                             const DesiredResource& changed);

// True while a new leader does not know the capacity of all online hosts.
[[nodiscard]] bool awaits_first_reports(const ClusterState& cluster);

// The following simulate the loss of each host, and must not run on the main loop.

// Returns CapacityShortage::unprotected. It covers one loss by default, even with two hosts.
[[nodiscard]] int count_unprotected(ClusterState cluster);

// Returns why the host cannot spare the capacity for test VMs that have yet to boot, as a phrase
// that follows its name. `unprotected` is the result of count_unprotected().
[[nodiscard]] std::string spare_capacity_problem(const ClusterState& cluster, HostId host,
                                                 const jobs::Rehearsal& rehearsal, int unprotected);

// Returns the parts of the job, and sets `unprotected` and `common_cpus` of `rehearsal`.
[[nodiscard]] Assignment assign_rehearsal(const ClusterState& cluster, jobs::Rehearsal& rehearsal);

}  // namespace cierzo
