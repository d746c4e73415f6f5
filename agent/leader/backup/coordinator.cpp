#include "agent/leader/backup/coordinator.hpp"

#include <algorithm>
#include <cstdlib>

#include "agent/cluster/revisions.hpp"
#include "agent/leader/backup/assignment.hpp"
#include "agent/runtime/clock.hpp"
#include "monitor/inventory/cluster_clock.hpp"
#include "resources/backup/policy.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

constexpr Duration task_silence_limit = std::chrono::seconds(20);
constexpr Duration query_kept_for = std::chrono::minutes(1);
// How long a job waits for a VM or a host. Waiting for other jobs has no limit.
constexpr Duration job_begin_limit = std::chrono::minutes(10);
constexpr Duration switchover_begin_limit = std::chrono::minutes(1);
// Seconds. A verification is expensive, and usually fails again.
constexpr std::int64_t backup_first_retry = 30, verify_first_retry = 900;
// Seconds. A new leader does not see a jump of the clock from before its term, so a scheduled
// backup that is two intervals late counts as one. These are the bounds of that delay. An hour is
// the shortest period of `keep`.
constexpr std::int64_t backup_delay_min = 3600, backup_delay_max = 30 * 86400;
constexpr std::ptrdiff_t running_backups_max = 4, running_queries_max = 8;
constexpr std::size_t ended_jobs_max = 32;
// Each task runs restic, which takes up to 200 MiB that no host has reserved.
constexpr std::size_t running_seats_max = 4;

// Returns an empty string for a part that is not a VM of a lab.
std::string seat_of_part(const Desired& desired, const backup::Job& job, int part) {
  const auto found = desired.resources().find({job.resource()});
  if (found == desired.resources().end()) return {};
  const Instance* instance = find_instance(found->second, job.parts(part).instance());
  return instance ? instance->seat : "";
}

std::string task_id(const backup::Job& job, int part) {
  return job.id() + "." + std::to_string(part);
}

bool is_in_progress(const backup::Job& job) {
  return job.state() == backup::RUNNING || job.state() == backup::SWITCHING;
}

// "backup 3fa9c1d2 of shop", "verification of backup 3fa9c1d2 of shop"
std::string describe_job(const backup::Job& job) {
  const std::string which = job.backup().empty() ? "" : "backup " + job.backup() + " of ";
  switch (job.kind()) {
    case backup::BACKUP:
      return which + job.resource();
    case backup::VERIFY:
      return "verification of " + which + job.resource();
    case backup::RESTORE:
      return "restore of " + job.resource() + " from backup " + job.backup();
    default:
      return "pruning of the backups of " + job.resource();
  }
}

std::string describe_success(const backup::Job& job, const backup::Status& result) {
  switch (job.kind()) {
    case backup::BACKUP:
      return describe_job(job) + " is complete in " + job.repository() + "; it added " +
             format_bytes(job.added_bytes());
    case backup::VERIFY:
      return describe_job(job) + " passed";
    case backup::RESTORE:
      return describe_job(job) + " is complete";
    default:
      if (!job.backup().empty() && !result.backups().empty())
        return "removed backup " + job.backup() + " of " + job.resource() + " from " +
               job.repository();
      return "removed " + counted(result.backups_size(), "expired backup") + " of " +
             job.resource() + " from " + job.repository();
  }
}

// Begins a lineage if the backup needs one, and returns true in that case. A lineage that begins
// before a rolling update has replaced the disks lasts only until the next VM is updated. Its name
// ends with the number of outdated VMs, as in "3fa9c1d2-2".
bool renew_lineage(const ClusterState& cluster, const backup::Job& job, backup::History& history) {
  const std::string& lineage = history.lineage();
  if (!lineage.empty() && lineage.find('-') == lineage.npos) return false;
  const int outdated = count_outdated_disks(cluster, *find_declared(cluster, job.resource()));
  const std::string suffix = "-" + std::to_string(outdated);
  if (lineage.ends_with(suffix)) return false;
  history.set_lineage(job.id() + (outdated > 0 ? suffix : ""));
  return true;
}

// A job in another repository says nothing about the schedule. True if there is no policy.
bool uses_policy_repository(const DesiredResource& desired, const backup::Job& job) {
  const auto& policy = desired.resource->backup;
  return !policy || policy->repository == job.repository();
}

