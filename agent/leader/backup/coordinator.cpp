#include "agent/leader/backup/coordinator.hpp"

#include <algorithm>
#include <cstdlib>
#include <iterator>

#include "agent/cluster/revisions.hpp"
#include "agent/leader/backup/assignment.hpp"
#include "agent/leader/local_time.hpp"
#include "agent/leader/selftest/jobs.hpp"
#include "agent/leader/snapshots/coordinator.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"
#include "agent/runtime/clock.hpp"
#include "monitor/inventory/cluster_clock.hpp"
#include "resources/backup/policy.hpp"
#include "resources/common/text.hpp"
#include "resources/reconciler/steps/storage/lost_disk.hpp"
#include "resources/storage/same_storage.hpp"

namespace cierzo {
namespace {

// How long a job waits for a VM or a host. Waiting for other jobs has no limit.
constexpr Duration job_begin_limit = std::chrono::minutes(10);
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

bool is_in_progress(const jobs::Job& job) {
  return job.state() == jobs::RUNNING || job.state() == jobs::SWITCHING;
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

void note_saved_instances(const jobs::Job& job, backup::History& history) {
  if (job.only_instance().empty()) history.clear_saved();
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
  if (ok && job.kind() == jobs::BACKUP) note_saved_instances(job, history);
  // The status is about the whole resource. One instance shows only that a backup is bad.
  const bool is_partial = job.kind() == jobs::VERIFY && !listed.only_instance().empty();
  if (is_partial || (!job.only_instance().empty() && !is_bad)) return;
  if (job.kind() == jobs::BACKUP) {
    history.set_backup_error(error);
    if (ok || scheduled) history.set_backup_failures(ok ? 0 : history.backup_failures() + 1);
    if (!ok) return history.set_backup_failed_at(now);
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
    if (result.backups().empty()) return;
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

bool has_open_job(const JobRound& round, const std::string& resource, jobs::Kind kind) {
  return std::ranges::any_of(round.jobs, [&](const auto& entry) {
    const jobs::Job& job = entry.second;
    return !has_ended(job.state()) && job.resource() == resource && job.kind() == kind;
  });
}

}  // namespace

void BackupCoordinator::announce_end(const jobs::Job& job) const {
  // A mistyped path of an extraction is no reason for an alarm, and a self-test has its own report.
  if (job.kind() == jobs::EXTRACT || jobs_.selftests().has_marker(job.resource()))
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

void BackupCoordinator::fill_cluster_state(ClusterState& cluster) const {
  for (const auto& [id, job] : jobs_.records()) {
    if (job.kind() == jobs::BACKUP && job.state() == jobs::RUNNING)
      cluster.jobs.backing_up.insert({job.resource()});
  }
}

void BackupCoordinator::catalog_changed(const election::Catalog& catalog) {
  records_ = read_backup_records(catalog);
  std::vector<std::string> former = election::former_clusters(catalog);
  std::erase(former, election::unknown_cluster);
  original_id_ = former.empty() ? "" : former.front();
  const bool restores = std::ranges::any_of(jobs_.records(), [](const auto& entry) {
    return entry.second.kind() == jobs::RESTORE && !has_ended(entry.second.state());
  });
  catalog_ = restores ? catalog : election::Catalog{};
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
    if (has_more && job.state() == jobs::RUNNING && boots_test_vms(job))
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
  await_switch(round, std::move(job));
}

void BackupCoordinator::end_round(JobRound& round) {
  create_due_jobs(round);
  for (const auto& [name, history] : records_.histories) {
    if (!deps_.desired.resources().contains({name}) && !deps_.desired.unreadable().contains({name}))
      round.changes[backup_history_key(name)] = std::nullopt;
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
  const ScheduleState state{history.backup_scheduled_at(), history.backup_failed_at(),
                            history.backup_failures()};
  bool is_due = is_run_due(policy.every, backup_first_retry, state, now);
  if (!policy.at.empty()) {
    // A backup at the wrong hour is better than none. The status names a missing zone.
    const std::string zone = minute_of_week(policy.time_zone, now) ? policy.time_zone : "UTC";
    const std::int64_t latest = latest_weekly_time(zone, backup_minutes(policy), now).value_or(0);
    is_due = is_timed_run_due(latest < history.times_since() ? 0 : latest, backup_first_retry,
                              state, now);
  }
  return is_due && desired.resource->ensure == Ensure::running &&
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
  if (const std::string reason = jobs_.cancel_reason(job); !reason.empty())
    return finish_job(round, job, reason);
  if (!edited_.repositories.contains(job.backup().repository()))
    return finish_job(round, job, "repository " + job.backup().repository() + " was removed");
  std::ptrdiff_t backups = 0;
  for (const auto& [id, other] : round.jobs) {
    if (excludes_each_other(job, other) &&
        (is_in_progress(other) || other.state() == jobs::DELETING)) {
      transient = {"waiting for job " + id};
      return;
    }
    if (!other.has_backup()) continue;
    // Pruning must not remove the backup that a waiting job is about to read.
    const bool reads_later = other.state() == jobs::WAITING && job.kind() == jobs::PRUNE &&
                             other.kind() == jobs::RESTORE;
    if (!is_in_progress(other) && !reads_later) continue;
    if (other.kind() == job.kind() && (job.kind() == jobs::BACKUP || job.kind() == jobs::EXTRACT))
      ++backups;
    if (!jobs_conflict(job, other) && backups < running_backups_max) continue;
    transient = {"waiting for the " + describe_job(other)};
    return;
  }
  const Time now = deps_.executor.now();
  const Duration waited = now - transient.waiting_since.value_or(now);
  const auto assign = [job, waited](const ClusterState& then) {
    return assign_job(then, job, waited);
  };
  // Only a restore places VMs.
  const std::optional<Assignment> assigned =
      job.kind() == jobs::RESTORE ? round.compute(job, assign) : assign(round.cluster());
  if (!assigned) return;
  const Assignment& assignment = *assigned;
  if (!assignment.wait_reason.empty()) {
    if (assignment.permanent || jobs_.record_wait(job, assignment.wait_reason, job_begin_limit))
      finish_job(round, job, assignment.wait_reason);
    return;
  }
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
  jobs::BackupJob& details = *job.mutable_backup();
  std::string error = jobs_.cancel_reason(job);
  bool all_done = true;
  jobs::Status result;
  std::set<std::string> running_seats;
  // Running tasks go on. A new one would lack the declaration, which only an extraction can spare.
  const std::string unusable =
      job.kind() == jobs::EXTRACT ? "" : why_unusable(deps_.desired.unreadable(), job.resource());
  for (int i = 0; i < job.parts_size() && error.empty(); ++i) {
    const HostId host{job.parts(i).host()};
    const std::string seat = seat_of_part(deps_.desired, job, i);
    const bool may_start = running_seats.contains(seat) || running_seats.size() < running_seats_max;
    // The other tasks are polled too, because an earlier leader may have started them.
    std::function<jobs::Task()> make_task;
    if (may_start && unusable.empty())
      make_task = [&] { return make_task_for_part(round, job, i); };
    result = jobs_.start_or_poll_task(
        task_id(job, i), host, make_task,
        job.kind() == jobs::VERIFY ? spare_memory_kib(round.cluster(), host) : 0);
    if (jobs_.is_unknown_to_host(task_id(job, i))) error = unusable;
    if (may_start && !has_ended(result.state())) running_seats.insert(seat);
    details.set_unfrozen(details.unfrozen() || result.unfrozen());
    all_done = all_done && result.state() == jobs::SUCCEEDED;
    details.set_added_bytes(details.added_bytes() + result.added_bytes());
    details.set_read_bytes(details.read_bytes() + result.read_bytes());
    job.mutable_warnings()->MergeFrom(result.warnings());
    for (const std::string& note : result.notes()) {
      if (job.output().end() < job_notes_max) append_line(*job.mutable_output(), note);
    }
    if (result.state() == jobs::FAILED)
      error = "on " + StateIndex(round.cluster()).host_name(host) + ": " + result.message();
  }
  if (error.empty() && !all_done) return;
  if ((job.kind() == jobs::VERIFY || job.kind() == jobs::EXTRACT) && !result.backups().empty())
    details.set_id(result.backups(0).id());
  if (error.empty() && job.kind() == jobs::RESTORE) return switch_disks(round, std::move(job));
  if (!error.empty()) jobs_.cancel_tasks(job);
  if (!error.empty() && job.kind() == jobs::RESTORE) error += ". No disk was replaced";
  finish_job(round, std::move(job), error, result);
}

// Several instances are switched while all are stopped, so that none sees another's newer data.
void BackupCoordinator::switch_disks(JobRound& round, jobs::Job job) {
  const std::optional<Switchover> switchover =
      round.compute(job, [job](const ClusterState& then) { return plan_switchover(then, job); });
  if (!switchover) return;
  if (!switchover->wait_reason.empty()) {
    if (jobs_.record_wait(job, switchover->wait_reason, switchover_begin_limit))
      finish_job(round, job, switchover->wait_reason + ". No disk was replaced");
    return;
  }
  if (round.has_revision()) return;
  const DesiredResource& desired = *find_declared(round.cluster(), job.resource());
  const bool stops_all = job.parts_size() > 1 && desired.resource->ensure == Ensure::running;
  if (stops_all && !reconciler::find_vms_with_only_copy(round.cluster(), desired).empty()) {
    return finish_job(round, job,
                      "a VM of " + job.resource() +
                          " may have the only copy of a missing disk; see: agentctl status. No "
                          "disk was replaced");
  }
  for (const DiskRecord& record : switchover->records) {
    const election::CatalogChange change = store_disk_record(record);
    round.changes[change.key] = change.value;
  }
  if (stops_all) {
    set_ensure(round, job, Ensure::stopped);
    job.mutable_backup()->set_start(true);
    job.mutable_backup()->set_was_running(true);
  }
  job.set_state(jobs::SWITCHING);
  round.put(job);
}

void BackupCoordinator::await_switch(JobRound& round, jobs::Job job) {
  const Assignment open = check_switchover(round.cluster(), job);
  jobs_.transient_state(job).note = open.wait_reason;
  if (open.permanent && !job.backup().was_running()) {
    return finish_job(
        round, job,
        open.wait_reason + (job.backup().start() ? ". The resource stays stopped" : ""));
  }
  if (round.has_revision()) return;
  if (open.permanent) {  // A failed restore must not leave a service down that it found running.
    const DesiredResource* desired = find_declared(round.cluster(), job.resource());
    if (desired == nullptr) return finish_job(round, job, open.wait_reason);
    set_ensure(round, job, Ensure::running);
    return finish_job(round, job,
                      open.wait_reason +
                          ". The resource starts again, and only some of its VMs may have the "
                          "restored data. Run the restore again");
  }
  if (!open.wait_reason.empty()) return;
  if (job.backup().start()) set_ensure(round, job, Ensure::running);
  finish_job(round, std::move(job), "");
}

void BackupCoordinator::set_ensure(JobRound& round, const jobs::Job& job, Ensure ensure) const {
  Resource resource = *find_declared(round.cluster(), job.resource())->resource;
  if (std::exchange(resource.ensure, ensure) == ensure) return;
  const bool starts = ensure == Ensure::running;
  const Revision revision{0,
                          wall_clock(),
                          job.user(),
                          starts ? "started" : "stopped",
                          {"for the restore from backup " + job.backup().id()},
                          std::move(resource)};
  for (const auto& change : revise(catalog_, {revision})) round.changes[change.key] = change.value;
}

void BackupCoordinator::finish_job(JobRound& round, jobs::Job job, const std::string& error,
                                   const jobs::Status& result) {
  job.set_state(error.empty() ? jobs::SUCCEEDED : jobs::FAILED);
  job.set_message(error.empty() ? describe_success(job, result)
                                : describe_job(job) + " failed: " + error);
  const DesiredResource* desired = find_declared(round.cluster(), job.resource());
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
  if (desired != nullptr && uses_policy_repository(*desired, job)) {
    backup::History history = edited_.histories[job.resource()];
    note_result(job, result, deps_.wall_seconds(), cluster_id(), history);
    put_history(round, job.resource(), history);
  }
  job.clear_parts();
  // Routine pruning would push the other jobs out of the list.
  const bool is_routine = job.kind() == jobs::PRUNE && job.user().empty() && error.empty();
  if (!is_routine || !result.backups().empty()) round.ended.push_back(job);
  round.put(job);
  if (is_routine) round.changes[job_key(job.id())] = std::nullopt;
}

}  // namespace cierzo
