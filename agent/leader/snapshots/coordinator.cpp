#include "agent/leader/snapshots/coordinator.hpp"

#include <algorithm>

#include "agent/leader/jobs/claims.hpp"
#include "agent/leader/jobs/conflicts.hpp"
#include "agent/leader/snapshots/assignment.hpp"
#include "agent/leader/snapshots/recovered.hpp"
#include "manifests/join.hpp"
#include "resources/common/text.hpp"
#include "resources/storage/records.hpp"

namespace cierzo {
namespace {

// How long a job waits for VMs to run or to stop, for reports, and for a deletion. Waiting for
// other jobs has no limit, and neither has a rollback that has begun to change disks.
constexpr Duration snapshot_begin_limit = std::chrono::minutes(5);
constexpr Duration rollback_stop_limit = std::chrono::minutes(30);
constexpr Duration snapshot_report_limit = std::chrono::seconds(30);
constexpr Duration snapshot_deletion_limit = std::chrono::minutes(1);
constexpr std::size_t snapshot_instances_max = 16;  // At a time. Each task has a thread.

// "snapshot a of shop", "rollback of shop to snapshot a"
std::string describe_snapshot_job(const jobs::Job& job) {
  const std::string& name = job.snapshot().taken().name();
  if (job.kind() == jobs::SNAPSHOT)
    return "snapshot " + (name.empty() ? "" : name + " ") + "of " + subject_of(job);
  if (job.kind() == jobs::SNAPSHOT_DELETE)
    return "deletion of snapshot " + job.snapshot().target().name() + " of " + job.resource();
  return "rollback of " + subject_of(job) + " to snapshot " + job.snapshot().target().name();
}

std::string rollback_command(const jobs::Job& job, const jobs::Snapshot& to) {
  return "agentctl snapshot rollback " + subject_of(job) + " " + to.name();
}

std::set<InstanceName> instances_of_parts(const jobs::Job& job) {
  std::set<InstanceName> names;
  for (const backup::Part& part : job.parts()) names.insert({part.instance()});
  return names;
}

Rollback rollback_of(const jobs::Job& job) {
  Rollback rollback{job.id(), job.snapshot().target().id(), job.snapshot().target().name(),
                    {},       {job.only_instance()},        job.snapshot().accepts_damage()};
  if (job.state() == jobs::SWITCHING) rollback.instances = instances_of_parts(job);
  return rollback;
}

// Returns an instance of the job that has or may have a VM, or null.
const Instance* find_unstopped(const ClusterState& cluster, const DesiredResource& desired,
                               const jobs::Job& job) {
  const StateIndex index(cluster);
  for (const Instance& instance : desired.instances) {
    if (!includes_instance(job, instance.name.value)) continue;
    const Copies copies = index.copies(instance);
    if (!copies.live.empty() || !copies.arrivals.empty() || !copies.unknown.empty() ||
        index.in_flight(instance.name)) {
      return &instance;
    }
  }
  return nullptr;
}

void finish_snapshot_job(JobRound& round, jobs::Job job, jobs::State end, const std::string& text) {
  job.clear_parts();
  round.finish(std::move(job), end, text);
}

}  // namespace

RollbackPlan plan_rollback_to(const ClusterState& cluster, const StateIndex& index,
                              const DesiredResource& desired, const jobs::Snapshot& snapshot,
                              const std::string& only_instance, bool accepts_damage) {
  std::set<InstanceName> covered;
  for (const std::string& name : snapshot.instances()) covered.insert({name});
  RollbackPlan planned = plan_rollback(cluster, index, desired, snapshot.id(), covered,
                                       {only_instance}, accepts_damage);
  if (planned.needs_earlier_manifest) {
    planned.hint = "return to the image and the volumes of that time first: agentctl rollback " +
                   snapshot.resource() + " --revision " + std::to_string(snapshot.revision());
  }
  return planned;
}

// ---- Records

void SnapshotCoordinator::catalog_changed(const election::Catalog& catalog) {
  records_ = records_under<jobs::Snapshot>(catalog, snapshot_key(""));
  SnapshotCatalog known;
  // A record that cannot be read keeps its snapshot too.
  for (const CatalogEntry& entry : entries_under(catalog, snapshot_key(""))) {
    const jobs::Snapshot* record = find_value(records_, entry.name);
    known.names[entry.name] = record ? record->name() : entry.name;
    if (record == nullptr) continue;
    for (const jobs::Snapshot::Copy& copy : record->suspect())
      known.suspect.emplace(entry.name, InstanceName{copy.instance()}, HostId{copy.host()});
    for (const std::string& volume : record->volumes()) known.volumes.emplace(entry.name, volume);
  }
  for (const auto& [id, job] : jobs_.records()) {
    const bool is_at_work = job.state() == jobs::RUNNING || job.state() == jobs::SWITCHING;
    if (!is_at_work || !job_does(job, Use::works_on_disks) || job.kind() == jobs::SNAPSHOT_DELETE)
      continue;
    known.busy.insert({job.resource()});
    if (job.has_clone()) known.busy.insert({job.clone().source()});
    if (job.snapshot().has_taken()) known.names[id] = job.snapshot().taken().name();
    if (job.kind() == jobs::SNAPSHOT_ROLLBACK &&
        (deps_.desired.unreadable().contains({job.resource()}) ||
         find_claimed(jobs_.claim_of(job), job.resource(), deps_.desired)))
      known.rollbacks[{job.resource()}] = rollback_of(job);
  }
  unsearched_ = read_unsearched_hosts(catalog);
  for (const auto& [resource, hosts] : unsearched_)
    known.unsearched.insert(hosts.begin(), hosts.end());
  for_planner_ = std::make_shared<const SnapshotCatalog>(std::move(known));
}

void SnapshotCoordinator::fill_cluster_state(ClusterState& cluster) const {
  cluster.jobs.snapshots = for_planner_;
}

std::vector<const jobs::Snapshot*> SnapshotCoordinator::list(const std::string& resource) const {
  std::vector<const jobs::Snapshot*> found;
  for (const auto& [id, record] : records_) {
    if (resource.empty() || record.resource() == resource) found.push_back(&record);
  }
  std::ranges::stable_sort(found, {}, &jobs::Snapshot::number);
  return found;
}

const jobs::Snapshot* SnapshotCoordinator::find(const std::string& resource,
                                                const std::string& name) const {
  for (const auto& [id, record] : records_) {
    if (record.resource() == resource && record.name() == name) return &record;
  }
  return nullptr;
}

std::string SnapshotCoordinator::check_new_name(const std::string& resource,
                                                const std::string& name) const {
  if (find(resource, name) != nullptr) return resource + " already has a snapshot " + name;
  if (list(resource).size() < snapshots_max) return {};
  return resource + " already has " + counted(list(resource).size(), "snapshot") +
         ", and the limit is " + std::to_string(snapshots_max);
}

std::string SnapshotCoordinator::unused_name(const std::string& resource, const std::string& stem,
                                             bool is_numbered) const {
  for (int number = 1;; ++number) {
    const std::string name =
        number == 1 && !is_numbered ? stem : stem + "-" + std::to_string(number);
    if (find(resource, name) == nullptr) return name;
  }
}

// ---- Jobs

void SnapshotCoordinator::announce_end(const jobs::Job& job) const {
  deps_.events.add("job", job.resource(), job.message());
}

void SnapshotCoordinator::after_plan(const ClusterState& cluster, const Plan& /*plan*/) {
  is_search_due_ = std::ranges::any_of(for_planner_->unsearched, [&](HostId host) {
    return !may_have_unlisted_snapshots(cluster, host);
  });
}

// Adopts the forgotten snapshots of the hosts that were missing when a recovered resource was
// applied, as soon as those hosts have reported.
void SnapshotCoordinator::search_returned_hosts(JobRound& round) const {
  const ClusterState& cluster = round.cluster();
  for (const auto& [name, hosts] : unsearched_) {
    std::set<HostId> returned, missing;
    for (const HostId host : hosts)
      (may_have_unlisted_snapshots(cluster, host) ? missing : returned).insert(host);
    if (returned.empty() || cluster.unreadable.contains(name)) continue;
    std::vector<election::CatalogChange> changes;
    for (const DesiredResource& desired : cluster.desired) {
      const Resource& resource = *desired.resource;
      if (resource.name != name && std::ranges::count(resource.former_names, name) == 0) continue;
      std::ranges::move(
          search_for_snapshots(desired, cluster, returned, records_, deps_.wall_seconds()),
          std::back_inserter(changes));
    }
    changes.push_back(store_unsearched_hosts(name, missing));
    // A deletion in this round wins.
    for (const auto& [key, value] : changes) round.changes.emplace(key, value);
  }
}

// Deletes the records of deleted resources, and adds those of forgotten snapshots.
void SnapshotCoordinator::end_round(JobRound& round) {
  for (const auto& [id, record] : records_) {
    const DesiredResource* desired = deps_.desired.find({record.resource()});
    const bool is_deleted = desired ? desired->resource->ensure == Ensure::absent
                                    : !deps_.desired.unreadable().contains({record.resource()});
    if (is_deleted) round.changes[snapshot_key(id)] = std::nullopt;
  }
  if (std::exchange(is_search_due_, false)) search_returned_hosts(round);
}

void SnapshotCoordinator::advance(JobRound& round, jobs::Job job) {
  if (const std::string why = why_unusable(deps_.desired.unreadable(), job.resource());
      !why.empty())
    return abort(round, job, why);
  const DesiredResource* desired = find_declared(round.cluster(), job.resource());
  if (desired == nullptr) return fail(round, job, job.resource() + " was deleted");
  Step step{round, std::move(job), *desired};
  if (step.job.state() == jobs::WAITING) return begin_job(step);
  if (step.job.state() == jobs::SWITCHING) return await_rollback(step);
  if (step.job.kind() == jobs::SNAPSHOT_ROLLBACK) return prepare_rollback(step);
  if (step.job.kind() == jobs::SNAPSHOT_DELETE) return await_deletion(step, false);
  if (!poll_tasks(step)) return;
  store_snapshot(step);
  finish_snapshot_job(round, step.job, jobs::SUCCEEDED,
                      describe_snapshot_job(step.job) + " is complete");
}

void SnapshotCoordinator::abort(JobRound& round, jobs::Job job, const std::string& error) {
  const std::string unusable = why_unusable(deps_.desired.unreadable(), job.resource());
  if (job.state() == jobs::SWITCHING && !unusable.empty()) {
    // Only this job keeps the VMs from starting on disks that are partly rolled back.
    jobs_.transient_state(job).note = "waiting: " + unusable;
    return;
  }
  const DesiredResource* desired = unusable.empty() ? round.resource_of(job) : nullptr;
  if (desired && job.state() == jobs::SWITCHING) return stop_and_fail(round, job, error);
  if (!desired || job.kind() != jobs::SNAPSHOT_DELETE || job.state() != jobs::RUNNING) {
    if (job.state() == jobs::RUNNING && !round.end_tasks(job)) return jobs_.cancel(job, error);
    if (!job.canceled().empty()) job.clear_hint();  // It is advice for a failure.
    return fail(round, job, error);
  }
  Step step{round, std::move(job), *desired};
  await_deletion(step, true);
}

// The record is gone, so the planner deletes the copies whether the job waits for that or not.
void SnapshotCoordinator::await_deletion(Step& step, bool is_canceled) {
  const Assignment left =
      check_deletion(step.round.cluster(), step.desired, step.job.snapshot().target().id());
  if (!left.wait_reason.empty() && !is_canceled &&
      !jobs_.record_wait(step.job, left.wait_reason, snapshot_deletion_limit))
    return;
  add_job_warnings(step.job, left.warnings);
  finish_snapshot_job(step.round, step.job, jobs::SUCCEEDED,
                      describe_snapshot_job(step.job) + " is complete");
}

void SnapshotCoordinator::begin_job(Step& step) {
  jobs::Job& job = step.job;
  const ClusterState& cluster = step.round.cluster();
  if (job.kind() == jobs::SNAPSHOT) {
    const std::string problem = check_new_name(job.resource(), job.snapshot().taken().name());
    if (!problem.empty()) return fail(step.round, job, problem);
    std::set<InstanceName> all;
    for (const Instance& instance : step.desired.instances) {
      if (includes_instance(job, instance.name.value)) all.insert(instance.name);
    }
    const bool stopped = step.desired.resource->ensure == Ensure::stopped;
    const Assignment assignment = assign_snapshot(cluster, step.desired, all, stopped);
    job.set_hint("see: agentctl status. A stopped resource can get a snapshot too");
    if (wait_or_abort(step.round, job, assignment, snapshot_begin_limit)) return;
    job.clear_hint();
    begin_tasks(step, assignment);
    if (job.parts().empty()) {
      const bool has_cause = all.size() == 1 && !assignment.warnings.empty();
      return fail(step.round, job,
                  has_cause ? assignment.warnings.front() : "no instance has a disk for it");
    }
  } else if (!records_.contains(job.snapshot().target().id())) {
    return fail(step.round, job, "the snapshot was deleted");
  } else if (job.kind() == jobs::SNAPSHOT_DELETE) {
    step.round.changes[snapshot_key(job.snapshot().target().id())] = std::nullopt;
  } else if (const RollbackPlan planned =
                 plan_rollback_to(cluster, StateIndex(cluster), step.desired,
                                  records_.at(job.snapshot().target().id()), job.only_instance(),
                                  job.snapshot().accepts_damage());
             !planned.problem.empty()) {
    job.set_hint(planned.hint);
    return fail(step.round, job, planned.problem);
  }
  jobs_.transient_state(job) = {};
  job.set_state(jobs::RUNNING);
  job.set_started_at(deps_.wall_seconds());
  step.round.put(job);
}

void SnapshotCoordinator::begin_tasks(Step& step, const Assignment& assignment) {
  jobs::Job& job = step.job;
  job.mutable_parts()->Assign(assignment.parts.begin(), assignment.parts.end());
  add_job_warnings(job, assignment.warnings);
  jobs::Snapshot& snapshot = *job.mutable_snapshot()->mutable_taken();
  snapshot.set_created_at(deps_.wall_seconds());
  snapshot.set_revision(step.desired.resource->revision);
  if (!snapshot.name().empty()) return;
  snapshot.set_name(
      job.kind() == jobs::SNAPSHOT_ROLLBACK
          ? unused_name(job.resource(), "undo", true)
          : unused_name(job.resource(), "revision-" + std::to_string(snapshot.revision()), false));
}

jobs::Task SnapshotCoordinator::make_task(const Step& step, int index) const {
  const jobs::Job& job = step.job;
  jobs::Task task;
  task.set_id(task_id(job, index));
  task.set_kind(jobs::SNAPSHOT);
  task.set_snapshot(job.id());
  *task.mutable_part() = job.parts(index);
  if (task.part().replica() == 0) *task.mutable_declaration() = to_declaration(step.desired);
  for (int other = 0; other < job.parts_size(); ++other) {
    if (other != index && job.parts(other).instance() == task.part().instance())
      (*task.mutable_partners())[static_cast<std::uint32_t>(other)] = job.parts(other);
  }
  return task;
}

// Returns true once all tasks have succeeded, and their hosts report the snapshot. The job then has
// their results. If one task fails, so does the job, and the planner deletes what the others took.
bool SnapshotCoordinator::poll_tasks(Step& step) {
  jobs::Job& job = step.job;
  const ClusterState& cluster = step.round.cluster();
  const auto may_start = [&](int part, std::span<const int> unfinished) {
    std::set<std::string> running{job.parts(part).instance()};
    for (const int other : unfinished) running.insert(job.parts(other).instance());
    return running.size() <= snapshot_instances_max;
  };
  const PolledParts polled =
      step.round.poll_parts(job, {[&](int part) { return make_task(step, part); }, may_start});
  if (!polled.error.empty()) {
    fail(step.round, job, polled.error);
    return false;
  }
  const Assignment checked = check_snapshot(cluster, step.desired, job);
  if (!polled.all_succeeded && !checked.permanent) return false;
  if (wait_or_abort(step.round, job, checked, snapshot_report_limit)) return false;
  add_job_warnings(job, polled.warnings);
  if (job.kind() == jobs::SNAPSHOT) add_job_warnings(job, checked.warnings);
  job.mutable_snapshot()->mutable_taken()->set_unfrozen(
      std::ranges::any_of(polled.statuses, &jobs::Status::unfrozen));
  return true;
}

void SnapshotCoordinator::store_snapshot(Step& step) const {
  const jobs::Job& job = step.job;
  jobs::Snapshot snapshot = job.snapshot().taken();
  snapshot.set_id(job.id());
  snapshot.set_resource(job.resource());
  snapshot.set_user(job.user());
  snapshot.set_only_instance(job.only_instance());
  for (const InstanceName& name : instances_of_parts(job)) snapshot.add_instances(name.value);
  std::set<std::string> volumes;
  for (const HostView& host : step.round.cluster().hosts) {
    for (const SnapshotHolder& holder : host.snapshot_holders) {
      const SnapshotFiles files = value_or(holder.snapshots, job.id());
      for (const std::string& volume : files.volumes) {
        if (!volume.empty()) volumes.insert(holder.instance.value + "/" + volume);
      }
    }
  }
  snapshot.mutable_volumes()->Assign(volumes.begin(), volumes.end());
  for (const auto& [id, other] : records_)
    snapshot.set_number(std::max(snapshot.number(), other.number() + 1));
  step.round.changes[snapshot_key(job.id())] = snapshot.SerializeAsString();
}

// The planner stops the VMs because this job is running. No disk changes before the last write
// here.
void SnapshotCoordinator::prepare_rollback(Step& step) {
  jobs::Job& job = step.job;
  const ClusterState& cluster = step.round.cluster();
  if (!job.parts().empty() && !poll_tasks(step)) return;
  if (const Instance* unstopped = find_unstopped(cluster, step.desired, job)) {
    (void)wait_or_abort(step.round, job,
                        {.wait_reason = unstopped->name.value + " has not stopped"},
                        rollback_stop_limit);
    return;
  }
  if (!records_.contains(job.snapshot().target().id()))
    return fail(step.round, job, "the snapshot is gone");
  const RollbackPlan planned = plan_rollback_to(
      cluster, StateIndex(cluster), step.desired, records_.at(job.snapshot().target().id()),
      job.only_instance(), job.snapshot().accepts_damage());
  if (!planned.problem.empty()) {
    job.set_hint(planned.hint);
    return fail(step.round, job, planned.problem);
  }
  if (wait_or_abort(step.round, job, {.wait_reason = planned.wait_reason}, rollback_stop_limit))
    return;
  if (job.snapshot().has_taken() && job.parts().empty()) {
    const Assignment undo = assign_snapshot(cluster, step.desired, planned.instances, true);
    job.set_hint(
        "repeat the command; if the present disks cannot get a snapshot, --no-undo gives them up");
    if (wait_or_abort(step.round, job, undo, rollback_stop_limit)) return;
    begin_tasks(step, undo);
    jobs_.transient_state(job) = {};
    if (!job.parts().empty()) return step.round.put(job);
    job.mutable_snapshot()->clear_taken();
  }
  if (job.snapshot().has_taken()) store_snapshot(step);
  for (const DiskRecord& record : planned.records) step.round.store(record);
  job.clear_parts();
  for (const InstanceName& name : planned.instances) job.add_parts()->set_instance(name.value);
  add_job_warnings(job, planned.warnings);
  job.clear_hint();
  job.set_state(jobs::SWITCHING);
  step.round.put(job);
}

void SnapshotCoordinator::await_rollback(Step& step) {
  using State = RollbackProgress::State;
  jobs::Job& job = step.job;
  const ClusterState& cluster = step.round.cluster();
  const StateIndex index(cluster);
  const DiskRecords records(cluster, index);
  const Rollback rollback = rollback_of(job);
  std::vector<std::string> failures;
  std::string note;
  bool has_failed = false;
  for (const InstanceName& name : rollback.instances) {
    const Instance* instance = find_instance(step.desired, name.value);
    RollbackProgress progress{State::failed, "it was scaled in or removed"};
    if (instance != nullptr)
      progress =
          check_rollback(cluster, index, step.desired, *instance, records.of(*instance), rollback);
    if (progress.state == State::failed) {
      failures.push_back(name.value + " was not rolled back: " + progress.text);
      if (instance == nullptr) continue;
      // A stateless instance can do with its present data, but not with a disk that cannot start.
      has_failed = has_failed || instance->stateful ||
                   has_interrupted_rollback(cluster, index, *instance, records.of(*instance));
    } else if (progress.state != State::finished) {
      note = name.value + ": " + progress.text;
    }
  }
  jobs_.transient_state(job).note = note;
  if (!note.empty()) return;
  if (has_failed || failures.size() == rollback.instances.size())
    return stop_and_fail(step.round, job, manifests::join(abridge_warnings(failures), "; "));
  add_job_warnings(job, failures);
  const std::string undo =
      job.snapshot().has_taken()
          ? "; to undo it, run: " + rollback_command(job, job.snapshot().taken())
          : "";
  finish_snapshot_job(step.round, job, jobs::SUCCEEDED,
                      describe_snapshot_job(job) + " is complete" + undo);
}

void SnapshotCoordinator::fail(JobRound& round, jobs::Job job, const std::string& error) {
  if (job.state() == jobs::RUNNING) jobs_.cancel_tasks(job);
  const bool is_harmless = job.kind() == jobs::SNAPSHOT_ROLLBACK && job.state() != jobs::SWITCHING;
  finish_snapshot_job(
      round, job, jobs::FAILED,
      describe_failure(job, error + (is_harmless ? ". No disk was rolled back" : "")));
}

std::string SnapshotCoordinator::describe_failure(const jobs::Job& job,
                                                  const std::string& error) const {
  return describe_snapshot_job(job) + (job.canceled().empty() ? " failed: " : " has ended: ") +
         error;
}

// VMs with data from different times must not start by themselves.
void SnapshotCoordinator::stop_and_fail(JobRound& round, jobs::Job job, const std::string& error) {
  if (round.has_revision()) return;  // The next round does it.
  if (!job.only_instance().empty()) {
    round.changes[instance_stop_key({job.only_instance()})] = job.user();
  } else {
    round.set_ensure(job, Ensure::stopped, "because the " + describe_snapshot_job(job) + " failed");
  }
  job.clear_canceled();  // Such disks are a problem, even if a user has canceled the job.
  job.set_hint("repeat the rollback" +
               (job.snapshot().has_taken()
                    ? ", or undo it: " + rollback_command(job, job.snapshot().taken())
                    : "") +
               "; then run: agentctl start " + subject_of(job));
  fail(round, job,
       error + ". " + subject_of(job) + " is stopped, because its disks may be partly rolled back");
}

}  // namespace cierzo
