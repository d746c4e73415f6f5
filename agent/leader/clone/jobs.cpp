// The job of `agentctl clone`. The copy is declared in the same write as the job. Tasks fill
// retained disks, and the planner puts those into use as after a restore. (docs/design/CLONES.md)
#include <algorithm>

#include "agent/cluster/revisions.hpp"
#include "agent/leader/clone/assignment.hpp"
#include "agent/leader/snapshots/coordinator.hpp"
#include "agent/runtime/clock.hpp"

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

  void catalog_changed(const election::Catalog& catalog) override {
    const bool is_needed = std::ranges::any_of(jobs_.records(), [](const auto& entry) {
      return entry.second.has_clone() && !has_ended(entry.second.state());
    });
    catalog_ = is_needed ? catalog : election::Catalog{};
  }

  // No VM of the copy runs before the job has ended, even if a user starts the copy.
  // (rule C2: no start during a clone)
  void fill_cluster_state(ClusterState& cluster) const override {
    for (const auto& [id, job] : jobs_.records()) {
      const DesiredResource* copy =
          job.has_clone() && !has_ended(job.state()) ? find_copy(job) : nullptr;
      if (copy == nullptr) continue;
      for (const Instance& vm : copy->instances)
        cluster.jobs.held.emplace(vm.name, "the clone job " + id);
      if (job.state() == jobs::RUNNING) cluster.jobs.backing_up.insert({job.clone().source()});
    }
  }

  void advance(JobRound& round, jobs::Job job) override {
    // The catalog of a recovered cluster may be old, and the copy may have been in use since.
    if (job.cluster() != deps_.cluster_id)
      return round.finish(job, jobs::FAILED, describe_failure(job, "the cluster was recovered"));
    if (job.state() == jobs::DELETING) return discard_disks(round, job);
    if (const std::string why = find_obstacle(round, job); !why.empty())
      return fail(round, job, why);
    if (job.state() == jobs::WAITING) return assign_hosts(round, job);
    if (job.state() == jobs::RUNNING) return follow_tasks(round, job);
    const Assignment open = check_switchover(round.cluster(), job);
    jobs_.transient_state(job).note = open.wait_reason;
    if (open.permanent) return fail(round, job, open.wait_reason);
    if (!open.wait_reason.empty() || round.has_revision() || round.cluster().shutting_down) return;
    if (job.clone().start()) set_ensure(round, job, Ensure::running);
    job.clear_parts();
    round.finish(job, jobs::SUCCEEDED, job.clone().source() + " was cloned to " + job.resource());
  }

  void announce_end(const jobs::Job& job) const override {
    deps_.events.add("job", job.resource(), job.message());
  }

 private:
  static std::string describe_failure(const jobs::Job& job, const std::string& error) {
    return "cloning " + job.clone().source() + " to " + job.resource() + " failed: " + error;
  }

  // Returns null if it was deleted, even if another resource has its name by now.
  [[nodiscard]] const DesiredResource* find_copy(const jobs::Job& job) const {
    const DesiredResource* copy = deps_.desired.find_declared({job.resource()});
    const auto is_own = [&](const Instance& vm) {
      return to_string(vm.since) == job.clone().since();
    };
    return copy && copy->resource->ensure != Ensure::absent &&
                   std::ranges::any_of(copy->instances, is_own)
               ? copy
               : nullptr;
  }

  // Returns why the job must fail now, or an empty string.
  std::string find_obstacle(JobRound& round, const jobs::Job& job) const {
    if (find_copy(job) == nullptr) return job.resource() + " was deleted";
    for (const std::string& name : {job.resource(), job.clone().source()}) {
      if (job.state() != jobs::SWITCHING && !find_declared(round.cluster(), name))
        return name + " was deleted or quarantined";
    }
    return jobs_.cancel_reason(job);
  }

  void assign_hosts(JobRound& round, jobs::Job& job) {
    if (wait_for_running_conflict(round, job)) return;
    const std::string& snapshot = job.clone().snapshot();
    if (!snapshot.empty() && !catalog_.entries.contains(snapshot_key(snapshot)))
      return fail(round, job, "the snapshot was deleted");
    const std::optional<Assignment> assigned =
        round.compute(job, [job](const ClusterState& then) { return assign_clone(then, job); });
    if (!assigned || waits(round, job, assigned->wait_reason, assigned->permanent)) return;
    job.mutable_parts()->Assign(assigned->parts.begin(), assigned->parts.end());
    for (const std::string& warning : abridge_warnings(assigned->warnings))
      job.add_warnings(warning);
    job.set_started_at(deps_.wall_seconds());
    enter_state(round, job, jobs::RUNNING);
  }

  void follow_tasks(JobRound& round, jobs::Job& job) {
    if (const std::string started = find_started_source(round.cluster(), job); !started.empty())
      return fail(round, job, started);
    std::map<HostId, int> open;
    std::vector<std::string> warnings;
    for (int i = 0; i < job.parts_size(); ++i) {
      const HostId host{job.parts(i).host()};
      const std::function<jobs::Task()> make = [&] {
        jobs::Task task = make_task(job, i, task_id(job, i));
        *task.mutable_declaration() = to_declaration(*find_copy(job));
        *task.mutable_source() = to_declaration(*deps_.desired.find({job.clone().source()}));
        return task;
      };
      const jobs::Status& status = jobs_.start_or_poll_task(
          task_id(job, i), host, value_or(open, host) < clone_tasks_max ? make : nullptr);
      if (status.state() == jobs::FAILED)
        return fail(round, job,
                    "on " + StateIndex(round.cluster()).host_name(host) + ": " + status.message());
      if (status.state() != jobs::SUCCEEDED) ++open[host];
      warnings.insert(warnings.end(), status.warnings().begin(), status.warnings().end());
    }
    if (!open.empty()) return;
    const std::optional<Switchover> switchover =
        round.compute(job, [job](const ClusterState& then) { return plan_switchover(then, job); });
    if (!switchover || waits(round, job, switchover->wait_reason, false)) return;
    for (const DiskRecord& record : switchover->records) {
      const election::CatalogChange change = store_disk_record(record);
      round.changes[change.key] = change.value;
    }
    for (const std::string& warning : abridge_warnings(warnings)) job.add_warnings(warning);
    enter_state(round, job, jobs::SWITCHING);
  }

  // Returns true if there is a reason. The job fails if that is permanent, or has lasted too long.
  bool waits(JobRound& round, jobs::Job& job, const std::string& reason, bool is_permanent) {
    if (reason.empty()) return false;
    if (is_permanent || jobs_.record_wait(job, reason, clone_wait_limit)) fail(round, job, reason);
    return true;
  }

  // The copy has never run, so its deletion loses nothing. (rule C3: cleanup of a failed clone)
  void fail(JobRound& round, jobs::Job& job, const std::string& error) {
    if (round.has_revision()) return jobs_.cancel(job, error);  // The next round does it.
    if (job.state() == jobs::WAITING) job.clear_parts();
    job.set_message(describe_failure(job, error));
    if (find_copy(job) != nullptr) set_ensure(round, job, Ensure::absent);
    enter_state(round, job, jobs::DELETING);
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

  void set_ensure(JobRound& round, const jobs::Job& job, Ensure ensure) const {
    Resource resource = *find_copy(job)->resource;
    if (std::exchange(resource.ensure, ensure) == ensure) return;
    resource.purge = ensure == Ensure::absent;  // No VM has run on the disks of a failed copy.
    const Revision revision{0,
                            wall_clock(),
                            job.user(),
                            ensure == Ensure::running ? "started" : "deleted",
                            {"by the clone job " + job.id()},
                            std::move(resource)};
    for (const auto& change : revise(catalog_, {revision}))
      round.changes[change.key] = change.value;
  }

  election::Catalog catalog_;  // The catalog is empty without an open job.
};

}  // namespace

std::unique_ptr<JobKind> make_clone_jobs(JobCoordinator& coordinator, const JobDependencies& deps) {
  return std::make_unique<CloneJobs>(coordinator, deps);
}

}  // namespace cierzo