// The failure of a manual job does not change the schedule.
void note_result(const backup::Job& job, const backup::Status& result, std::int64_t now,
                 const std::string& cluster_id, backup::History& history) {
  const bool ok = job.state() == backup::SUCCEEDED, scheduled = job.user().empty();
  const std::string error = ok ? "" : job.message();
  if (job.kind() == backup::BACKUP) {
    history.set_backup_error(error);
    if (ok || scheduled) history.set_backup_failures(ok ? 0 : history.backup_failures() + 1);
    if (!ok) return history.set_backup_failed_at(now);
    history.set_last_id(job.backup());
    history.set_last_at(job.started_at());
    history.set_latest_time(std::max(history.latest_time(), job.started_at()));
    history.set_repository(job.repository());
    history.set_unfrozen(job.unfrozen());
    if (scheduled) history.set_prune_due(true);
  } else if (job.kind() == backup::VERIFY) {
    // The result of an older backup says nothing about the current ones. A failure of the one that
    // the status shows as verified still counts.
    const bool is_old = !scheduled && !job.backup().empty() && job.backup() != history.last_id();
    const bool refutes = !ok && !job.backup().empty() && job.backup() == history.verified_id();
    if (!is_old || refutes) history.set_verify_error(error);
    if (refutes && !result.backups().empty() && result.backups(0).verification_failed()) {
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
    history.set_verified_id(job.backup());
  } else if (job.kind() == backup::PRUNE) {
    history.set_prune_error(error);
    if (ok) history.set_latest_time(result.latest_time());
  }
}

// Keeps the schedule and the ages as they were before the clock jumped by `seconds`.
void note_clock_jump(std::int64_t seconds, backup::History& history) {
  const auto moved = [&](std::int64_t time) { return time == 0 ? 0 : time + seconds; };
  history.set_last_at(moved(history.last_at()));
  history.set_verified_at(moved(history.verified_at()));
  history.set_backup_scheduled_at(moved(history.backup_scheduled_at()));
  history.set_verify_scheduled_at(moved(history.verify_scheduled_at()));
  history.set_backup_failed_at(moved(history.backup_failed_at()));
  history.set_verify_failed_at(moved(history.verify_failed_at()));
  history.set_clock_epoch(history.clock_epoch() + 1);
}

}  // namespace

// The decisions of one advance(), which are stored in one write.
struct BackupCoordinator::Round {
  const BackupDependencies& deps;
  BackupRecords records;  // With this round's changes.
  std::map<std::string, std::optional<std::string>> changes{};
  std::vector<backup::Job> ended{};
  std::optional<ClusterState> state{};
  bool has_revision = false;

  const ClusterState& cluster() { return state ? *state : state.emplace(deps.cluster()); }
  void put(const backup::Job& job) {
    changes[backup_job_key(job.id())] = job.SerializeAsString();
    records.jobs[job.id()] = job;
  }
  void put(const std::string& resource, const backup::History& history) {
    changes[backup_history_key(resource)] = history.SerializeAsString();
    records.histories[resource] = history;
  }
  template <class Predicate>
  [[nodiscard]] bool has_job(Predicate matches) const {
    return std::ranges::any_of(records.jobs, [&](const auto& entry) {
      return !has_ended(entry.second.state()) && matches(entry.second);
    });
  }
};

void BackupCoordinator::catalog_changed(const election::Catalog& catalog) {
  records_ = read_backup_records(catalog);
  const bool restores = std::ranges::any_of(records_.jobs, [](const auto& entry) {
    return entry.second.kind() == backup::RESTORE && !has_ended(entry.second.state());
  });
  catalog_ = restores ? catalog : election::Catalog{};
  has_policies_ = std::ranges::any_of(deps_.desired.resources(), [](const auto& entry) {
    return entry.second.resource->backup.has_value();
  });
  std::erase_if(live_, [&](const auto& entry) {
    const auto job = records_.jobs.find(entry.first);
    return job == records_.jobs.end() || has_ended(job->second.state());
  });
  for (const auto& [instance, record] : deps_.desired.disk_records()) {
    if (record.abandoned && records_.histories.contains(record.resource.value))
      emptied_.insert(record.resource.value);
  }
  for (const auto& [name, history] : records_.histories) {
    const auto found = deps_.desired.resources().find({name});
    if (found != deps_.desired.resources().end() &&
        found->second.resource->ensure == Ensure::absent)
      emptied_.insert(name);
  }
  if (!records_.jobs.empty()) advance_soon();
}

