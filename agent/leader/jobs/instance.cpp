#include "agent/leader/jobs/instance.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

#include "agent/leader/jobs/coordinator.hpp"
#include "agent/proto/api.pb.h"
#include "resources/common/text.hpp"
#include "resources/model/restart_policy.hpp"
#include "resources/model/state_index.hpp"
#include "resources/reconciler/instances/rescue.hpp"
#include "resources/reconciler/predicates.hpp"
#include "resources/storage/damage.hpp"

namespace cierzo {
namespace {

// How long a job waits for an instance that has a fault, or for the replica of one that serves.
constexpr Duration request_settle_limit = std::chrono::minutes(1);

// What the last plan says about the instances with open jobs.
struct PlannedRequests {
  ClusterState cluster;  // Only the hosts, the requests, and those instances' VMs and commands.
  std::map<InstanceName, InstanceStatus> status;
  std::map<InstanceName, RequestOutcome> outcomes;
};

// True if a job may be able to go on. Most plans change only figures, and a round polls all tasks.
bool has_progressed(const PlannedRequests& before, const PlannedRequests& now) {
  const auto stage = [](const auto& entry) {
    const InstanceStatus& vm = entry.second;
    return std::tuple(vm.name, vm.state, vm.serves,
                      vm.redundancy ? vm.redundancy->state : ReplicationState::none);
  };
  return before.cluster.in_flight.size() != now.cluster.in_flight.size() ||
         !std::ranges::equal(before.status, now.status, {}, stage, stage);
}

const DesiredResource* find_owner(const Desired& all, const InstanceName& name) {
  for (const auto& [resource, desired] : all.resources()) {
    if (find_by(desired.instances, &Instance::name, name)) return &desired;
  }
  return nullptr;
}

// Such a job goes on as a start. Without a request, the end of the VM would pass for a crash, and a
// standby would replace the root disk.
bool is_canceled_restart(const jobs::Job& job) {
  return job.kind() == jobs::RESTART && !job.canceled().empty();
}

// One open job in one round.
class RequestJob {
 public:
  RequestJob(JobRound& round, const PlannedRequests& planned, jobs::Job job)
      : round_(round), planned_(planned), job_(std::move(job)), name_{job_.request().instance()} {}

  void advance() {
    if (const std::string why =
            why_unusable(round_.deps.desired.unreadable(), job_.request().resource());
        !why.empty())
      return await_resource(why);
    const std::string why = why_abandoned();
    const bool needs_plan = why.empty() || is_canceled_restart(job_) || is_canceled_migration();
    if (!needs_plan || !find_owner(round_.deps.desired, name_)) return fail(why);
    if (!planned_.status.contains(name_)) return;
    const InstanceStatus& vm = planned_.status.at(name_);
    const StateIndex index(planned_.cluster);
    if (!why.empty()) return abandon(index, vm, why);
    note_progress(index, vm);
    if (job_.kind() == jobs::STOP) return await_stop(vm);
    const RequestOutcome* outcome = find_value(planned_.outcomes, name_);
    if (outcome == nullptr && (job_.kind() == jobs::START || job_.request().has_taken_effect()))
      return await_service(index, vm);
    if (outcome == nullptr) return;
    // libvirt may not answer for a VM while it cleans up a failed migration.
    if (!outcome->error.empty() && (vm.state == InstanceState::unknown || rescues()))
      return fail(outcome->error);
    if (!outcome->error.empty())
      return fail(outcome->error + "; it is " + describe_state(index, vm));
    job_.mutable_request()->set_has_taken_effect(true);
    if (rescues()) job_.mutable_request()->set_failures(outcome->failures);
    if (job_.kind() == jobs::MIGRATE && job_.request().to() == 0)
      job_.mutable_request()->set_to(vm.host.value_or(HostId{}).value);
    round_.put(job_);
  }

 private:
  static std::string describe_state(const StateIndex& index, const InstanceStatus& vm) {
    return to_string(vm.state) + (vm.host ? " on " + index.host_name(*vm.host) : "");
  }

  [[nodiscard]] bool is_canceled_migration() const {
    return job_.kind() == jobs::MIGRATE && !job_.canceled().empty();
  }

