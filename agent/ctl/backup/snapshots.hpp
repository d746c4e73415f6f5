// The requests for snapshots that `agentctl snapshot` and `apply --snapshot` share. The functions
// throw Refusal.
#pragma once
#include <string>

#include "agent/ctl/wait.hpp"

namespace cierzo::ctl {

// "/v1/resources/shop/snapshots"
[[nodiscard]] std::string snapshots_path(const std::string& resource);

// Sends a request that creates a job, and follows that job to its success, unless --no-wait is
// given.
[[nodiscard]] api::SnapshotAnswer run_snapshot_job(Context& context, const WaitOptions& options,
                                                   const std::string& path,
                                                   const api::SnapshotRequest& request);

// Takes a snapshot of each stored resource that the plan changes.
void snapshot_before_changes(Context& context, const api::PlanView& plan);

}  // namespace cierzo::ctl