// A verification may use the failover capacity, and gives it back when a VM needs it.
void BackupCoordinator::after_plan(const ClusterState& cluster, const Plan& plan) {
  if (records_.repositories.empty()) return;
  for (const Action& action : plan.actions) {
    if (empties_backed_up_disk(cluster, action))
      emptied_.insert(std::get<StartVm>(action.work).instance.resource.value);
  }
  std::set<InstanceName> without_capacity;
  for (const Blocked& blocked : plan.blocked) {
    if (blocked.reason.code == ReasonCode::insufficient_capacity)
      without_capacity.insert(blocked.instance);
  }
  const bool has_more = !std::ranges::includes(without_capacity_, without_capacity);
  without_capacity_ = std::move(without_capacity);
  for (const auto& [id, job] : records_.jobs) {
    if (job.state() != backup::RUNNING) continue;
    if (has_more && job.kind() == backup::VERIFY)
      cancel(id, "it was canceled because a VM needs the memory");
    for (int i = 0; i < job.parts_size(); ++i) {
      const auto host =
          std::ranges::find(cluster.hosts, HostId{job.parts(i).host()}, &HostView::id);
      const auto task = tasks_.find(task_id(job, i));
      const bool is_done = task != tasks_.end() && has_ended(task->second.status.state());
      if (!is_done && host != cluster.hosts.end() && host->state == HostState::lost)
        cancel(id, host->name + " was lost");
    }
  }
}

void BackupCoordinator::tick() {
  const Time now = deps_.executor.now();
  std::erase_if(tasks_,
                [&](const auto& task) { return now - task.second.wanted > query_kept_for; });
  advance();
}

void BackupCoordinator::cancel(const std::string& id, const std::string& reason) {
  if (live_[id].canceled.empty()) live_[id].canceled = reason;
  advance_soon();
}

void BackupCoordinator::advance_soon() {
  if (std::exchange(advance_pending_, true)) return;
  deps_.executor.post(lifetime_.bind([this] {
    advance_pending_ = false;
    advance();
  }));
}

// ---- Tasks

void BackupCoordinator::received(HostId from, const BackupMessage& bytes) {
  backup::Message message;
  if (!message.ParseFromString(bytes.bytes) || !message.has_status()) return;
  const backup::Status& status = message.status();
  const auto found = tasks_.find(status.id());
  if (found == tasks_.end() || found->second.host != from) return;
  Tracked& task = found->second;
  if (has_ended(task.status.state())) return;
  const bool is_unknown = status.state() == backup::STATE_UNSPECIFIED;
  const bool was_running = task.status.state() == backup::RUNNING;
  const bool is_first = !std::exchange(task.has_answered, true);
  task.answered = deps_.executor.now();
  task.status = status;
  if (is_unknown && was_running) {
    task.status.set_state(backup::FAILED);
    task.status.set_message("the agent was restarted");
  }
  if (has_ended(task.status.state()) || (is_unknown && is_first)) advance_soon();
}

// Starts or polls the task, and returns what is known of it. Without `make_task` it only polls.
const backup::Status& BackupCoordinator::track(const std::string& id, HostId host,
                                               const std::function<backup::Task()>& make_task,
                                               std::uint64_t free_memory_kib) {
  const Time now = deps_.executor.now();
  Tracked& task = tasks_.try_emplace(id, Tracked{host, {}, now}).first->second;
  task.wanted = now;
  if (has_ended(task.status.state())) return task.status;
  if (now - task.answered > task_silence_limit) {
    task.status.set_state(backup::FAILED);
    task.status.set_message("no response for " + format_duration(task_silence_limit) +
                            (task.has_answered ? "" : "; its agent may be too old for backups"));
    return task.status;
  }
  backup::Message message;
  if (make_task && task.has_answered && task.status.state() == backup::STATE_UNSPECIFIED) {
    *message.mutable_start() = make_task();
  } else {
    message.set_poll(id);
  }
  message.set_free_memory_kib(free_memory_kib);
  deps_.peers.send(task.host, BackupMessage{message.SerializeAsString()});
  return task.status;
}