  [[nodiscard]] bool rescues() const { return !job_.request().rescue_cd().empty(); }

  void fail(const std::string& why) {
    // A failed rescue boot stops a VM again that was stopped before, because it would otherwise
    // boot from its own disk. If a later request for the VM is open, that request decides.
    if (job_.request().was_stopped() && find_owner(round_.deps.desired, name_) &&
        find_open_request(round_.coordinator.records(), name_.value)->id() == job_.id())
      round_.changes[instance_stop_key(name_)] = job_.user();
    job_.set_hint("see: agentctl describe " + name_.value);
    round_.finish(job_, jobs::FAILED, name_.value + ": " + why);
  }

  // A restart may have stopped the VM already, and lasts until it can start it on its own disk.
  // Any other request would surprise its user if it took effect much later.
  void await_resource(const std::string& why) {
    if (job_.kind() != jobs::RESTART) return fail(why);
    round_.coordinator.transient_state(job_) = {"waiting: " + why};
  }

  void succeed(const std::string& result) {
    round_.finish(job_, jobs::SUCCEEDED, name_.value + " " + result);
  }

  // The planner cancels the migration of a canceled job, and the job reports where that has left
  // the VM. A drain keeps the migration going.
  void abandon(const StateIndex& index, const InstanceStatus& vm, const std::string& why) {
    if (is_canceled_restart(job_) && vm.standby && awaits_next_vm(index)) {
      round_.coordinator.transient_state(job_).note =
          name_.value + ": it has to start again on its own disk";
      return;
    }
    if (!is_canceled_migration()) return fail(why);
    const Action* migration = index.in_flight<MigrateVm>(name_);
    const bool is_undecided = migration ? index.host(migration->on)->drain == HostDrain::no
                                        : vm.state == InstanceState::paused;
    if (is_undecided && !has_lasted(true)) {
      round_.coordinator.transient_state(job_).note =
          name_.value + ": canceling its live migration";
      return;
    }
    fail(why + "; it is " + describe_state(index, vm) +
         (migration ? ", and is still being migrated" : ""));
  }

  // True while the VM is shutting down, and then for a limited time while there is none.
  bool awaits_next_vm(const StateIndex& index) {
    const auto is_vm = [](const Observed* seen) { return seen->presence == Presence::present; };
    const bool is_stopping = index.in_flight<StopVm>(name_) != nullptr;
    return !has_lasted(!is_stopping) &&
           (is_stopping || std::ranges::none_of(index.observed(name_), is_vm));
  }

  // Returns why the job has no purpose any more; empty while it has one.
  std::string why_abandoned() {
    const char* remark = job_.kind() == jobs::STOP ? "; the instance stays stopped" : "";
    if (const std::string why = round_.coordinator.cancel_reason(job_); !why.empty())
      return why + remark;
    // The committed records decide, as they do for the planner.
    const jobs::Job* newest = find_open_request(round_.coordinator.records(), name_.value);
    // A later stop, such as a forced one, completes this one too.
    const bool shares_goal = job_.kind() == jobs::STOP && newest->kind() == jobs::STOP;
    if (newest->id() != job_.id() && !shares_goal)
      return newest->user() + " has since asked for a " + kind_name(newest->kind());
    const DesiredResource* desired = find_owner(round_.deps.desired, name_);
    if (!desired || desired->resource->ensure == Ensure::absent) return "it is no longer declared";
    const bool is_stopped = desired->resource->ensure == Ensure::stopped ||
                            round_.deps.desired.stopped_instances().contains(name_);
    if (is_stopped == (job_.kind() == jobs::STOP)) return {};
    return is_stopped ? "it was stopped in the meantime" : "it was started in the meantime";
  }

