// The job of `agentctl clone`. The copy is declared in the same write as the job. Tasks fill
// retained disks, and the planner puts those into use as after a restore. (docs/design/CLONES.md)
#include <algorithm>

#include "agent/leader/clone/assignment.hpp"
#include "agent/leader/jobs/conflicts.hpp"
#include "agent/leader/jobs/coordinator.hpp"
#include "agent/leader/jobs/switchover.hpp"

namespace cierzo {
namespace {

// How long a job waits for a VM, for a report or for its cleanup. Waiting for other jobs has no
// limit.
constexpr Duration clone_wait_limit = std::chrono::minutes(10);
// The limit applies to one job on one host at a time, because the tasks share drives.
constexpr int clone_tasks_max = 2;

// No host would notice that another one starts a VM on the RBD disks that it reads.
std::string find_started_source(const ClusterState& cluster, const jobs::Job& job) {
  const DesiredResource& source = *find_declared(cluster, job.clone().source());
  for (const backup::Part& part : job.parts()) {
    const Instance* vm = find_instance(source, part.source());
    if (vm && uses_ceph_pool(*vm) && !part.running() && job.clone().snapshot().empty() &&
        cluster.desired_state_of(source, vm->name) == Ensure::running)
      return part.source() + " was started meanwhile";
  }
  return {};
}

class CloneJobs final : public JobKind {
 public:
  using JobKind::JobKind;

  void advance(JobRound& round, jobs::Job job) override {
    if (job.state() == jobs::DELETING) return discard_disks(round, job);
    if (job.state() == jobs::SWITCHING) return await_switch(round, job);
    for (const std::string& name : {job.resource(), job.clone().source()}) {
      if (!find_declared(round.cluster(), name))
        return abort(round, job, name + " was deleted or quarantined");
    }
    job.state() == jobs::WAITING ? assign_hosts(round, job) : follow_tasks(round, job);
  }

  // The copy has never run, so its deletion loses nothing. (rule C3: cleanup of a failed clone)
  void abort(JobRound& round, jobs::Job job, const std::string& error) override {
    if (round.has_revision()) return jobs_.cancel(job, error);  // The next round does it.
    if (job.state() == jobs::WAITING) job.clear_parts();
    job.set_message(describe_failure(job, error));
    if (round.resource_of(job)) round.set_ensure(job, Ensure::absent, "by " + name_job(job));
    enter_state(round, job, jobs::DELETING);
  }

  [[nodiscard]] std::string describe_failure(const jobs::Job& job,
                                             const std::string& error) const override {
    return "cloning " + job.clone().source() + " to " + job.resource() +
           (job.canceled().empty() ? " failed: " : " has ended: ") + error;
  }

  void announce_end(const jobs::Job& job) const override {
    deps_.events.add("job", job.resource(), job.message());
  }

 private:
  void assign_hosts(JobRound& round, jobs::Job& job) {
    const std::string& snapshot = job.clone().snapshot();
    if (!snapshot.empty() && !round.catalog.entries.contains(snapshot_key(snapshot)))
      return abort(round, job, "the snapshot was deleted");
    const std::optional<Assignment> assigned =
        round.compute(job, [job](const ClusterState& then) { return assign_clone(then, job); });
    if (!assigned || wait_or_abort(round, job, *assigned, clone_wait_limit)) return;
    job.mutable_parts()->Assign(assigned->parts.begin(), assigned->parts.end());
    add_job_warnings(job, assigned->warnings);
    job.set_started_at(deps_.wall_seconds());
    enter_state(round, job, jobs::RUNNING);
  }

  void follow_tasks(JobRound& round, jobs::Job& job) {
    if (const std::string started = find_started_source(round.cluster(), job); !started.empty())
      return abort(round, job, started);
    const auto make = [&](int part) {
      jobs::Task task = make_task(job, part, task_id(job, part));
      *task.mutable_declaration() = to_declaration(*deps_.desired.find({job.resource()}));
      *task.mutable_source() = to_declaration(*deps_.desired.find({job.clone().source()}));
      return task;
    };
    const auto may_start = [&](int part, std::span<const int> unfinished) {
      const auto host_of = [&](int which) { return job.parts(which).host(); };
      return std::ranges::count(unfinished, host_of(part), host_of) < clone_tasks_max;
    };
    const PolledParts polled = round.poll_parts(job, {make, may_start});
    if (!polled.error.empty()) return abort(round, job, polled.error);
    if (!polled.all_succeeded) return;
    const std::optional<Switchover> switchover =
        round.compute(job, [job](const ClusterState& then) { return plan_switchover(then, job); });
    if (!switchover ||
        wait_or_abort(round, job, {.wait_reason = switchover->wait_reason}, clone_wait_limit))
      return;
    for (const DiskRecord& record : switchover->records) round.store(record);
    add_job_warnings(job, polled.warnings);
    enter_state(round, job, jobs::SWITCHING);
  }

  void await_switch(JobRound& round, jobs::Job& job) {
    const Assignment open = check_switchover(round.cluster(), job);
    jobs_.transient_state(job).note = open.wait_reason;
    if (open.permanent) return abort(round, job, open.wait_reason);
    if (!open.wait_reason.empty()) return;
    if (job.clone().start()) {
      if (!may_start_resource(round, job)) return;
      round.set_ensure(job, Ensure::running, "by " + name_job(job));
    }
    job.clear_parts();
    round.finish(job, jobs::SUCCEEDED, job.clone().source() + " was cloned to " + job.resource());
  }

  // A canceled task may still retain its disk, so the deletion follows its end.
  void discard_disks(JobRound& round, jobs::Job& job) {
    jobs_.cancel_tasks(job);
    const bool is_late =
        jobs_.record_wait(job, job.message() + "; its disks are being deleted", clone_wait_limit);
    bool is_open = false, is_clean = true;
    for (int i = 0; i < job.parts_size(); ++i) {
      const HostId host{job.parts(i).host()};
      const HostView* view = find_by(round.cluster().hosts, &HostView::id, host);
      if (view == nullptr || view->state == HostState::lost) {
        is_clean = false;
        continue;
      }
      const std::string copying = task_id(job, i), id = copying + "-discard";
      jobs::State state = jobs_.start_or_poll_task(copying, host, nullptr).state();
      if (has_ended(state) || jobs_.is_unknown_to_host(copying))
        state = jobs_.start_or_poll_task(id, host, [&] { return make_task(job, i, id); }).state();
      is_open = is_open || !has_ended(state);
      is_clean = is_clean && state == jobs::SUCCEEDED;
    }
    if (is_open && !is_late) return;
    if (!is_clean)
      job.add_warnings("a copied disk may remain until it expires; see: agentctl disk list");
    job.clear_parts();
    round.finish(job, jobs::FAILED, job.message());
  }

  static jobs::Task make_task(const jobs::Job& job, int part, const std::string& id) {
    jobs::Task task;
    task.set_id(id);
    task.set_kind(jobs::CLONE);
    task.set_snapshot(job.clone().snapshot());
    task.set_discards(job.state() == jobs::DELETING);
    *task.mutable_part() = job.parts(part);
    return task;
  }
};

}  // namespace

std::unique_ptr<JobKind> make_clone_jobs(JobCoordinator& coordinator, const JobDependencies& deps) {
  return std::make_unique<CloneJobs>(coordinator, deps);
}

}  // namespace cierzo
