// What the kinds of jobs that work on disks share when they choose their hosts. Pure.
#pragma once
#include <set>
#include <string>
#include <vector>

#include "agent/proto/jobs/records.hpp"
#include "resources/model/state_index.hpp"

namespace cierzo {

// The result of choosing hosts for a job: either its parts, or the reason why it cannot proceed.
// The functions that check a job's progress return it without parts.
struct Assignment {
  std::vector<backup::Part> parts{};  // Each part is the work of one task on one host.
  std::string wait_reason{};          // Why the job cannot go on; empty if it can.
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

// Returns the first few warnings, followed by a line that counts the rest. A lab may otherwise have
// a warning for each of its many VMs.
[[nodiscard]] std::vector<std::string> abridge_warnings(std::vector<std::string> warnings);
// Adds the result of abridge_warnings() to the job.
void add_job_warnings(jobs::Job& job, std::vector<std::string> warnings);

}  // namespace cierzo
