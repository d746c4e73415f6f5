// The last step of a restore or a clone, which puts the disks that its tasks have made into use.
// The job only writes the disk records, and the planner switches the disks. Pure.
#pragma once
#include <string>
#include <vector>

#include "agent/leader/jobs/assignment.hpp"

namespace cierzo {

struct Switchover {
  std::vector<DiskRecord> records{};  // The disk records to store, which order the switch.
  std::string wait_reason{};
};

// Returns the disk records that make the planner switch the job's instances to the fetched disks,
// or else a reason to wait.
[[nodiscard]] Switchover plan_switchover(const ClusterState& cluster, const jobs::Job& job);

// Returns the disk records that withdraw the order for the instances that have not been switched.
[[nodiscard]] std::vector<DiskRecord> withdraw_switchover(const ClusterState& cluster,
                                                          const jobs::Job& job);

// True if the job has several instances, and one of them may have been switched.
[[nodiscard]] bool may_have_mixed_data(const ClusterState& cluster, const jobs::Job& job);

// Checks the progress of the switchover. The wait reason is empty once it is complete, and is
// `permanent` if it has failed. A canceled job does not wait for a host that is not responding.
[[nodiscard]] Assignment check_switchover(const ClusterState& cluster, const jobs::Job& job,
                                          bool is_canceled = false);

}  // namespace cierzo
