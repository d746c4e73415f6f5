// The job of `agentctl drill`. The planner kills and starts the VMs, and the job only follows it.
// (docs/design/CAPACITY.md, "Drills")
#include <algorithm>
#include <cstdlib>
#include <set>

#include "agent/leader/jobs/coordinator.hpp"
#include "agent/leader/recovery_row.hpp"
#include "resources/reconciler/steps/migration/network_faults.hpp"

namespace cierzo {
namespace {

// A later kill, such as after an outage of the cluster, would surprise its user.
constexpr std::int64_t drill_kill_seconds = 60;

// How far the slowest VM of a drill has come. A VM that is `settling` counts as serving, but its
// guest has not answered yet or its disk is not in sync.
struct DrillProgress {
  enum class Stage { failed, killing, faulty, starting, settling, done };
  Stage stage = Stage::done;
  std::string text{};

  // Returns how long the job waits in this stage. A crash recovery can fail its health checks.
  [[nodiscard]] Duration limit() const {
    if (stage == Stage::failed || stage == Stage::done) return {};
    return std::chrono::minutes(stage == Stage::starting ? 60 : stage == Stage::faulty ? 10 : 2);
  }
};

// Judges an instance whose former VM is gone. `vm` is the new one, or null. `will_answer` says
// that its guest is expected to show the end of its boot.
DrillProgress judge_drilled_start(bool will_answer, const InstanceStatus& row, const Observed* vm,
                                  const std::string& host, HostId from) {
  using Stage = DrillProgress::Stage;
  if (row.is_faulty && !row.serves) return {Stage::faulty, "is not healthy: " + row.reason.text};
  if (!vm || !row.serves) return {Stage::starting, "is starting"};
  if (vm->host == from) return {Stage::failed, "has not failed over, and runs on " + host};
  if (!vm->is_up() && will_answer) return {Stage::settling, "is booting on " + host};
  if (row.redundancy && row.redundancy->state != ReplicationState::in_sync)
    return {Stage::settling, "runs on " + host + ", and its disk is not in sync yet"};
  return {};
}

class DrillJobs final : public JobKind {
 public:
  using JobKind::JobKind;

  // A request for one instance has precedence.
  void fill_cluster_state(ClusterState& cluster) const override {
    const jobs::Job* job = find_open_drill();
    if (!job) return;
    const bool may_kill = jobs_.cancel_reason(*job).empty() &&
                          std::abs(deps_.wall_seconds() - job->created_at()) < drill_kill_seconds;
    for (const jobs::Drill::Vm& vm : job->drill().vms()) {
      cluster.jobs.requests.emplace(InstanceName{vm.instance()},
                                    InstanceRequest{.kind = InstanceRequest::Kind::drill,
                                                    .id = job->id(),
                                                    .user = job->user(),
                                                    .to = {vm.to()},
                                                    .from = {job->drill().from()},
                                                    .vm = may_kill ? vm.incarnation() : ""});
    }
  }