const backup::Status* BackupCoordinator::query(HostId host, backup::Task task) {
  // Readers can ask for a list, and each one costs a process. Only the tasks of jobs have a dot.
  const auto running = std::ranges::count_if(tasks_, [](const auto& entry) {
    return entry.first.find('.') == std::string::npos && !has_ended(entry.second.status.state());
  });
  if (running >= running_queries_max && !tasks_.contains(task.id())) return nullptr;
  task.set_cluster(deps_.cluster_id);
  // No other leader has sent it, so the first poll is not needed.
  tasks_.try_emplace(task.id(), Tracked{host, {}, deps_.executor.now(), {}, true});
  const backup::Status& status = track(task.id(), host, [&] { return task; });
  return has_ended(status.state()) ? &status : nullptr;
}

backup::Task BackupCoordinator::task_of(Round& round, const backup::Job& job, int part) const {
  backup::Task task;
  task.set_id(task_id(job, part));
  task.set_kind(job.kind());
  *task.mutable_repository() = round.records.repositories[job.repository()];
  task.set_cluster(deps_.cluster_id);
  task.set_resource(job.kind() == backup::RESTORE ? job.source() : job.resource());
  task.set_backup(job.backup());
  task.set_time(job.started_at());
  task.set_sequence(job.sequence());
  task.set_clock_epoch(job.clock_epoch());
  task.set_origin(StateIndex(round.cluster()).host_name({job.parts(0).host()}));
  task.set_scheduled(job.user().empty());
  task.set_all_clusters(job.all_clusters());
  task.set_lineage(job.lineage());
  *task.mutable_confirmed() = job.confirmed();
  *task.mutable_part() = job.parts(part);
  task.set_part_index(static_cast<std::uint32_t>(part));
  task.set_part_count(static_cast<std::uint32_t>(job.parts_size()));
  if (const DesiredResource* desired = find_declared(round.cluster(), job.resource())) {
    set_keep_counts(task, *desired->resource);
    if (job.kind() != backup::PRUNE) *task.mutable_declaration() = to_declaration(*desired);
  }
  return task;
}

// ---- Jobs

backup::Job BackupCoordinator::make_job(const std::string& id, backup::Kind kind,
                                        const std::string& resource,
                                        const std::string& repository) const {
  backup::Job job;
  job.set_id(id.substr(0, 8));
  job.set_kind(kind);
  job.set_state(backup::WAITING);
  job.set_resource(resource);
  job.set_repository(repository);
  if (kind == backup::BACKUP) job.set_backup(job.id());
  job.set_created_at(deps_.wall_seconds());
  // A plain counter would repeat if the hosts' state were restored from a copy.
  job.set_sequence(job.created_at());
  for (const auto& [other_id, other] : records_.jobs) {
    job.set_number(std::max(job.number(), other.number() + 1));
    job.set_sequence(std::max(job.sequence(), other.sequence() + 1));
  }
  return job;
}

backup::Status BackupCoordinator::progress(const backup::Job& job) const {
  backup::Status sum;
  for (int i = 0; job.state() == backup::RUNNING && i < job.parts_size(); ++i) {
    const auto task = tasks_.find(task_id(job, i));
    if (task == tasks_.end() || task->second.status.state() != backup::RUNNING) continue;
    const backup::Status& status = task->second.status;
    if (sum.message().empty()) sum.set_message(status.message());
    sum.set_bytes(sum.bytes() + status.bytes());
    sum.set_done_bytes(sum.done_bytes() + std::min(status.done_bytes(), status.bytes()));
  }
  const auto live = live_.find(job.id());
  if (sum.message().empty() && live != live_.end()) sum.set_message(live->second.note);
  return sum;
}

