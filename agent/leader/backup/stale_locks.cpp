#include "agent/leader/backup/stale_locks.hpp"

#include <algorithm>
#include <utility>

#include "agent/leader/jobs/conflicts.hpp"
#include "agent/leader/jobs/coordinator.hpp"
#include "election/catalog/format_level.hpp"
#include "resources/common/lookup.hpp"

namespace cierzo {
namespace {

// A host below this format level ignores Task.keeps_live_locks, and would remove all locks.
constexpr std::uint32_t stale_locks_level = 2;
constexpr std::int64_t lock_expiry_seconds = 1800;

}  // namespace

void StaleLocks::remove(JobRound& round, const BackupRecords& records) {
  if (election::format_level(round.catalog) < stale_locks_level) return;
  std::set<std::string> finished;
  for (const auto& [id, job] : round.coordinator.records()) {
    const backup::Repository* repository =
        find_value(records.repositories, job.backup().repository());
    const bool was_repeated = job.backup().repeats() > 0 && job.ended_at() != 0;
    if ((job.state() != jobs::FAILED && !was_repeated) || !job_does(job, Use::uses_repository) ||
        repository == nullptr || round.deps.wall_seconds() - job.ended_at() > lock_expiry_seconds)
      continue;
    for (const HostView& host : round.cluster().hosts) {
      // A repeated job no longer has the parts of its earlier attempts.
      if (!was_repeated && !std::ranges::contains(job.parts(), host.id.value, &backup::Part::host))
        continue;
      jobs::Task task;
      task.set_id("unlock-" + id + "-" + std::to_string(host.id.value));
      if (!finished_.contains(task.id())) {
        if (host.state != HostState::online) continue;
        task.set_kind(jobs::UNLOCK);
        task.set_keeps_live_locks(true);
        *task.mutable_repository() = *repository;
        // A failure is not repeated, because the lock expires by itself.
        if (round.coordinator.run_query_task(host.id, task) == nullptr) continue;
      }
      finished.insert(task.id());
    }
  }
  finished_ = std::move(finished);
}

}  // namespace cierzo
