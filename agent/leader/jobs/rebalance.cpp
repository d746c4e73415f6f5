// The job of `agentctl rebalance`. It makes the moves that the user approved, and none that are
// proposed later. Each one begins when the previous VM is healthy again.
#include "resources/reconciler/rebalance.hpp"

#include <algorithm>

#include "agent/leader/jobs/coordinator.hpp"
#include "agent/proto/codec.hpp"
#include "monitor/status/status.hpp"
#include "resources/common/text.hpp"
#include "resources/model/state_index.hpp"

namespace cierzo {
namespace {

void stop_rebalance(
    JobRound& round, jobs::Job& job, const std::string& why,
    const char* hint = "see: agentctl status; to continue, run: agentctl rebalance") {
  job.set_hint(hint);
  round.finish(job, jobs::FAILED, why + "; the remaining moves are canceled");
}

// The planner also ends a move that has failed, so only the VM's host shows the result. Returns an
// error if the VM has not moved.
std::string confirm_move(const ClusterState& cluster, const Plan& now, jobs::Job& job) {
  jobs::Rebalance& state = *job.mutable_rebalance();
  const StateIndex index(cluster);
  InstanceStatus vm;
  for (const ResourceStatus& resource : status(cluster, now)) {
    for (const InstanceStatus& one : resource.instances) {
      if (one.name.value == state.moving()) vm = one;
    }
  }
  if (!vm.host || vm.host->value == state.from()) {
    return state.moving() + " did not move to " + index.host_name({state.to()}) +
           (vm.host ? ", and is still on " + index.host_name(*vm.host) : "") +
           (vm.reason.text.empty() ? "" : ": " + vm.reason.text);
  }
  if (vm.host->value != state.to()) {
    append_line(*job.mutable_output(),
                state.moving() + " has moved to " + index.host_name(*vm.host) + " instead");
  }
  state.clear_moving();
  state.set_moved(state.moved() + 1);
  return {};
}

void begin_move(JobRound& round, jobs::Job& job, const Move& move) {
  const std::string& name = move.instance.value;
  ClusterState cluster = round.cluster();
  if (cluster.maintenance) {
    return stop_rebalance(round, job, "cannot rebalance while the cluster is in maintenance",
                          "end the maintenance first: agentctl maintenance off");
  }
  cluster.move = move;
  const Plan then = plan(cluster);
  const auto leaving = std::ranges::find(then.leaving, move.instance, &Leaving::instance);
  if (leaving == then.leaving.end())
    return stop_rebalance(round, job, name + " cannot move: it is not ready");
  if (leaving->state == Leaving::State::blocked)
    return stop_rebalance(round, job, name + " cannot move: " + leaving->reason);
  if (leaving->state == Leaving::State::waiting) {
    round.coordinator.live(job).note = name + " is waiting to move: " + leaving->reason;
    return;
  }
  jobs::Rebalance& state = *job.mutable_rebalance();
  state.mutable_approved()->erase(std::ranges::find(state.approved(), name));
  state.set_moving(name);
  state.set_from(move.from.value);
  state.set_to(move.to.value);
  const StateIndex index(cluster);
  append_line(*job.mutable_output(), name + " is moving from " + index.host_name(move.from) +
                                         " to " + index.host_name(move.to));
  if (job.state() == jobs::WAITING) job.set_started_at(round.deps.wall_seconds());
  job.set_state(jobs::RUNNING);
  round.changes[move_key] = encode_record(move);
  round.put(job);
}

class RebalanceJobs final : public JobKind {
 public:
  using JobKind::JobKind;

  void advance(JobRound& round, jobs::Job job) override;
};

void RebalanceJobs::advance(JobRound& round, jobs::Job job) {
  const jobs::Rebalance& state = *job.mutable_rebalance();
  if (const std::string reason = round.coordinator.cancel_reason(job); !reason.empty()) {
    // The planner then cancels the live migration. A move by a restart must be completed.
    const std::optional<Move>& move = round.cluster().move;
    if (!job.canceled().empty() && move && move->instance.value == state.moving() &&
        StateIndex(round.cluster()).in_flight<MigrateVm>(move->instance)) {
      round.changes[move_key] = std::nullopt;
    }
    return stop_rebalance(round, job, reason);
  }
  if (const std::int64_t limit = state.timeout_seconds();
      limit > 0 && round.deps.wall_seconds() - job.created_at() > limit)
    return stop_rebalance(round, job, "not balanced within " + std::to_string(limit) + " s");
  const ClusterState& cluster = round.cluster();
  std::string& note = round.coordinator.live(job).note;
  note.clear();
  // A new leader would take a VM that it does not know yet for one that has not moved.
  if (std::ranges::any_of(cluster.hosts, [](const HostView& host) {
        return host.state == HostState::online && !host.inventory_known &&
               host.hypervisor_error.empty();
      }))
    return;
  const Plan now = plan(cluster);
  if (cluster.move && !now.move_over) {
    const std::string& name = cluster.move->instance.value;
    const auto blocked = std::ranges::find(now.blocked, cluster.move->instance, &Blocked::instance);
    if (blocked == now.blocked.end()) return;
    note = name + ": " + blocked->reason.text;
    if (!blocked->waiting)
      stop_rebalance(round, job, name + " did not become healthy: " + blocked->reason.text);
    return;
  }
  if (!state.moving().empty()) {
    const std::string error = confirm_move(cluster, now, job);
    return error.empty() ? round.put(job) : stop_rebalance(round, job, error);
  }
  if (state.approved().empty())
    return round.finish(job, jobs::SUCCEEDED, "moved " + counted(state.moved(), "VM"));
  const std::vector<RebalanceMove> better = rebalance(cluster);
  if (better.empty() || std::ranges::count(state.approved(), better[0].move.instance.value) == 0) {
    return stop_rebalance(round, job,
                          state.approved(0) + " was not moved, because the cluster has changed");
  }
  begin_move(round, job, better[0].move);
}

}  // namespace

std::unique_ptr<JobKind> make_rebalance_jobs(JobCoordinator& coordinator,
                                             const JobDependencies& deps) {
  return std::make_unique<RebalanceJobs>(coordinator, deps);
}

}  // namespace cierzo
