#include "agent/leader/backup/coordinator.hpp"

#include <algorithm>
#include <cstdlib>
#include <iterator>

#include "agent/leader/backup/assignment.hpp"
#include "agent/leader/jobs/claims.hpp"
#include "agent/leader/jobs/conflicts.hpp"
#include "agent/leader/jobs/switchover.hpp"
#include "agent/leader/local_time.hpp"
#include "agent/leader/selftest/jobs.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"
#include "election/catalog/format_level.hpp"
#include "monitor/inventory/cluster_clock.hpp"
#include "resources/backup/cancellation.hpp"
#include "resources/backup/inventory.hpp"
#include "resources/backup/policy.hpp"
#include "resources/common/text.hpp"
#include "resources/reconciler/steps/storage/lost_disk.hpp"
#include "resources/storage/same_storage.hpp"

namespace cierzo {
namespace {

// No schedule tries a user's backup again, so its repetition outwaits a long sync or migration.
constexpr Duration repeat_begin_limit = std::chrono::hours(24);
constexpr Duration switchover_begin_limit = std::chrono::minutes(1);
// Seconds. A verification is expensive, and usually fails again.
constexpr std::int64_t backup_first_retry = 30, verify_first_retry = 900;
// Seconds. A new leader does not see a jump of the clock from before its term, so a scheduled
// backup that is two intervals late counts as one. These are the bounds of that delay. An hour is
// the shortest period of `keep`.
constexpr std::int64_t backup_delay_min = 3600, backup_delay_max = 30 * 86400;
constexpr std::ptrdiff_t running_backups_max = 4;  // Extractions have the same limit.
// Each task runs restic, which takes up to 200 MiB that no host has reserved.
constexpr std::size_t running_seats_max = 4;
constexpr std::uint64_t job_notes_max = 40;  // Lines of output in the catalog. A lab may have more.

// Returns an empty string for a part that is not a VM of a lab.
std::string seat_of_part(const Desired& desired, const jobs::Job& job, int part) {
  const DesiredResource* lab = desired.find({job.resource()});
  const Instance* instance = lab ? find_instance(*lab, job.parts(part).instance()) : nullptr;
  return instance ? instance->seat : "";
}

// "backup 3fa9c1d2 of shop", "verification of backup 3fa9c1d2 of shop"
std::string describe_job(const jobs::Job& job) {
  const std::string& id = job.backup().id();
  const std::string which = id.empty() ? "" : "backup " + id + " of ";
  switch (job.kind()) {
    case jobs::BACKUP:
      return which + subject_of(job);
    case jobs::VERIFY:
      return "verification of " + which + subject_of(job);
    case jobs::RESTORE:
      return "restore of " + subject_of(job) + " from backup " + id;
    case jobs::EXTRACT:
      return (job.backup().extraction().browse() ? "browsing of " : "extraction from ") + which +
             job.resource();
    default:
      return "pruning of the backups of " + job.resource();
  }
}

std::string describe_success(const jobs::Job& job, const jobs::Status& result) {
  switch (job.kind()) {
    case jobs::BACKUP:
      return describe_job(job) + " is complete in " + job.backup().repository() + "; it read " +
             format_bytes(job.backup().read_bytes()) + " and added " +
             format_bytes(job.backup().added_bytes());
    case jobs::EXTRACT:
      return result.message();
    case jobs::VERIFY:
      return describe_job(job) + " passed";
    case jobs::RESTORE:
      return describe_job(job) + " is complete";
    default:
      if (!job.backup().id().empty() && !result.backups().empty())
        return "removed backup " + job.backup().id() + " of " + job.resource() + " from " +
               job.backup().repository();
      return "removed " + counted(result.backups_size(), "expired backup") + " of " +
             job.resource() + " from " + job.backup().repository();
  }
}

bool has_incomplete_backups_level(const JobRound& round) {
  return election::format_level(round.catalog) >= incomplete_backups_level;
}

std::string describe_incomplete(const jobs::Job& job, const std::vector<std::string>& missing) {
  const auto is_disk = [](const std::string& entry) { return entry.starts_with(missing_disk); };
  return describe_job(job) + " is incomplete: " + describe_missing(missing) + ". The rest is in " +
         job.backup().repository() +
         (std::ranges::any_of(missing, is_disk)
              ? ". Move the data of a template's disk to `volumes`, or name it in `backup.exclude`"
              : "");
}

// Begins a lineage if the backup needs one, and returns true in that case. A lineage that begins
// before a rolling update has replaced the disks lasts only until the next VM is updated. Its name
// ends with the number of outdated VMs, as in "3fa9c1d2-2".
bool renew_lineage(const ClusterState& cluster, const jobs::Job& job, backup::History& history) {
  const std::string& lineage = history.lineage();
  if (!lineage.empty() && !lineage.contains('-')) return false;
  const int outdated = count_outdated_disks(cluster, *find_declared(cluster, job.resource()));
  const std::string suffix = "-" + std::to_string(outdated);
  if (lineage.ends_with(suffix)) return false;
  history.set_lineage(job.id() + (outdated > 0 ? suffix : ""));
  history.clear_saved();
  return true;
}

// A job in another repository says nothing about the schedule. True if there is no policy.
bool uses_policy_repository(const DesiredResource& desired, const jobs::Job& job) {
  const auto& policy = desired.resource->backup;
  return !policy || policy->repository == job.backup().repository();
}

void note_saved_instances(const jobs::Job& job, const jobs::Status& result,
                          backup::History& history) {
  if (job.only_instance().empty() && !lacks_vm(result.missing())) history.clear_saved();
  for (const backup::Part& part : job.parts()) {
    if (part.instance().empty()) continue;
    auto* saved =
        find_by(*history.mutable_saved(), &backup::History::Saved::instance, part.instance());
    if (saved == nullptr) saved = history.add_saved();
    saved->set_instance(part.instance());
    saved->set_at(job.started_at());
  }
}

// The failure of a manual job does not change the schedule.
void note_result(const jobs::Job& job, const jobs::Status& result, std::int64_t now,
                 const std::string& cluster_id, backup::History& history) {
  const bool ok = job.state() == jobs::SUCCEEDED, scheduled = job.user().empty();
  const std::string error = ok ? "" : job.message();
  const backup::Listed none, &listed = result.backups().empty() ? none : result.backups(0);
  const bool is_bad = job.kind() == jobs::VERIFY && listed.verification_failed();
  if (is_bad) history.set_distrusted(true);
  const bool is_stored = job.kind() == jobs::BACKUP && (ok || !result.missing().empty());
  if (is_stored) note_saved_instances(job, result, history);
  // The status is about the whole resource. One instance shows only that a backup is bad.
  const bool is_partial = job.kind() == jobs::VERIFY && !listed.only_instance().empty();
  if (is_partial || (!job.only_instance().empty() && !is_bad)) return;
  if (job.kind() == jobs::BACKUP) {
    history.set_backup_error(error);
    // Another attempt would lack the same disks and images.
    const bool is_done = is_stored && !lacks_vm(result.missing());
    if (is_done || scheduled)
      history.set_backup_failures(is_done ? 0 : history.backup_failures() + 1);
    if (!is_done) history.set_backup_failed_at(now);
    if (!is_stored) return;
    *history.mutable_missing() = result.missing();
    history.set_last_id(job.backup().id());
    history.set_last_at(job.started_at());
    history.set_latest_time(std::max(history.latest_time(), job.started_at()));
    history.set_repository(job.backup().repository());
    history.set_unfrozen(job.backup().unfrozen());
    if (!job.backup().full_reason().empty()) history.clear_distrusted();
    if (scheduled) history.set_prune_due(true);
  } else if (job.kind() == jobs::VERIFY) {
    // The result of an older backup says nothing about the current ones. A failure of the one that
    // the status shows as verified still counts.
    const bool is_old =
        !scheduled && !job.backup().id().empty() && job.backup().id() != history.last_id();
    const bool refutes =
        !ok && !job.backup().id().empty() && job.backup().id() == history.verified_id();
    if (!is_old || refutes) history.set_verify_error(error);
    if (refutes && is_bad) {
      history.clear_verified_at();
      history.clear_verified_id();
      history.clear_verified_sequence();
    }
    if (ok || scheduled) history.set_verify_failures(ok ? 0 : history.verify_failures() + 1);
    if (!ok) return history.set_verify_failed_at(now);
    // The test VM of a VM that the backup lacks has had empty disks.
    if (result.backups().empty() || lacks_vm(listed.missing())) return;
    // Another cluster's sequence is not comparable, so its backup counts as older than any own.
    const std::int64_t sequence =
        result.backups(0).cluster() == cluster_id ? result.backups(0).sequence() : 0;
    if (sequence < history.verified_sequence()) return;
    history.set_verified_sequence(sequence);
    history.set_verified_at(result.backups(0).time());
    history.set_verified_id(job.backup().id());
  } else if (job.kind() == jobs::PRUNE) {
    history.set_prune_error(error);
    if (ok) history.set_latest_time(result.latest_time());
  }
}

// Keeps the schedule and the ages as they were before the clock jumped by `seconds`.
void note_clock_jump(std::int64_t seconds, backup::History& history) {
  const auto moved = [&](std::int64_t time) { return time == 0 ? 0 : time + seconds; };
  history.set_last_at(moved(history.last_at()));
  for (auto& saved : *history.mutable_saved()) saved.set_at(moved(saved.at()));
  history.set_verified_at(moved(history.verified_at()));
  history.set_backup_scheduled_at(moved(history.backup_scheduled_at()));
  history.set_verify_scheduled_at(moved(history.verify_scheduled_at()));
  history.set_backup_failed_at(moved(history.backup_failed_at()));
  history.set_verify_failed_at(moved(history.verify_failed_at()));
  history.set_times_since(moved(history.times_since()));
  history.set_clock_epoch(history.clock_epoch() + 1);
}

// Returns what the history of a resource says about a stop or a start by a restore.
std::string describe_cause(const jobs::Job& job) {
  return "for the restore from backup " + job.backup().id();
}

bool has_open_job(const JobRound& round, const std::string& resource, jobs::Kind kind) {
  return std::ranges::any_of(round.jobs, [&](const auto& entry) {
    const jobs::Job& job = entry.second;
    return !has_ended(job.state()) && job.resource() == resource && job.kind() == kind;
  });
}

}  // namespace

void BackupCoordinator::announce_end(const jobs::Job& job) const {
  // A mistyped path of an extraction is no reason for an alarm, and a self-test has its own report.
  // Neither is a job that a user has ended, by canceling it or by deleting its resource.
  const bool lost_resource =
      job_does(job, Use::needs_resource) && !find_claimed({}, job.resource(), deps_.desired);
  if (job.kind() == jobs::EXTRACT || jobs_.selftests().has_marker(job.resource()) ||
      was_canceled(job) || lost_resource)
    return deps_.events.add("job", job.resource(), job.message());
  const bool failed = job.state() == jobs::FAILED;
  deps_.events.add(failed ? "backup-failed" : "backup", job.resource(), job.message());
  for (const std::string& warning : job.warnings())
    deps_.events.add("backup", job.resource(), warning);
  if (failed) deps_.observer.backup_failed(job.resource(), job.message());
}

void BackupCoordinator::describe(const jobs::Job& job, api::JobRow& row) const {
  row.set_repository(job.backup().repository());
  row.set_backup(job.backup().id());
  row.set_added_bytes(api::to_number(job.backup().added_bytes()));
  row.set_read_bytes(api::to_number(job.backup().read_bytes()));
}

void BackupCoordinator::catalog_changed(const election::Catalog& catalog) {
  records_ = read_backup_records(catalog);
  std::vector<std::string> former = election::former_clusters(catalog);
  std::erase(former, election::unknown_cluster);
  original_id_ = former.empty() ? "" : former.front();
  for (const auto& [instance, record] : deps_.desired.disk_records()) {
    if (record.abandoned && records_.histories.contains(record.resource.value))
      lineages_to_end_.insert(record.resource.value);
  }
  for (const auto& [name, history] : records_.histories) {
    const DesiredResource* desired = deps_.desired.find({name});
    if (desired && desired->resource->ensure == Ensure::absent) lineages_to_end_.insert(name);
  }
}

// Test VMs give their memory back when a VM needs it.
void BackupCoordinator::after_plan(const ClusterState& cluster, const Plan& plan) {
  for (const Action& action : plan.actions) {
    if (!records_.repositories.empty() && empties_backed_up_disk(cluster, action))
      lineages_to_end_.insert(std::get<StartVm>(action.work).instance.resource.value);
  }
  std::set<InstanceName> without_capacity;
  for (const Blocked& blocked : plan.blocked) {
    if (blocked.reason.code == ReasonCode::insufficient_capacity)
      without_capacity.insert(blocked.instance);
  }
  const bool has_more = !std::ranges::includes(without_capacity_, without_capacity);
  without_capacity_ = std::move(without_capacity);
  for (const auto& [id, job] : jobs_.records()) {
    if (has_more && job.state() == jobs::RUNNING && job_does(job, Use::boots_test_vms))
      jobs_.cancel(job, "it was canceled because a VM needs the memory");
  }
}

jobs::Task BackupCoordinator::make_task_for_part(JobRound& round, const jobs::Job& job,
                                                 int part) const {
  jobs::Task task;
  task.set_id(task_id(job, part));
  task.set_kind(job.kind());
  *task.mutable_repository() = value_or(records_.repositories, job.backup().repository());
  task.set_cluster(cluster_id());
  task.set_resource(job.kind() == jobs::RESTORE ? job.backup().source() : job.resource());
  set_former_names(task, edited_);
  task.set_only_instance(job.only_instance());
  task.set_backup(job.backup().id());
  task.set_time(job.started_at());
  task.set_sequence(job.sequence());
  task.set_clock_epoch(job.backup().clock_epoch());
  task.set_origin(StateIndex(round.cluster()).host_name({job.parts(0).host()}));
  task.set_scheduled(job.user().empty());
  task.set_all_clusters(job.backup().all_clusters());
  task.set_lineage(job.backup().lineage());
  task.set_full_reason(job.backup().full_reason());
  if (jobs_.selftests().has_marker(job.resource()))
    task.mutable_selftest()->set_resource(job.resource());
  *task.mutable_extraction() = job.backup().extraction();
  *task.mutable_confirmed() = job.backup().confirmed();
  *task.mutable_part() = job.parts(part);
  task.set_part_index(static_cast<std::uint32_t>(part));
  task.set_part_count(static_cast<std::uint32_t>(job.parts_size()));
  if (const DesiredResource* desired = find_declared(round.cluster(), job.resource())) {
    set_keep_counts(task, *desired->resource);
    if (job.kind() != jobs::PRUNE) *task.mutable_declaration() = to_declaration(*desired);
    if (job.kind() == jobs::BACKUP && part == 0) {
      for (std::string& entry : find_missing(*desired, job)) task.add_missing(std::move(entry));
    }
  }
  return task;
}

jobs::Job BackupCoordinator::make_job(const std::string& id, jobs::Kind kind,
                                      const std::string& resource,
                                      const std::string& repository) const {
  jobs::Job job = jobs_.make_job(id, kind);
  job.set_resource(resource);
  job.mutable_backup()->set_repository(repository);
  if (kind == jobs::BACKUP) job.mutable_backup()->set_id(job.id());
  return job;
}

void BackupCoordinator::put_history(JobRound& round, const std::string& resource,
                                    const backup::History& history) {
  round.changes[backup_history_key(resource)] = history.SerializeAsString();
  edited_.histories[resource] = history;
}

void BackupCoordinator::begin_round(JobRound& round) {
  edited_ = records_;
  end_lineages(round);
  compensate_clock_jump(round);
}

void BackupCoordinator::advance(JobRound& round, jobs::Job job) {
  if (job.state() == jobs::WAITING) return assign_hosts(round, std::move(job));
  if (job.state() == jobs::RUNNING) return poll_tasks(round, std::move(job));
  await_switch(round, std::move(job), {});
}

void BackupCoordinator::abort(JobRound& round, jobs::Job job, const std::string& error) {
  if (job.state() == jobs::SWITCHING && round.resource_of(job) != nullptr) {
    for (const DiskRecord& record : withdraw_switchover(round.cluster(), job)) round.store(record);
    return await_switch(round, std::move(job), error);
  }
  const bool has_tasks = job.state() == jobs::RUNNING;
  if (has_tasks && !round.end_tasks(job)) return jobs_.cancel(job, error);
  const bool was_fetching = has_tasks && job.kind() == jobs::RESTORE;
  finish_job(round, std::move(job), error + (was_fetching ? ". No disk was replaced" : ""));
}

std::string BackupCoordinator::describe_failure(const jobs::Job& job,
                                                const std::string& error) const {
  return describe_job(job) + (job.canceled().empty() ? " failed: " : " has ended: ") + error;
}

void BackupCoordinator::end_round(JobRound& round) {
  create_due_jobs(round);
  stale_locks_.remove(round, records_);
  for (const auto& [name, history] : records_.histories) {
    if (deps_.desired.resources().contains({name}) || deps_.desired.unreadable().contains({name}))
      continue;
    // The former names stay, or the resource's earlier backups would pass for those of another.
    backup::History left;
    *left.mutable_former_names() = history.former_names();
    if (left.former_names().empty()) {
      round.changes[backup_history_key(name)] = std::nullopt;
    } else if (left.ByteSizeLong() != history.ByteSizeLong()) {
      put_history(round, name, left);
    }
  }
}

// The backups of empty disks must not displace the earlier ones.
void BackupCoordinator::end_lineages(JobRound& round) {
  for (const std::string& name : std::exchange(lineages_to_end_, {})) {
    const auto found = records_.histories.find(name);
    if (found == records_.histories.end() || found->second.lineage().empty()) continue;
    backup::History history = found->second;
    history.clear_lineage();
    put_history(round, name, history);
    lineages_to_end_.insert(name);  // Until the write is committed.
  }
}

// A jump of the clock must neither start a backup, which would displace an older one, nor delay
// one.
void BackupCoordinator::compensate_clock_jump(JobRound& round) {
  const std::int64_t offset = deps_.wall_seconds() - deps_.executor.now() / std::chrono::seconds(1);
  const std::int64_t jump = offset - std::exchange(clock_offset_, offset).value_or(offset);
  if (std::abs(jump) <= clock_tolerance) return;
  for (const auto& entry : records_.histories) {
    backup::History history = edited_.histories[entry.first];
    note_clock_jump(jump, history);
    put_history(round, entry.first, history);
  }
}

bool BackupCoordinator::is_backup_due(JobRound& round, const DesiredResource& desired,
                                      const backup::History& history, std::int64_t now) const {
  const BackupPolicy& policy = *desired.resource->backup;
  ScheduleState state{history.backup_scheduled_at(), history.backup_failed_at(),
                      history.backup_failures()};
  // A retry of an incomplete backup is useless until a VM that it lacks is back.
  if (lacks_vm(history.missing()) && history.last_at() >= state.scheduled_at &&
      !is_missing_vm_back(round.cluster(), desired, history))
    state.failures = 0;
  bool is_due = is_run_due(policy.every, backup_first_retry, state, now);
  if (!policy.at.empty()) {
    // A backup at the wrong hour is better than none. The status names a missing zone.
    const std::string zone = minute_of_week(policy.time_zone, now) ? policy.time_zone : "UTC";
    const std::int64_t latest = latest_weekly_time(zone, backup_minutes(policy), now).value_or(0);
    is_due = is_timed_run_due(latest < history.times_since() ? 0 : latest, backup_first_retry,
                              state, now);
  }
  // One more backup saves the last writes before a stop.
  const bool may_have_changed = desired.resource->ensure == Ensure::running ||
                                (has_incomplete_backups_level(round) && state.scheduled_at != 0 &&
                                 (!history.scheduled_while_stopped() || state.failures > 0) &&
                                 can_be_backed_up_while_stopped(desired));
  return is_due && may_have_changed &&
         !has_open_job(round, desired.resource->name.value, jobs::BACKUP) &&
         (state.scheduled_at != 0 || is_provisioned(round.cluster(), desired));
}

// A job and the time of its run are stored in one write, so that no leader skips or repeats it.
void BackupCoordinator::create_due_jobs(JobRound& round) {
  const std::int64_t now = deps_.wall_seconds();
  for (const auto& entry : deps_.desired.resources()) {
    const std::string& name = entry.first.value;
    const DesiredResource& desired = entry.second;
    const auto& policy = desired.resource->backup;
    if (!policy || desired.resource->ensure == Ensure::absent) continue;
    const WorkScope scope(WorkKind::planning, name);
    backup::History history = edited_.histories[name];
    const auto add = [&](jobs::Kind kind) {
      round.put(make_job(deps_.random_id(), kind, name, policy->repository));
      put_history(round, name, history);
    };
    const auto has = [&](jobs::Kind kind) { return has_open_job(round, name, kind); };
    // A time in the future was written by a leader with a wrong clock.
    if (const std::string times = print_backup_times(*policy);
        times != history.times() || history.times_since() > now + clock_tolerance) {
      history.set_times(times);
      history.set_times_since(now);
      put_history(round, name, history);
    }
    const bool is_stopped = desired.resource->ensure == Ensure::stopped;
    if (!is_stopped && history.scheduled_while_stopped()) {
      history.clear_scheduled_while_stopped();
      put_history(round, name, history);
    }
    if (has(jobs::RESTORE) || !edited_.repositories.contains(policy->repository)) continue;
    const ScheduleState verifications{history.verify_scheduled_at(), history.verify_failed_at(),
                                      history.verify_failures()};
    if (history.prune_due() && !has(jobs::PRUNE)) {
      history.set_prune_due(false);
      add(jobs::PRUNE);
    } else if (is_backup_due(round, desired, history, now)) {
      const std::int64_t previous = history.backup_scheduled_at();
      const std::int64_t delay =
          std::clamp<std::int64_t>(2 * policy->every, backup_delay_min, backup_delay_max);
      if (previous != 0 && now - previous > policy->every + delay)
        history.set_clock_epoch(history.clock_epoch() + 1);
      history.set_backup_scheduled_at(now);
      history.set_scheduled_while_stopped(is_stopped);
      add(jobs::BACKUP);
    } else if (is_run_due(policy->verify, verify_first_retry, verifications, now) &&
               history.repository() == policy->repository && !has(jobs::VERIFY)) {
      history.set_verify_scheduled_at(now);
      add(jobs::VERIFY);
    }
  }
}

void BackupCoordinator::assign_hosts(JobRound& round, jobs::Job job) {
  JobCoordinator::TransientState& transient = jobs_.transient_state(job);
  if (!edited_.repositories.contains(job.backup().repository()))
    return finish_job(round, job, "repository " + job.backup().repository() + " was removed");
  const auto runs_alike = [&](const auto& entry) {
    return entry.second.kind() == job.kind() && entry.second.state() == jobs::RUNNING;
  };
  if ((job.kind() == jobs::BACKUP || job.kind() == jobs::EXTRACT) &&
      std::ranges::count_if(round.jobs, runs_alike) >= running_backups_max) {
    transient = {"waiting for the " +
                 describe_job(std::ranges::find_if(round.jobs, runs_alike)->second)};
    return;
  }
  const Time now = deps_.executor.now();
  const Duration waited = now - transient.waiting_since.value_or(now);
  // An older host would store the backup without saying what it lacks.
  const bool may_omit_vms = has_incomplete_backups_level(round);
  const auto assign = [job, waited, may_omit_vms](const ClusterState& then) {
    return assign_job(then, job, waited, may_omit_vms);
  };
  // Only a restore places VMs.
  const std::optional<Assignment> assigned =
      job.kind() == jobs::RESTORE ? round.compute(job, assign) : assign(round.cluster());
  const Duration limit =
      job.backup().repeats() > 0 && !job.user().empty() ? repeat_begin_limit : job_begin_limit;
  if (!assigned || wait_or_abort(round, job, *assigned, limit)) return;
  const Assignment& assignment = *assigned;
  transient = {};
  job.mutable_parts()->Assign(assignment.parts.begin(), assignment.parts.end());
  job.mutable_warnings()->Assign(assignment.warnings.begin(), assignment.warnings.end());
  backup::History history = edited_.histories[job.resource()];
  if (job.kind() == jobs::BACKUP && renew_lineage(round.cluster(), job, history)) {
    put_history(round, job.resource(), history);
    lineages_to_end_.erase(job.resource());
  }
  if (job.kind() == jobs::BACKUP && history.distrusted() && job.backup().full_reason().empty())
    job.mutable_backup()->set_full_reason("an earlier backup has failed its verification");
  job.mutable_backup()->set_lineage(history.lineage());
  job.mutable_backup()->set_clock_epoch(history.clock_epoch());
  job.set_state(jobs::RUNNING);
  job.set_started_at(deps_.wall_seconds());
  round.put(job);
}

void BackupCoordinator::poll_tasks(JobRound& round, jobs::Job job) {
  // Running tasks go on. A new one would lack the declaration, which only an extraction can spare.
  const std::string unusable =
      job.kind() == jobs::EXTRACT ? "" : why_unusable(deps_.desired.unreadable(), job.resource());
  const auto may_start = [&](int part, std::span<const int> unfinished) {
    std::set<std::string> seats{seat_of_part(deps_.desired, job, part)};
    for (const int other : unfinished) seats.insert(seat_of_part(deps_.desired, job, other));
    return unusable.empty() && seats.size() <= running_seats_max;
  };
  const auto free_memory_kib = [&](HostId host) {
    return job.kind() == jobs::VERIFY ? spare_memory_kib(round.cluster(), host) : 0;
  };
  for (int part = 0; part < job.parts_size(); ++part) {
    const HostView* host =
        find_by(round.cluster().hosts, &HostView::id, HostId{job.parts(part).host()});
    if (host && host->state == HostState::lost && outlives_host_loss(round.cluster(), job) &&
        !has_ended(jobs_.start_or_poll_task(task_id(job, part), host->id, nullptr).state()))
      return repeat_backup(round, std::move(job), "the backup has lost " + host->name);
  }
  PolledParts polled = round.poll_parts(
      job,
      {[&](int part) { return make_task_for_part(round, job, part); }, may_start, free_memory_kib});
  for (int part = 0; part < job.parts_size() && polled.error.empty(); ++part) {
    if (jobs_.is_unknown_to_host(task_id(job, part))) polled.error = unusable;
  }
  if (polled.error.empty() && !polled.all_succeeded) return;
  const auto interrupted =
      std::ranges::find_if(polled.statuses, has_given_way, &jobs::Status::message);
  // A self-test removes only the backup whose ID it has recorded.
  if (interrupted != polled.statuses.end() && job.backup().repeats() < backup_repeats_max &&
      has_incomplete_backups_level(round) && !jobs_.selftests().has_marker(job.resource()))
    return repeat_backup(round, std::move(job), interrupted->message());
  jobs::BackupJob& details = *job.mutable_backup();
  for (const jobs::Status& status : polled.statuses) {
    details.set_unfrozen(details.unfrozen() || status.unfrozen());
    details.set_added_bytes(details.added_bytes() + status.added_bytes());
    details.set_read_bytes(details.read_bytes() + status.read_bytes());
    for (const std::string& note : status.notes()) {
      if (job.output().end() < job_notes_max) append_line(*job.mutable_output(), note);
    }
  }
  job.mutable_warnings()->Add(polled.warnings.begin(), polled.warnings.end());
  if (job.kind() == jobs::RESTORE)
    return polled.error.empty() ? switch_disks(round, std::move(job))
                                : abort(round, job, polled.error);
  // The kinds whose result lists backups have one part. A backup's first part says what it lacks.
  jobs::Status result = polled.statuses.empty() ? jobs::Status() : polled.statuses.front();
  if (!polled.error.empty()) result.clear_missing();
  if ((job.kind() == jobs::VERIFY || job.kind() == jobs::EXTRACT) && !result.backups().empty())
    details.set_id(result.backups(0).id());
  if (!polled.error.empty()) jobs_.cancel_tasks(job);
  finish_job(round, std::move(job), polled.error, result);
}

// The new ID keeps the parts of two attempts out of one backup.
void BackupCoordinator::repeat_backup(JobRound& round, jobs::Job job, const std::string& cause) {
  if (!round.end_tasks(job)) return;
  append_line(*job.mutable_output(), cause + ", and begins again");
  job.mutable_backup()->set_repeats(job.backup().repeats() + 1);
  job.mutable_backup()->set_id(deps_.random_id().substr(0, 8));
  job.clear_parts();
  job.clear_started_at();
  enter_state(round, job, jobs::WAITING);
}

// Several instances are switched while all are stopped, so that none sees another's newer data.
void BackupCoordinator::switch_disks(JobRound& round, jobs::Job job) {
  const std::optional<Switchover> switchover =
      round.compute(job, [job](const ClusterState& then) { return plan_switchover(then, job); });
  if (!switchover ||
      wait_or_abort(round, job, {.wait_reason = switchover->wait_reason}, switchover_begin_limit) ||
      round.has_revision())
    return;
  const DesiredResource& desired = *find_declared(round.cluster(), job.resource());
  const bool stops_all = job.parts_size() > 1 && desired.resource->ensure == Ensure::running;
  if (stops_all && !reconciler::find_vms_with_only_copy(round.cluster(), desired).empty()) {
    return abort(round, job,
                 "a VM of " + job.resource() +
                     " may have the only copy of a missing disk; see: agentctl status");
  }
  for (const DiskRecord& record : switchover->records) round.store(record);
  if (stops_all) {
    round.set_ensure(job, Ensure::stopped, describe_cause(job));
    job.mutable_backup()->set_start(true);
    job.mutable_backup()->set_was_running(true);
  }
  enter_state(round, job, jobs::SWITCHING);
}

void BackupCoordinator::await_switch(JobRound& round, jobs::Job job, const std::string& canceled) {
  const Assignment open = check_switchover(round.cluster(), job, !canceled.empty());
  jobs_.transient_state(job).note = open.wait_reason;
  if (!open.permanent && !open.wait_reason.empty()) return;
  // Data from different times is a problem, so such a job has failed, although it was canceled.
  if (open.permanent && !canceled.empty() && may_have_mixed_data(round.cluster(), job)) {
    job.clear_canceled();
    return finish_job(round, job,
                      canceled + ", and only some VMs may have the restored data. The resource " +
                          "stays stopped. Run the restore again");
  }
  const jobs::BackupJob& details = job.backup();
  // A failed restore must not leave a service down that it found running.
  const bool starts = open.permanent ? details.was_running() : details.start();
  if (starts && round.resource_of(job) != nullptr) {
    if (!may_start_resource(round, job)) return;
    round.set_ensure(job, Ensure::running, describe_cause(job));
  }
  if (!open.permanent) return finish_job(round, std::move(job), "");
  const char* remark = starts ? ". The resource starts again, and only some of its VMs may "
                                "have the restored data. Run the restore again"
                       : details.start() ? ". The resource stays stopped"
                                         : "";
  finish_job(round, job, (canceled.empty() ? "" : canceled + "; ") + open.wait_reason + remark);
}

void BackupCoordinator::finish_job(JobRound& round, jobs::Job job, const std::string& error,
                                   const jobs::Status& result) {
  job.set_state(error.empty() ? jobs::SUCCEEDED : jobs::FAILED);
  job.set_message(error.empty() ? describe_success(job, result) : describe_failure(job, error));
  // The backup is stored, but a script that has asked for it must not take it for a whole one.
  if (!result.missing().empty()) {
    job.set_state(jobs::FAILED);
    job.set_message(describe_incomplete(job, {result.missing().begin(), result.missing().end()}));
  }
  const DesiredResource* desired =
      round.resource_of(job) ? find_declared(round.cluster(), job.resource()) : nullptr;
  if (desired != nullptr && job.kind() == jobs::RESTORE && error.empty()) {
    std::vector<std::string> untouched;
    for (const Instance& instance : desired->instances) {
      if (includes_instance(job, instance.name.value))
        std::ranges::move(describe_unrestored_disks(instance), std::back_inserter(untouched));
    }
    if (!untouched.empty()) {
      job.set_message(job.message() + ", but " + untouched.front() +
                      (untouched.size() == 1 ? "" : "; so do further external disks"));
    }
  }
  if (desired != nullptr && !was_canceled(job) && uses_policy_repository(*desired, job)) {
    backup::History history = edited_.histories[job.resource()];
    note_result(job, result, deps_.wall_seconds(), cluster_id(), history);
    if (!has_incomplete_backups_level(round)) history.clear_missing();
    put_history(round, job.resource(), history);
  }
  // The record of a failed job keeps only its hosts, which may have left locks.
  std::set<std::uint32_t> hosts;
  for (const backup::Part& part : job.parts()) {
    if (!error.empty() && part.host() != 0) hosts.insert(part.host());
  }
  job.clear_parts();
  for (const std::uint32_t host : hosts) job.add_parts()->set_host(host);
  // Routine pruning would push the other jobs out of the list.
  const bool is_routine = job.kind() == jobs::PRUNE && job.user().empty() && error.empty();
  if (!is_routine || !result.backups().empty()) round.ended.push_back(job);
  round.put(job);
  if (is_routine) round.changes[job_key(job.id())] = std::nullopt;
}

}  // namespace cierzo