void BackupCoordinator::advance() {
  const bool is_used = has_policies_ || !records_.jobs.empty() || !records_.histories.empty();
  // Each decision rests on the committed catalog. A commit calls this function again.
  if (!is_used || !deps_.may_act() || deps_.catalog.is_writing()) return;
  Round round{deps_, records_};
  end_lineages(round);
  follow_clock(round);
  std::vector<backup::Job> jobs;
  for (const auto& [id, job] : records_.jobs) jobs.push_back(job);
  std::ranges::stable_sort(jobs, {}, &backup::Job::number);
  for (const backup::Job& job : jobs) {
    if (job.state() == backup::WAITING) begin(round, job);
    if (job.state() == backup::RUNNING) follow(round, job);
    if (job.state() == backup::SWITCHING) await_switch(round, job);
  }
  schedule(round);
  collect_garbage(round);
  if (round.changes.empty()) return;
  std::vector<election::CatalogChange> changes;
  for (auto& [key, value] : round.changes) changes.push_back({key, std::move(value)});
  deps_.catalog.write(std::move(changes), [&events = deps_.events, &observer = deps_.observer,
                                           ended = round.ended](WriteOutcome outcome, auto&) {
    if (outcome != WriteOutcome::committed) return;
    for (const backup::Job& job : ended) {
      const bool failed = job.state() == backup::FAILED;
      events.add(failed ? "backup-failed" : "backup", job.resource(), job.message());
      for (const std::string& warning : job.warnings())
        events.add("backup", job.resource(), warning);
      if (failed) observer.backup_failed(job.resource(), job.message());
    }
  });
}

// The backups of empty disks must not displace the earlier ones.
void BackupCoordinator::end_lineages(Round& round) {
  for (const std::string& name : std::exchange(emptied_, {})) {
    const auto found = records_.histories.find(name);
    if (found == records_.histories.end() || found->second.lineage().empty()) continue;
    backup::History history = found->second;
    history.clear_lineage();
    round.put(name, history);
    emptied_.insert(name);  // Until the write is committed.
  }
}

// A jump of the clock must neither start a backup, which would displace an older one, nor delay
// one.
void BackupCoordinator::follow_clock(Round& round) {
  const std::int64_t offset = deps_.wall_seconds() - deps_.executor.now() / std::chrono::seconds(1);
  const std::int64_t jump = offset - std::exchange(clock_offset_, offset).value_or(offset);
  if (std::abs(jump) <= clock_tolerance) return;
  for (const auto& entry : records_.histories) {
    backup::History history = round.records.histories[entry.first];
    note_clock_jump(jump, history);
    round.put(entry.first, history);
  }
}

// A job and the time of its run are stored in one write, so that no leader skips or repeats it.
void BackupCoordinator::schedule(Round& round) {
  const std::int64_t now = deps_.wall_seconds();
  for (const auto& entry : deps_.desired.resources()) {
    const std::string& name = entry.first.value;
    const DesiredResource& desired = entry.second;
    const auto& policy = desired.resource->backup;
    if (!policy || desired.resource->ensure == Ensure::absent) continue;
    backup::History history = round.records.histories[name];
    const auto add = [&](backup::Kind kind, const std::string& id) {
      backup::Job job = make_job(deps_.random_id(), kind, name, policy->repository);
      if (!id.empty()) job.set_backup(id);
      round.put(job);
      round.put(name, history);
    };
    const auto has = [&](backup::Kind kind) {
      return round.has_job([&](auto& job) { return job.resource() == name && job.kind() == kind; });
    };
    if (has(backup::RESTORE) || !round.records.repositories.contains(policy->repository)) continue;
    const ScheduleState backups{history.backup_scheduled_at(), history.backup_failed_at(),
                                history.backup_failures()};
    const ScheduleState verifications{history.verify_scheduled_at(), history.verify_failed_at(),
                                      history.verify_failures()};
    if (history.prune_due() && !has(backup::PRUNE)) {
      history.set_prune_due(false);
      add(backup::PRUNE, "");
    } else if (is_run_due(policy->every, backup_first_retry, backups, now) &&
               !has(backup::BACKUP) && desired.resource->ensure == Ensure::running &&
               (backups.scheduled_at != 0 || is_provisioned(round.cluster(), desired))) {
      const std::int64_t delay =
          std::clamp<std::int64_t>(2 * policy->every, backup_delay_min, backup_delay_max);
      if (backups.scheduled_at != 0 && now - backups.scheduled_at > policy->every + delay)
        history.set_clock_epoch(history.clock_epoch() + 1);
      history.set_backup_scheduled_at(now);
      add(backup::BACKUP, "");
    } else if (is_run_due(policy->verify, verify_first_retry, verifications, now) &&
               history.repository() == policy->repository && !has(backup::VERIFY)) {
      history.set_verify_scheduled_at(now);
      add(backup::VERIFY, "");
    }
  }
}