  void note_progress(const StateIndex& index, const InstanceStatus& vm) {
    JobCoordinator::TransientState& transient = round_.coordinator.transient_state(job_);
    transient.note = name_.value + ": " + describe_state(index, vm);
    transient.progress = vm.reason.text;
    const Action* migration = index.in_flight<MigrateVm>(name_);
    if (migration == nullptr) return;
    transient.note =
        name_.value + ": " + progress_of(migration->work, index.host_name(migration->on));
    transient.progress.clear();
    for (const Observed* seen : index.observed(name_)) {
      const OutgoingMigration& outgoing = seen->outgoing_migration;
      if (seen->host == migration->on && outgoing.bytes > 0)
        transient.progress = progress(std::min(outgoing.done, outgoing.bytes), outgoing.bytes);
    }
  }

  void await_stop(const InstanceStatus& vm) {
    if (vm.state != InstanceState::stopped) return;
    const auto was_forced = [&](const Observed& seen) {
      return seen.name == name_ && seen.forced_off;
    };
    if (std::ranges::any_of(planned_.cluster.observed, was_forced))
      job_.add_warnings(name_.value + ": " + forced_off_text);
    succeed("is stopped");
  }

  // True once `condition` has held for the whole limit.
  bool has_lasted(bool condition) {
    std::optional<Time>& since = round_.coordinator.transient_state(job_).waiting_since;
    const Time now = round_.deps.executor.now();
    since = condition ? since.value_or(now) : std::optional<Time>();
    return since && now - *since >= request_settle_limit;
  }

  // A migration changes nothing in the guest, so it does not wait for the guest's health.
  void await_service(const StateIndex& index, const InstanceStatus& vm) {
    const bool migrates = job_.kind() == jobs::MIGRATE;
    // An earlier request may be stopping the VM, which its host does not report yet.
    const InFlight* command = index.in_flight(name_);
    const bool is_up = rescues() ? vm.state == InstanceState::rescue : vm.serves;
    const bool is_ready = migrates ? vm.host && vm.state != InstanceState::paused
                                   : is_up && !(command && ends_service(command->action.work));
    if (!is_ready) {
      if (!has_lasted(vm.is_faulty)) return;
      return fail("it is " + describe_state(index, vm) + ", and does not become healthy" +
                  (vm.reason.empty() ? "" : ": " + vm.reason.text));
    }
    const std::string host = vm.host ? index.host_name(*vm.host) : "a cloud";
    if (const HostId to{job_.request().to()}; to != HostId{} && vm.host != to)
      return fail("it runs on " + host + ", because " + index.host_name(to) + " could not take it");
    if (rescues()) {
      return succeed("runs from " + vm.rescue_cd + " on " + host +
                     ". For its screen, open the web console or run: agentctl console " +
                     name_.value + " --vnc screen.sock. " + rescue_advice(name_));
    }
    if (vm.redundancy && vm.redundancy->state != ReplicationState::in_sync) {
      if (!vm.redundancy->blocked && !has_lasted(true)) return;
      const std::string& why = vm.redundancy->reason;
      job_.add_warnings("the disk of " + name_.value + " is not in sync yet" +
                        (why.empty() ? "" : ": " + why));
    }
    if (const std::string warning = damage_warning(planned_.cluster, name_); !warning.empty())
      job_.add_warnings(warning);
    const bool has_moved = migrates && job_.request().from() != 0;
    succeed((job_.kind() == jobs::RESTART ? "was restarted, and runs on "
             : job_.kind() == jobs::RESET ? "was reset, and runs on "
             : has_moved                  ? "was migrated to "
             : migrates                   ? "already runs on "
                                          : "runs on ") +
            host);
  }

  JobRound& round_;
  const PlannedRequests& planned_;
  jobs::Job job_;
  const InstanceName name_;
};

class InstanceJobs final : public JobKind {
 public:
  using JobKind::JobKind;

  void fill_cluster_state(ClusterState& cluster) const override {
    for (auto& [name, request] : open_requests(jobs_.records()))
      cluster.jobs.requests.insert_or_assign(name, std::move(request));
  }

