// The jobs of `agentctl start`, `stop`, `restart`, `reset` and `migrate` for one instance. Such a
// job passes a request to the planner, which does the work. The job only tracks the progress and
// reports the result. (docs/design/INSTANCES.md, "Requests")
#pragma once
#include <map>

#include "agent/proto/jobs/records.hpp"
#include "resources/model/cluster_state.hpp"

namespace cierzo {

// Returns the newest open job for the instance, or null. It supersedes all earlier ones.
[[nodiscard]] const jobs::Job* find_open_request(const JobRecords& records,
                                                 const std::string& instance);

// Returns what the job asks of the planner now.
[[nodiscard]] InstanceRequest request_of(const jobs::Job& job);

// Returns the request of each instance's newest open job, for JobDemands::requests.
[[nodiscard]] std::map<InstanceName, InstanceRequest> open_requests(const JobRecords& records);

}  // namespace cierzo