bool BackupCoordinator::record_wait(const std::string& id, const std::string& wait_reason,
                                    Duration limit) {
  Live& live = live_[id];
  live.note = "waiting: " + wait_reason;
  if (!live.waiting_since) live.waiting_since = deps_.executor.now();
  return deps_.executor.now() - *live.waiting_since > limit;
}

void BackupCoordinator::begin(Round& round, backup::Job job) {
  Live& live = live_[job.id()];
  if (!live.canceled.empty()) return finish(round, job, live.canceled);
  if (!round.records.repositories.contains(job.repository()))
    return finish(round, job, "repository " + job.repository() + " was removed");
  std::ptrdiff_t backups = 0;
  for (const auto& [id, other] : round.records.jobs) {
    // Pruning must not remove the backup that a waiting job is about to read.
    const bool reads_later = other.state() == backup::WAITING && job.kind() == backup::PRUNE &&
                             other.kind() == backup::RESTORE;
    if (!is_in_progress(other) && !reads_later) continue;
    if (other.kind() == backup::BACKUP && job.kind() == backup::BACKUP) ++backups;
    if (!jobs_conflict(job, other) && backups < running_backups_max) continue;
    live = {"waiting for the " + describe_job(other)};
    return;
  }
  const Assignment assignment = assign_job(round.cluster(), job);
  if (!assignment.wait_reason.empty()) {
    if (assignment.permanent || record_wait(job.id(), assignment.wait_reason, job_begin_limit))
      finish(round, job, assignment.wait_reason);
    return;
  }
  live = {};
  job.mutable_parts()->Assign(assignment.parts.begin(), assignment.parts.end());
  job.mutable_warnings()->Assign(assignment.warnings.begin(), assignment.warnings.end());
  backup::History history = round.records.histories[job.resource()];
  if (job.kind() == backup::BACKUP && renew_lineage(round.cluster(), job, history)) {
    round.put(job.resource(), history);
    emptied_.erase(job.resource());
  }
  job.set_lineage(history.lineage());
  job.set_clock_epoch(history.clock_epoch());
  job.set_state(backup::RUNNING);
  job.set_started_at(deps_.wall_seconds());
  round.put(job);
}

void BackupCoordinator::follow(Round& round, backup::Job job) {
  std::string error = live_[job.id()].canceled;
  bool all_done = true;
  backup::Status result;
  std::set<std::string> running_seats;
  for (int i = 0; i < job.parts_size() && error.empty(); ++i) {
    const HostId host{job.parts(i).host()};
    const std::string seat = seat_of_part(deps_.desired, job, i);
    const bool may_start = running_seats.contains(seat) || running_seats.size() < running_seats_max;
    // The other tasks are polled too, because an earlier leader may have started them.
    std::function<backup::Task()> make_task;
    if (may_start) make_task = [&] { return task_of(round, job, i); };
    result = track(task_id(job, i), host, make_task,
                   job.kind() == backup::VERIFY ? spare_memory_kib(round.cluster(), host) : 0);
    if (may_start && !has_ended(result.state())) running_seats.insert(seat);
    job.set_unfrozen(job.unfrozen() || result.unfrozen());
    all_done = all_done && result.state() == backup::SUCCEEDED;
    job.set_added_bytes(job.added_bytes() + result.added_bytes());
    job.mutable_warnings()->MergeFrom(result.warnings());
    if (result.state() == backup::FAILED)
      error = "on " + StateIndex(round.cluster()).host_name(host) + ": " + result.message();
  }
  if (error.empty() && !all_done) return;
  if (job.kind() == backup::VERIFY && !result.backups().empty())
    job.set_backup(result.backups(0).id());
  if (error.empty() && job.kind() == backup::RESTORE) return switch_disks(round, std::move(job));
  for (int i = 0; i < job.parts_size() && !error.empty(); ++i) {
    backup::Message message;
    message.set_cancel(task_id(job, i));
    deps_.peers.send({job.parts(i).host()}, BackupMessage{message.SerializeAsString()});
  }
  if (!error.empty() && job.kind() == backup::RESTORE) error += ". No disk was replaced";
  finish(round, std::move(job), error, result);
}

