// The catalog's entries about jobs, and the output of a job. Pure.
//
//   job/ID          jobs::Job
//   snapshot/ID     jobs::Snapshot
//   scrub/INSTANCE  jobs::ScrubResult
//   selftest/NAME   jobs::SelftestMarker
#pragma once
#include <map>
#include <string>

#include "agent/proto/jobs/job.pb.h"

namespace cierzo {

using JobRecords = std::map<std::string, jobs::Job>;  // By ID.

[[nodiscard]] inline std::string job_key(const std::string& id) { return "job/" + id; }
[[nodiscard]] inline std::string snapshot_key(const std::string& id) { return "snapshot/" + id; }

[[nodiscard]] inline std::string scrub_key(const std::string& instance) {
  return "scrub/" + instance;
}
[[nodiscard]] inline std::string selftest_key(const std::string& resource) {
  return "selftest/" + resource;
}
[[nodiscard]] inline std::string task_id(const jobs::Job& job, int part) {
  // The hosts still know the tasks of a repeated backup's earlier attempt.
  const bool is_repeated = job.backup().repeats() > 0;
  return (is_repeated ? job.backup().id() : job.id()) + "." + std::to_string(part);
}

[[nodiscard]] inline bool has_ended(jobs::State state) {
  return state == jobs::SUCCEEDED || state == jobs::FAILED;
}

// True for a job of `agentctl start`, `stop`, `restart`, `reset` or `migrate` that has not ended.
[[nodiscard]] inline bool is_open_request(const jobs::Job& job) {
  return job.has_request() && !has_ended(job.state());
}

// True if the job has ended early because a user has canceled it. That is no fault.
[[nodiscard]] inline bool was_canceled(const jobs::Job& job) {
  return job.state() == jobs::FAILED && !job.canceled().empty();
}

// True if the job still needs that temporary resource.
[[nodiscard]] inline bool uses_temporary_resource(const jobs::Job& job, const std::string& name) {
  return (job.kind() == jobs::BUILD ? job.resource() : job.selftest().resource()) == name &&
         (job.state() == jobs::WAITING || job.state() == jobs::RUNNING);
}

// Returns "backup", "verify" and so on.
[[nodiscard]] std::string kind_name(jobs::Kind kind);

// An output keeps the last 1,000 lines, and the first KiB of each.
void append_line(jobs::Output& output, const std::string& line);
// `more` may repeat lines that `output` has.
void merge_output(jobs::Output& output, const jobs::Output& more);
// Returns the output without its first `count` lines.
[[nodiscard]] jobs::Output output_after(const jobs::Output& output, std::uint64_t count);

}  // namespace cierzo