  void after_status(const ClusterState& cluster, const Plan& plan,
                    const std::vector<ResourceStatus>& status) override {
    const PlannedRequests before = std::exchange(planned_, {});
    std::set<InstanceName> names;
    for (const auto& [id, job] : jobs_.records()) {
      if (is_open_request(job)) names.insert({job.request().instance()});
    }
    if (names.empty()) return;
    planned_.outcomes = plan.requests;
    planned_.cluster.jobs.requests = cluster.jobs.requests;
    planned_.cluster.hosts = cluster.hosts;
    for (const Observed& seen : cluster.observed) {
      if (names.contains(seen.name)) planned_.cluster.observed.push_back(seen);
    }
    for (const InFlight& sent : cluster.in_flight) {
      if (names.contains(sent.action.instance)) planned_.cluster.in_flight.push_back(sent);
    }
    // The plan's commands have been sent since.
    for (const Action& action : plan.actions) {
      if (names.contains(action.instance)) planned_.cluster.in_flight.push_back({action, {}});
    }
    for (const ResourceStatus& resource : status) {
      if (cluster.unreadable.contains(resource.name)) continue;
      for (const InstanceStatus& vm : resource.instances) {
        if (names.contains(vm.name)) planned_.status.emplace(vm.name, vm);
      }
    }
    // A VM may be down until its job has gone on.
    if (!plan.requests.empty() || has_progressed(before, planned_)) jobs_.advance_soon();
  }

  // A plan says nothing about a request that it has not seen.
  void begin_round(JobRound& /*round*/) override {
    const auto requests = open_requests(jobs_.records());
    std::erase_if(planned_.status, [&](const auto& vm) {
      const InstanceRequest then = value_or(planned_.cluster.jobs.requests, vm.first);
      const InstanceRequest now = value_or(requests, vm.first);
      return then.id != now.id || then.kind != now.kind;
    });
  }

  void advance(JobRound& round, jobs::Job job) override {
    RequestJob(round, planned_, std::move(job)).advance();
  }

  // A VM that was stopped before its rescue must not boot from its own disk.
  void end_for_recovery(JobRound& round, const jobs::Job& job) override {
    const InstanceName name{job.request().instance()};
    if (job.request().was_stopped() && find_owner(deps_.desired, name))
      round.changes[instance_stop_key(name)] = job.user();
  }

  void announce_end(const jobs::Job& job) const override {
    deps_.events.add("job", job.request().instance(), job.message());
  }

  void describe(const jobs::Job& job, api::JobRow& row) const override {
    row.set_subject(job.request().instance());
  }

 private:
  PlannedRequests planned_;
};

}  // namespace

const jobs::Job* find_open_request(const JobRecords& records, const std::string& instance) {
  const jobs::Job* newest = nullptr;
  for (const auto& [id, job] : records) {
    if (!is_open_request(job) || job.request().instance() != instance) continue;
    if (newest == nullptr || job.number() >= newest->number()) newest = &job;
  }
  return newest;
}

InstanceRequest request_of(const jobs::Job& job) {
  using Kind = InstanceRequest::Kind;
  const jobs::Request& stored = job.request();
  const Kind kind = stored.has_taken_effect()     ? Kind::start
                    : job.kind() == jobs::STOP    ? Kind::stop
                    : job.kind() == jobs::RESTART ? Kind::restart
                    : job.kind() == jobs::RESET   ? Kind::reset
                    : job.kind() == jobs::MIGRATE ? Kind::migrate
                                                  : Kind::start;
  return {kind,
          job.id(),
          job.user(),
          {stored.to()},
          stored.force(),
          {stored.from()},
          stored.failures(),
          {},
          stored.rescue_cd()};
}

std::map<InstanceName, InstanceRequest> open_requests(const JobRecords& records) {
  std::map<InstanceName, InstanceRequest> requests;
  for (const auto& [id, job] : records) {
    const std::string& name = job.request().instance();
    if (!is_open_request(job) || find_open_request(records, name) != &job) continue;
    // The end of a rescue's job stops an instance again that was stopped before.
    if (job.canceled().empty() || job.request().was_stopped()) {
      requests[{name}] = request_of(job);
    } else if (is_canceled_restart(job)) {
      requests[{name}] = {.id = job.id(), .user = job.user()};
    }
  }
  return requests;
}

std::unique_ptr<JobKind> make_instance_jobs(JobCoordinator& coordinator,
                                            const JobDependencies& deps) {
  return std::make_unique<InstanceJobs>(coordinator, deps);
}

}  // namespace cierzo