// Several instances are switched while all are stopped, so that none sees another's newer data.
void BackupCoordinator::switch_disks(Round& round, backup::Job job) {
  const Switchover switchover = plan_switchover(round.cluster(), job);
  if (!switchover.wait_reason.empty()) {
    if (record_wait(job.id(), switchover.wait_reason, switchover_begin_limit))
      finish(round, job, switchover.wait_reason + ". No disk was replaced");
    return;
  }
  if (round.has_revision) return;
  for (const DiskRecord& record : switchover.records) {
    const election::CatalogChange change = store_disk_record(record);
    round.changes[change.key] = change.value;
  }
  const Ensure ensure = find_declared(round.cluster(), job.resource())->resource->ensure;
  if (job.parts_size() > 1 && ensure == Ensure::running) {
    set_ensure(round, job, Ensure::stopped);
    job.set_start(true);
    job.set_was_running(true);
  }
  job.set_state(backup::SWITCHING);
  round.put(job);
}

void BackupCoordinator::await_switch(Round& round, backup::Job job) {
  const Assignment open = check_switchover(round.cluster(), job);
  live_[job.id()].note = open.wait_reason;
  if (open.permanent && !job.was_running()) {
    return finish(round, job,
                  open.wait_reason + (job.start() ? ". The resource stays stopped" : ""));
  }
  if (round.has_revision) return;
  if (open.permanent) {  // A failed restore must not leave a service down that it found running.
    const DesiredResource* desired = find_declared(round.cluster(), job.resource());
    if (desired == nullptr) return finish(round, job, open.wait_reason);
    set_ensure(round, job, Ensure::running);
    return finish(round, job,
                  open.wait_reason +
                      ". The resource starts again, and only some of its VMs may have the "
                      "restored data. Run the restore again");
  }
  if (!open.wait_reason.empty()) return;
  if (job.start()) set_ensure(round, job, Ensure::running);
  finish(round, std::move(job), "");
}

void BackupCoordinator::set_ensure(Round& round, const backup::Job& job, Ensure ensure) const {
  Resource resource = *find_declared(round.cluster(), job.resource())->resource;
  if (std::exchange(resource.ensure, ensure) == ensure) return;
  const bool starts = ensure == Ensure::running;
  const Revision revision{0,
                          wall_clock(),
                          job.user(),
                          starts ? "started" : "stopped",
                          {"for the restore from backup " + job.backup()},
                          std::move(resource)};
  for (const auto& change : revise(catalog_, {revision})) round.changes[change.key] = change.value;
  round.has_revision = true;
}

void BackupCoordinator::finish(Round& round, backup::Job job, const std::string& error,
                               const backup::Status& result) {
  job.set_state(error.empty() ? backup::SUCCEEDED : backup::FAILED);
  job.set_message(error.empty() ? describe_success(job, result)
                                : describe_job(job) + " failed: " + error);
  job.clear_parts();
  const DesiredResource* desired = find_declared(round.cluster(), job.resource());
  if (desired != nullptr && uses_policy_repository(*desired, job)) {
    backup::History history = round.records.histories[job.resource()];
    note_result(job, result, deps_.wall_seconds(), deps_.cluster_id, history);
    round.put(job.resource(), history);
  }
  // Routine pruning would push the other jobs out of the list.
  const bool is_routine = job.kind() == backup::PRUNE && job.user().empty() && error.empty();
  if (!is_routine || !result.backups().empty()) round.ended.push_back(job);
  round.put(job);
  if (is_routine) round.changes[backup_job_key(job.id())] = std::nullopt;
}

void BackupCoordinator::collect_garbage(Round& round) const {
  for (const auto& [name, history] : records_.histories) {
    if (deps_.desired.resources().contains({name}) || deps_.desired.unreadable().contains({name}))
      continue;
    round.changes[backup_history_key(name)] = std::nullopt;
  }
  // Scheduled jobs do not push out the others, whose clients may not have seen the result yet.
  std::map<bool, std::set<std::pair<std::uint64_t, std::string>>> ended;
  for (const auto& [id, job] : records_.jobs) {
    if (has_ended(job.state())) ended[job.user().empty()].emplace(job.number(), id);
  }
  for (auto& [scheduled, jobs] : ended) {
    for (; jobs.size() > ended_jobs_max; jobs.erase(jobs.begin()))
      round.changes[backup_job_key(jobs.begin()->second)] = std::nullopt;
  }
}

}  // namespace cierzo