  void after_status(const ClusterState& cluster, const Plan& plan,
                    const std::vector<ResourceStatus>& status) override {
    const jobs::Job* job = find_open_drill();
    if (!job) return;
    const DesiredResource* desired = cluster.find_desired({job->resource()});
    if (!desired) return;
    if (seen_.job != job->id()) seen_ = Seen{job->id()};
    // A live migration can end the fault before advance() has seen the verdict.
    if (seen_.was_unreachable) return;
    const auto& rows = find_by(status, &ResourceStatus::name, desired->resource->name)->instances;
    const StateIndex index(cluster);
    DrillProgress slowest;
    int alive = 0;
    for (const jobs::Drill::Vm& drilled : job->drill().vms()) {
      const InstanceName name{drilled.instance()};
      const Instance* instance = find_by(desired->instances, &Instance::name, name);
      const InstanceStatus* row = find_by(rows, &InstanceStatus::name, name);
      const Observed* vm = index.may_run(name);
      DrillProgress progress{Stage::killing, "has not been killed yet"};
      if (!instance || !row || cluster.desired_state_of(*desired, name) != Ensure::running ||
          !cluster.find_drill(name)) {
        progress = {Stage::failed, "was stopped, moved or removed in the meantime"};
      } else if (const RequestOutcome* refused = find_value(plan.requests, name)) {
        progress = {Stage::failed, "was not killed: " + refused->error};
      } else if (vm && to_string(vm->incarnation) == drilled.incarnation()) {
        ++alive;
        if (vm->is_up()) seen_.answered.insert(name);
      } else if (vm && !reconciler::client_fault_on(index, *instance, vm->host).empty()) {
        // Waiting could hide it, because the VM may be live-migrated to another host.
        seen_.was_unreachable = true;
        progress = {Stage::failed,
                    "is " + reconciler::describe_network_fault(cluster, index, *instance, *vm)};
      } else {
        const bool will_answer =
            instance->access != GuestAccess::none || seen_.answered.contains(name);
        progress = judge_drilled_start(will_answer, *row, vm, vm ? index.host_name(vm->host) : "",
                                       {job->drill().from()});
      }
      if (progress.stage < slowest.stage)
        slowest = {progress.stage, name.value + " " + progress.text};
    }
    if (alive == job->drill().vms_size()) {
      seen_.was_intact = true;
    } else if (seen_.was_intact) {
      seen_.gone_at = std::min(seen_.gone_at, cluster.now);
    }
    // A VM that keeps crashing changes its stage all the time, and the job must still end.
    if (seen_.stages.insert(slowest.stage).second) seen_.since = cluster.now;
    seen_.progress = slowest;
  }

  void advance(JobRound& round, jobs::Job job) override {
    std::string why = jobs_.cancel_reason(job);
    if (why.empty()) why = why_unusable(deps_.desired.unreadable(), job.resource());
    if (why.empty()) {
      if (seen_.job != job.id()) return;
      jobs_.transient_state(job).note = why = seen_.progress.text;
      if (deps_.executor.now() < seen_.since + seen_.progress.limit()) return;
      if (seen_.progress.stage >= Stage::settling) return succeed(round, job);
    }
    // No VM is killed while the failure is being stored.
    jobs_.transient_state(job).canceled = why;
    job.set_hint("see: agentctl describe " + job.resource());
    round.finish(job, jobs::FAILED, job.resource() + ": " + why);
  }

  void describe(const jobs::Job& job, api::JobRow& row) const override {
    row.mutable_drill()->ParseFromString(job.drill().times());
  }

 private:
  using Stage = DrillProgress::Stage;

  // What this leader's plans have shown of a drill.
  struct Seen {
    std::string job{};
    DrillProgress progress{};
    std::set<Stage> stages{};
    Time since{};                // When `stages` last grew.
    bool was_intact = false;     // All former VMs were still there.
    Time gone_at = Time::max();  // When the first one was gone after that.
    // The instances whose former VMs had shown that they had booted.
    std::set<InstanceName> answered{};
    // A new VM has run on a host that its clients cannot reach.
    bool was_unreachable = false;
  };

  // The API admits only one at a time.
  [[nodiscard]] const jobs::Job* find_open_drill() const {
    for (const auto& [id, job] : jobs_.records()) {
      if (job.has_drill() && !has_ended(job.state()) && job.canceled().empty()) return &job;
    }
    return nullptr;
  }

  void succeed(JobRound& round, jobs::Job& job) const {
    std::set<InstanceName> names;
    for (const jobs::Drill::Vm& vm : job.drill().vms()) names.insert(InstanceName{vm.instance()});
    api::DrillTimes times;
    times.ParseFromString(job.drill().times());
    *times.mutable_measured() =
        recovery_row(*deps_.desired.find({job.resource()}), times.predicted().host(),
                     RecoveryPredictor(round.cluster()).measure(names, seen_.gone_at));
    job.mutable_drill()->set_times(times.SerializeAsString());
    if (seen_.progress.stage == Stage::settling) job.add_warnings(seen_.progress.text);
    round.finish(job, jobs::SUCCEEDED,
                 job.resource() + " has failed over; recovery time: " + times.measured().text());
  }

  Seen seen_;
};

}  // namespace

std::unique_ptr<JobKind> make_drill_jobs(JobCoordinator& coordinator, const JobDependencies& deps) {
  return std::make_unique<DrillJobs>(coordinator, deps);
}

}  // namespace cierzo
