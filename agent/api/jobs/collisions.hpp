// Turns the answers of the table of conflicts into refusals and warnings. Pure.
// (agent/leader/jobs/conflicts.hpp)
#pragma once
#include <expected>
#include <span>
#include <string>
#include <vector>

#include "agent/api/call.hpp"
#include "agent/leader/jobs/conflicts.hpp"

namespace cierzo::api {

// The warnings that say what a request does to the open jobs, or else its refusal.
using JobMeeting = std::expected<std::vector<std::string>, ApiResponse>;

// `refusal` begins the message of a refusal, as in "cannot drill shop".
[[nodiscard]] JobMeeting meet_open_jobs(const std::vector<Collision>& collisions,
                                        const std::string& refusal);

// The same for a command with these intents.
[[nodiscard]] JobMeeting meet_open_jobs(const std::vector<Intent>& command,
                                        const JobRecords& records,
                                        const std::string& refusal = "nothing was changed");

// Returns the changes that keep the open restores and clones from starting the resource, which a
// user has stopped since.
[[nodiscard]] std::vector<election::CatalogChange> withdraw_starts(const std::string& resource,
                                                                   const JobRecords& records);

// Returns what it does to declare `after` in place of `before`. Both must outlive the result.
// `restarts` says that the change restarts VMs.
[[nodiscard]] std::vector<Intent> intents_of_change(const DesiredResource& before,
                                                    const DesiredResource& after,
                                                    const ClusterState& cluster, bool restarts);

}  // namespace cierzo::api
