#include "agent/leader/jobs/coordinator.hpp"

#include <algorithm>
#include <cstdlib>

#include "agent/leader/backup/assignment.hpp"
#include "agent/leader/backup/coordinator.hpp"
#include "agent/leader/jobs/claims.hpp"
#include "agent/leader/jobs/conflicts.hpp"
#include "agent/leader/jobs/scrubs.hpp"
#include "agent/leader/selftest/jobs.hpp"
#include "agent/leader/snapshots/coordinator.hpp"
#include "agent/leader/upgrade/upgrades.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"
#include "resources/desired/quarantine.hpp"
#include "resources/model/state_index.hpp"

namespace cierzo {
namespace {

constexpr Duration task_silence_limit = std::chrono::seconds(20);
constexpr Duration late_answer_limit = std::chrono::seconds(1);
constexpr Duration task_kept_for = std::chrono::minutes(1);
constexpr Duration failed_step_retry = std::chrono::minutes(1);
constexpr std::ptrdiff_t running_queries_max = 8;
constexpr std::size_t ended_jobs_max = 32;
// All open jobs may end at once, and their clients need some time to fetch the results.
constexpr std::size_t just_ended_jobs_max = 256;
constexpr std::int64_t just_ended_seconds = 60;
constexpr std::int64_t test_slot_wait_seconds = 600;
constexpr const char* recovery_error = "the cluster was recovered";

// One job at a time boots test VMs, and a limited token chooses how long the scripts of its own
// take. Returns a job of the schedule or of an unlimited user that has waited too long, or null.
const jobs::Job* find_starved_test(const JobRecords& records, const jobs::Job& running,
                                   std::int64_t now) {
  if (!running.is_by_limited_token() || !job_does(running, Use::boots_test_vms) ||
      running.state() != jobs::RUNNING)
    return nullptr;
  for (const auto& [id, other] : records) {
    if (job_does(other, Use::boots_test_vms) && !other.is_by_limited_token() &&
        other.state() == jobs::WAITING &&
        now - std::max(other.created_at(), running.started_at()) >= test_slot_wait_seconds)
      return &other;
  }
  return nullptr;
}

}  // namespace

std::set<ResourceName> find_resources_held_by_jobs(const election::Catalog& catalog) {
  std::set<ResourceName> names;
  for (const auto& [id, job] : records_under<jobs::Job>(catalog, job_key(""))) {
    if (job_does(job, Use::replaces_disks | Use::rescues) && !has_ended(job.state()))
      names.insert({job.has_request() ? job.request().resource() : job.resource()});
  }
  return names;
}

JobCoordinator::JobCoordinator(JobDependencies dependencies)
    : deps_(std::move(dependencies)), kinds_(make_job_kinds(*this, deps_)) {}

JobCoordinator::~JobCoordinator() = default;

void JobCoordinator::catalog_changed(const election::Catalog& catalog) {
  records_ = records_under<jobs::Job>(catalog, job_key(""));
  std::erase_if(records_,
                [&](const auto& job) { return !kinds_.contains(job.second.details_case()); });
  catalog_ = &catalog;
  former_jobs_.clear();
  std::map<std::string, jobs::Claim> claims;
  for (auto& [id, job] : records_) {
    if (has_ended(job.state())) continue;
    jobs::Claim known = value_or(claims_, id, job.claim());
    if (has(deps_.mutations, Mutation::rule_39_2_other_resource)) known.Clear();
    claims[id] = extend_claim(std::move(known), job, deps_.desired);
    // The recovered catalog may be old, and the job may have ended long ago. No kind and no handler
    // sees it as open. (rule 39.1: jobs of a former cluster)
    if (job.cluster() == deps_.cluster_id ||
        has(deps_.mutations, Mutation::rule_39_1_former_cluster))
      continue;
    former_jobs_[id] = job;
    if (job.state() == jobs::SWITCHING)
      job.set_hint("check which data the VMs of " + job.resource() +
                   " have, or repeat the command");
    job.set_state(jobs::FAILED);
    job.set_message(kind_of(job).describe_failure(former_jobs_[id], recovery_error));
  }
  claims_ = std::move(claims);
  const auto is_over = [&](const auto& entry) { return !claims_.contains(entry.first); };
  std::erase_if(transient_states_, is_over);
  std::erase_if(computations_, is_over);
  std::erase_if(failed_steps_, is_over);
  for (const auto& [details, kind] : kinds_) kind->catalog_changed(catalog);
  if (!records_.empty()) advance_soon();
}

void JobCoordinator::fill_cluster_state(ClusterState& cluster) const {
  cluster.jobs = {};
  for (const auto& [id, job] : records_) {
    if (has_ended(job.state())) continue;
    hold_instances(job, false, cluster);
    if (job.state() != jobs::RUNNING || job.has_snapshot()) continue;  // A snapshot is soon taken.
    for (const Intent& intent : intents_of(job)) {
      if ((intent.uses & Use::reads_vms) != 0)
        cluster.jobs.backing_up.insert({std::string(intent.resource)});
    }
  }
  for (const auto& [id, job] : former_jobs_) hold_instances(job, true, cluster);
  for (const auto& [details, kind] : kinds_) kind->fill_cluster_state(cluster);
}

// A job of a former cluster may have succeeded, so it holds only the instances without data.
// (rule 39.3: held VMs)
void JobCoordinator::hold_instances(const jobs::Job& job, bool is_former,
                                    ClusterState& cluster) const {
  const jobs::Claim& claim = claim_of(job);
  if (claim.held().empty() || !job_does(job, Use::replaces_disks) ||
      find_claimed(claim, job.resource(), deps_.desired) == nullptr ||
      has(deps_.mutations, Mutation::rule_39_3_unheld))
    return;
  const std::string holder =
      name_job(job) + (is_former ? ", until every host has joined or is confirmed lost" : "");
  for (const std::string& name : claim.held()) {
    if (!is_former || !has_data({name}, deps_.desired, cluster.observed))
      cluster.jobs.held.emplace(InstanceName{name}, holder);
  }
}

const jobs::Claim& JobCoordinator::claim_of(const jobs::Job& job) const {
  const jobs::Claim* known = find_value(claims_, job.id());
  return known ? *known : job.claim();
}

void JobCoordinator::add_claim(jobs::Job& job) const {
  if (election::format_level(*catalog_) < job_claims_level) return;
  jobs::Claim claim = extend_claim(value_or(claims_, job.id()), job, deps_.desired);
  if (!claim.declared().empty()) *job.mutable_claim() = std::move(claim);
}

bool JobCoordinator::is_shown_as_canceled(const jobs::Job& job) const {
  return was_canceled(job) && election::format_level(*catalog_) >= job_claims_level;
}

void JobCoordinator::after_plan(const ClusterState& cluster, const Plan& plan) {
  operations_ = find_operations(cluster, plan);
  for (const auto& [details, kind] : kinds_) kind->after_plan(cluster, plan);
  for (const auto& [id, job] : records_) {
    for (int i = 0; job.state() == jobs::RUNNING && i < job.parts_size(); ++i) {
      const HostView* host = find_by(cluster.hosts, &HostView::id, HostId{job.parts(i).host()});
      const auto task = tasks_.find(task_id(job, i));
      const bool is_done = task != tasks_.end() && has_ended(task->second.status.state());
      if (!is_done && host && host->state == HostState::lost && !outlives_host_loss(cluster, job))
        cancel(job, host->name + " was lost");
    }
    // The planner switches the disks, so only it knows what that waits for.
    if (job.state() != jobs::SWITCHING) continue;
    std::set<std::string_view> switched;
    for (const backup::Part& part : job.parts()) switched.insert(part.instance());
    const auto stalls_job = [&](const Blocked& blocked) {
      return blocked.reason.code != ReasonCode::action_in_progress &&
             switched.contains(blocked.instance.value);
    };
    const auto stalled = std::ranges::find_if(plan.blocked, stalls_job);
    transient_state(job).progress = stalled == plan.blocked.end() ? "" : stalled->reason.text;
  }
}

void JobCoordinator::after_status(const ClusterState& cluster, const Plan& plan,
                                  const std::vector<ResourceStatus>& status) {
  for (const auto& [details, kind] : kinds_) kind->after_status(cluster, plan, status);
}

void JobCoordinator::tick() {
  const Time now = deps_.executor.now();
  std::erase_if(tasks_, [&](const auto& task) { return now - task.second.wanted > task_kept_for; });
  run_round();
}

void JobCoordinator::advance_soon() {
  if (std::exchange(advance_pending_, true)) return;
  deps_.executor.post(lifetime_.bind([this] {
    advance_pending_ = false;
    // The next tick meets the same bug, and the leader contains it there.
    (void)catch_internal_error([this] {
      if (!deps_.may_act()) return;
      const std::string subject = controller_subject("jobs");
      const WorkScope scope(WorkKind::controller, subject);
      run_round();
    });
  }));
}

// ---- Tasks

void JobCoordinator::received(HostId from, const JobMessage& bytes) {
  jobs::Message message;
  if (!message.ParseFromString(bytes.bytes)) return;
  if (!message.has_status()) {
    for (const auto& [details, kind] : kinds_) kind->received(from, message);
    return;
  }
  const jobs::Status& status = message.status();
  const auto found = tasks_.find(status.id());
  if (found == tasks_.end() || found->second.host != from) return;
  TrackedTask& task = found->second;
  if (has_ended(task.status.state())) return;
  const bool is_unknown = status.state() == jobs::STATE_UNSPECIFIED;
  const bool was_running = task.status.state() == jobs::RUNNING;
  // The answer to a poll from before the task's start may arrive after a later answer.
  if (is_unknown && was_running && deps_.executor.now() - task.answered < late_answer_limit) return;
  const bool is_first = !std::exchange(task.has_answered, true);
  task.answered = deps_.executor.now();
  jobs::Output lines = std::move(*task.status.mutable_output());
  merge_output(lines, status.output());
  task.status = status;
  *task.status.mutable_output() = std::move(lines);
  if (is_unknown && was_running) {
    task.status.set_state(jobs::FAILED);
    task.status.set_message("the agent was restarted");
  }
  if (has_ended(task.status.state()) || (is_unknown && is_first)) advance_soon();
}

// Starts or polls the task, and returns what is known of it. Without `make_task` it only polls.
const jobs::Status& JobCoordinator::start_or_poll_task(const std::string& id, HostId host,
                                                       const std::function<jobs::Task()>& make_task,
                                                       std::uint64_t free_memory_kib, bool yields) {
  const Time now = deps_.executor.now();
  TrackedTask& task = tasks_.try_emplace(id, TrackedTask{host, {}, now}).first->second;
  // A host is not silent while nobody asks it, as in safe mode.
  if (now - std::exchange(task.wanted, now) > task_silence_limit / 2) task.answered = now;
  if (has_ended(task.status.state())) return task.status;
  if (now - task.answered > task_silence_limit) {
    task.status.set_state(jobs::FAILED);
    task.status.set_message("no response for " + format_duration(task_silence_limit));
    return task.status;
  }
  jobs::Message message;
  if (make_task && is_unknown_to_host(id)) {
    *message.mutable_start() = make_task();
    // This is the one place that every task passes, whichever kind of job captures a guest.
    const backup::Part& part = message.start().part();
    if (deps_.desired.stayed_frozen().contains(
            {part.source().empty() ? part.instance() : part.source()}))
      message.mutable_start()->mutable_part()->set_stayed_frozen(true);
  } else {
    message.set_poll(id);
    message.set_output_after(task.status.output().end());
  }
  message.set_free_memory_kib(free_memory_kib);
  message.set_yields(yields);
  deps_.peers.send(task.host, JobMessage{message.SerializeAsString()});
  return task.status;
}

const jobs::Status* JobCoordinator::run_query_task(HostId host, jobs::Task task) {
  // Readers can ask for a list, and each one costs a process. Only the tasks of jobs have a dot.
  const auto running = std::ranges::count_if(tasks_, [](const auto& entry) {
    return !entry.first.contains('.') && !has_ended(entry.second.status.state());
  });
  if (running >= running_queries_max && !tasks_.contains(task.id())) return nullptr;
  task.set_cluster(backups().cluster_id());
  // No other leader has sent it, so the first poll is not needed.
  tasks_.try_emplace(task.id(), TrackedTask{host, {}, deps_.executor.now(), {}, true});
  const jobs::Status& status = start_or_poll_task(task.id(), host, [&] { return task; });
  return has_ended(status.state()) ? &status : nullptr;
}

bool JobCoordinator::is_unknown_to_host(const std::string& id) const {
  const TrackedTask& task = tasks_.at(id);
  return task.has_answered && task.status.state() == jobs::STATE_UNSPECIFIED;
}

void JobCoordinator::cancel_tasks(const jobs::Job& job) {
  for (int i = 0; i < job.parts_size(); ++i) {
    jobs::Message message;
    message.set_cancel(task_id(job, i));
    deps_.peers.send({job.parts(i).host()}, JobMessage{message.SerializeAsString()});
  }
}

// ---- Jobs

jobs::Job JobCoordinator::make_job(const std::string& id, jobs::Kind kind) const {
  jobs::Job job;
  job.set_id(id.substr(0, 8));
  job.set_kind(kind);
  job.set_cluster(deps_.cluster_id);
  job.set_state(jobs::WAITING);
  job.set_created_at(deps_.wall_seconds());
  // A plain counter would repeat if the hosts' state were restored from a copy.
  job.set_sequence(job.created_at());
  for (const auto& [other_id, other] : records_) {
    job.set_number(std::max(job.number(), other.number() + 1));
    job.set_sequence(std::max(job.sequence(), other.sequence() + 1));
  }
  return job;
}

jobs::Status JobCoordinator::progress(const jobs::Job& job) const {
  jobs::Status sum;
  for (int i = 0; job.state() == jobs::RUNNING && i < job.parts_size(); ++i) {
    const auto task = tasks_.find(task_id(job, i));
    if (task == tasks_.end() || task->second.status.state() != jobs::RUNNING) continue;
    const jobs::Status& status = task->second.status;
    if (sum.message().empty()) sum.set_message(status.message());
    if (sum.progress().empty()) sum.set_progress(status.progress());
    sum.set_bytes(sum.bytes() + status.bytes());
    sum.set_done_bytes(sum.done_bytes() + std::min(status.done_bytes(), status.bytes()));
  }
  const auto live = transient_states_.find(job.id());
  if (live != transient_states_.end() && (sum.message().empty() || live->second.yields))
    sum.set_message(live->second.note);
  if (live != transient_states_.end() && sum.progress().empty())
    sum.set_progress(live->second.progress);
  if (sum.message().empty() && records_.contains(job.id()) && !deps_.may_act())
    sum.set_message("waiting: the leader takes no steps of jobs now; see: agentctl status");
  return sum;
}

const jobs::Output& JobCoordinator::output(const jobs::Job& job) const {
  const auto task = tasks_.find(task_id(job, 0));
  const bool has_lines = task != tasks_.end() && task->second.status.output().end() > 0;
  return has_lines ? task->second.status.output() : job.output();
}

std::vector<std::string> JobCoordinator::ordered_ids() const {
  std::vector<std::string> ids;
  for (const auto& [id, job] : records_) ids.push_back(id);
  std::ranges::stable_sort(ids, {},
                           [&](const std::string& id) { return records_.at(id).number(); });
  return ids;
}

Computation& JobCoordinator::computation(const jobs::Job& job) {
  const auto wake = [this, id = job.id()] {
    if (const std::string& error = computations_.at(id).error(); !error.empty())
      cancel(records_.at(id), error);
    advance_soon();
  };
  return computations_.try_emplace(job.id(), deps_.executor, wake).first->second;
}

void JobCoordinator::cancel(const jobs::Job& job, const std::string& reason) {
  if (!transient_state(job).canceled.empty()) return;
  transient_state(job).canceled = reason;
  advance_soon();
}

std::string JobCoordinator::cancel_reason(const jobs::Job& job) {
  return job.canceled().empty() ? transient_state(job).canceled : job.canceled();
}

bool JobCoordinator::record_wait(const jobs::Job& job, const std::string& wait_reason,
                                 Duration limit) {
  TransientState& known = transient_state(job);
  known.note = "waiting: " + wait_reason;
  if (!known.waiting_since) known.waiting_since = deps_.executor.now();
  return deps_.executor.now() - *known.waiting_since > limit;
}

void JobCoordinator::run_round() {
  // Each decision rests on the committed catalog. A commit calls this function again.
  if (catalog_ == nullptr || !deps_.may_act() || deps_.catalog.is_writing()) return;
  JobRound round{*this, deps_, *catalog_, records_};
  end_former_jobs(round);
  for (const auto& [details, kind] : kinds_) kind->begin_round(round);
  for (const std::string& id : ordered_ids()) {
    const jobs::Job& job = records_.at(id);
    if (const jobs::Job* starved = find_starved_test(records_, job, deps_.wall_seconds())) {
      transient_state(job).canceled = "it was canceled because a " + kind_name(starved->kind()) +
                                      " job has waited too long for its turn; try again later";
    }
    if (!has_ended(job.state()) && !take_contained_step(round, job)) return advance_soon();
  }
  release_instances(round);
  for (const auto& [details, kind] : kinds_) kind->end_round(round);
  expire_jobs(round);
  if (round.changes.empty()) return;
  std::vector<election::CatalogChange> changes;
  for (auto& [key, value] : round.changes) changes.push_back({key, std::move(value)});
  deps_.catalog.write(
      std::move(changes),
      lifetime_.bind([this, ended = round.ended](WriteOutcome outcome, const std::string&) {
        if (outcome != WriteOutcome::committed) return;
        for (const jobs::Job& job : ended) kind_of(job).announce_end(job);
      }));
}

// The hosts may not have joined yet, and only their reports show which held instances have data.
void JobCoordinator::end_former_jobs(JobRound& round) {
  const auto has_reported = [](const HostView& host) {
    return host.inventory_known || host.state == HostState::lost;
  };
  for (const auto& [id, job] : former_jobs_) {
    if (!claim_of(job).held().empty() && !std::ranges::all_of(round.cluster().hosts, has_reported))
      continue;
    cancel_tasks(job);
    kind_of(job).end_for_recovery(round, job);
    round.finish(records_.at(id), jobs::FAILED, records_.at(id).message());
  }
}

void JobCoordinator::release_instances(JobRound& round) const {
  for (const jobs::Job& job : round.ended) {
    const jobs::Claim& claim = claim_of(job);
    if (claim.held().empty()) continue;
    for (auto& [key, value] :
         release_held_instances(claim, records_.at(job.id()), job.state() == jobs::SUCCEEDED,
                                deps_.desired, round.cluster().observed))
      round.changes.try_emplace(key, std::move(value));
  }
}

std::string JobCoordinator::find_obstacle(const JobRound& round, const jobs::Job& job) {
  if (!has(deps_.mutations, Mutation::rule_39_2_other_resource)) {
    if (std::string why = why_claim_is_void(claim_of(job), job, deps_.desired); !why.empty())
      return why;
  }
  if (std::string why = cancel_reason(job); !why.empty()) return why;
  const jobs::Job* other = find_superseding_job(job, round.jobs);
  return other ? "it gave way to " + name_job(*other) : "";
}

// Every job passes these checks before each step of its kind. (rule 39: life cycle of jobs)
void JobCoordinator::take_step(JobRound& round, const jobs::Job& job) {
  JobKind& kind = kind_of(job);
  if (job.state() == jobs::DELETING) return kind.advance(round, job);
  jobs::Job claimed = job;
  add_claim(claimed);
  if (claimed.claim().SerializeAsString() != job.claim().SerializeAsString()) round.put(claimed);
  if (const std::string why = find_obstacle(round, job); !why.empty())
    return kind.abort(round, job, why);
  if (!has_begun(job)) {
    // A job that has ended in this round may have changed records that this one must see.
    const jobs::Job* awaited = find_awaited_job(job, round.jobs);
    if (!awaited) awaited = find_awaited_job(job, records_);
    if (awaited) {
      transient_state(job) = {"waiting for " + name_job(*awaited)};
      return;
    }
  }
  kind.advance(round, job);
}

// Returns false after an exception, which spoils the round. The job is then canceled, so that its
// kind cleans up, and it ends without that if the next step fails too. A job that is switching
// disks only waits, because its end would let VMs start on a mix of old and new data.
bool JobCoordinator::take_contained_step(JobRound& round, const jobs::Job& job) {
  FailedSteps& failed = failed_steps_[job.id()];
  const bool must_last = job.state() == jobs::SWITCHING;
  if (must_last && failed.count > 0 && deps_.executor.now() < failed.last + failed_step_retry)
    return true;
  if (!must_last && failed.count > 1) {
    cancel_tasks(job);
    round.finish(job, jobs::FAILED, cancel_reason(job));
    return true;
  }
  const auto error = catch_internal_error([&] {
    const DesiredResource* desired = deps_.desired.find({job.resource()});
    if (desired == nullptr) return take_step(round, job);
    const WorkScope scope = planning_scope(*desired);
    take_step(round, job);
  });
  if (!error) return true;
  failed = {failed.count + 1, deps_.executor.now()};
  transient_state(job).note = "internal error: " + error->text;
  if (!must_last) cancel(job, transient_state(job).note);
  return false;
}

// Scheduled jobs do not push out the others, whose clients may not have seen the result yet.
void JobCoordinator::expire_jobs(JobRound& round) const {
  std::map<bool, std::vector<const jobs::Job*>> ended;
  std::uint64_t newest = 0;  // The newest job stays, because make_job() counts on from it.
  for (const auto& [id, job] : records_) {
    if (has_ended(job.state()) && !former_jobs_.contains(id))
      ended[job.user().empty()].push_back(&job);
    newest = std::max(newest, job.number());
  }
  for (auto& [scheduled, list] : ended) {
    std::ranges::stable_sort(list, std::greater{}, &jobs::Job::end_number);
    for (std::size_t i = ended_jobs_max; i < list.size(); ++i) {
      const jobs::Job& job = *list[i];
      const bool may_be_awaited =
          !scheduled && i < just_ended_jobs_max &&
          std::abs(deps_.wall_seconds() - job.ended_at()) < just_ended_seconds;
      if (!may_be_awaited && job.number() != newest)
        round.changes[job_key(job.id())] = std::nullopt;
    }
  }
}

BackupCoordinator& JobCoordinator::backups() const {
  return static_cast<BackupCoordinator&>(*kinds_.at(jobs::Job::kBackup));
}

const SnapshotCoordinator& JobCoordinator::snapshots() const {
  return static_cast<SnapshotCoordinator&>(*kinds_.at(jobs::Job::kSnapshot));
}

const Scrubs& JobCoordinator::scrubs() const {
  return static_cast<Scrubs&>(*kinds_.at(jobs::Job::kScrub));
}

const SelftestJobs& JobCoordinator::selftests() const {
  return static_cast<SelftestJobs&>(*kinds_.at(jobs::Job::kSelftest));
}

Upgrades& JobCoordinator::upgrades() const {
  return static_cast<Upgrades&>(*kinds_.at(jobs::Job::kUpgrade));
}

}  // namespace cierzo
