#include "resources/reconciler/context.hpp"

#include <algorithm>
#include <limits>
#include <utility>

#include "resources/lab/seats.hpp"
#include "resources/model/cloud/view.hpp"
#include "resources/model/network/unreachable_hosts.hpp"
#include "resources/reconciler/backoff.hpp"
#include "resources/scheduler/platforms.hpp"
#include "resources/storage/damage.hpp"

namespace cierzo::reconciler {
namespace {

Instance* find_booted_instance(ActionSpec& work) {
  if (auto* start = std::get_if<StartVm>(&work)) return &start->instance;
  auto* standby = std::get_if<StartStandby>(&work);
  return standby ? &standby->instance : nullptr;
}

int lowest_priority_of(const ClusterState& cluster) {
  int lowest = std::numeric_limits<int>::max();
  for (const DesiredResource& desired : cluster.desired)
    lowest = std::min(lowest, desired.resource->priority);
  return lowest;
}

std::string describe_failure(const std::string& what, const Failure& failure, Duration delay) {
  return what + " failed " + counted(failure.count, "time") + ", retrying in " +
         format_duration(delay) + ": " + brief(failure.error);
}

// Makes an isolated VM that is about to be created block the seats of the other labs too.
void block_other_labs(const ClusterState& cluster, ActionSpec& work) {
  auto* migrate = std::get_if<MigrateVm>(&work);
  Instance* instance = migrate ? &migrate->instance : find_booted_instance(work);
  if (!instance || instance->isolation.allowed.empty()) return;
  for (const DesiredResource* declared : cluster.declared()) {
    const DesiredResource& other = *declared;
    if (!is_lab(*other.resource)) continue;
    // The address of a removed seat may have left `ips` while its VM still runs.
    for (const auto& [name, surplus] : other.surplus) {
      instance->isolation.blocked.push_back(surplus.address + "-" + surplus.address);
    }
    if (other.resource->name == instance->resource) continue;
    for (std::string& range : isolated_ranges(*other.resource)) {
      instance->isolation.blocked.push_back(std::move(range));
    }
  }
}

}  // namespace

Context::Context(const ClusterState& state)
    : cluster(state),
      index(state),
      mass_failure(assess_mass_failure(state.hosts, state.policy.mass_failure_share)),
      lowest_priority(lowest_priority_of(state)),
      reservations(state, index) {
  plan.mass_failure = mass_failure.reason;
}

Subject Context::subject(std::size_t resource, std::size_t which) const {
  const DesiredResource& desired = cluster.desired[resource];
  const Instance& instance = desired.instances[which];
  return {resource,
          which,
          desired,
          instance,
          instance.name,
          desired.wanted[which],
          index.copies(resource, which),
          cluster.desired_state_of(desired, instance.name)};
}

Reason Context::action_obstacle(const InstanceName& instance, HostId on, const ActionSpec& work,
                                bool despite_maintenance) {
  const FreeCapacity* capacity = ledger().of(on);
  const bool fences = std::holds_alternative<FenceVm>(work);  // Fencing needs no hypervisor.
  if (!capacity || (!fences && !StateIndex::answers(*capacity->host))) {
    return {ReasonCode::host_unreachable, "host " + index.host_name(on) + " is not responding"};
  }
  const HostView& host = *capacity->host;
  // A VM cannot write until its failed replica is detached, so nothing delays that.
  const auto* replicate = std::get_if<Replicate>(&work);
  const bool urgent = replicate && replicate->step == Replicate::Step::detach;
  const bool takes_over = std::holds_alternative<StartVm>(work) && !boots_guest(work);
  const auto in_progress =
      capacity->slots.count_blocking_actions(work, index.resource_of(instance));
  // The limits only delay an action, and a forecast would need many more plans.
  const bool has_limits = cluster.scope == nullptr;
  if (has_limits && in_progress && !takes_over && !fences) {
    return {ReasonCode::concurrency_limit, "queued: " + host.name + " already has " +
                                               std::to_string(*in_progress) +
                                               " actions in progress"};
  }
  const bool starts = std::holds_alternative<StartVm>(work);
  if (starts && (host.shutdown_at || cluster.losing_quorum)) {
    return {ReasonCode::host_shutdown,
            host.shutdown_at ? "host " + host.name + " is shutting down" : losing_quorum_text};
  }
  // Maintenance must not keep the VMs paused that an isolated host has self-fenced.
  const auto* resume = std::get_if<Resume>(&work);
  // Nor must it leave running what is about to lose its power.
  const bool loses_power = ends_service(work) && (host.shutdown_at || cluster.shutting_down);
  const bool exempt =
      despite_maintenance || urgent || loses_power || (resume && resume->generation != 0);
  if (!exempt && (cluster.maintenance || host.maintenance)) {
    if (cluster.maintenance) return {ReasonCode::maintenance, cluster_maintenance_text};
    return {ReasonCode::maintenance,
            "host " + host.name + " is in maintenance. To end it, run: agentctl maintenance off " +
                host.name};
  }
  const Failure* failure = cluster.failure_of(instance, on, work);
  if (failure && retry_at(*failure) > cluster.now) {
    const Time next = retry_at(*failure);
    requeue(next);
    const std::string what = to_string(Action{instance, on, work, {}}, host.name);
    return {ReasonCode::backoff, describe_failure(what, *failure, next - cluster.now)};
  }
  if (!has_limits || !boots_guest(work)) return {};
  std::string queued = boots_.queue_reason(host, index.resource_of(instance));
  if (queued.empty()) return {};
  if (const auto expiry = boots_.next_expiry()) requeue(*expiry);
  return {ReasonCode::concurrency_limit, std::move(queued)};
}

Decision Context::emit(const InstanceName& instance, HostId on, ActionSpec work, std::string reason,
                       bool despite_maintenance) {
  if (on == HostId{}) {
    if (const auto* stop = std::get_if<StopVm>(&work)) {
      const bool is_repair = stop->grace == Duration::zero();
      return terminate({instance,
                        is_repair ? Termination::Cause::unhealthy : Termination::Cause::unwanted,
                        std::move(reason)});
    }
    on = cluster.cloud.gateway;
    // The maintenance of the gateway's host does not concern the instances behind it.
    despite_maintenance = despite_maintenance || !cluster.maintenance;
  }
  if (Reason why = action_obstacle(instance, on, work, despite_maintenance); !why.empty()) {
    return wait(instance, why.code, std::move(why.text));
  }
  if (const auto* start = std::get_if<StartVm>(&work)) reservations.note_start(on, start->instance);
  block_other_labs(cluster, work);
  if (Instance* booted = find_booted_instance(work))
    booted->common_cpu = choose_common_cpu(*booted, *index.host(on), cluster.hosts);
  if (const std::string warning = damage_warning(cluster, instance, work); !warning.empty())
    reason += "; warning: " + warning;
  plan.actions.push_back(
      {instance, on, std::move(work), std::move(reason), index.resource_of(instance)});
  ledger().of(on)->slots.take(plan.actions.back());
  boots_.count_boot(plan.actions.back());
  return Decision(Decision::Kind::act);
}

Decision Context::terminate(Termination termination) {
  const InstanceName instance = termination.instance;
  if (cluster.maintenance) return wait(instance, ReasonCode::maintenance, cluster_maintenance_text);
  const std::string text = "terminating " + describe_launch(cluster.cloud.launches.at(instance));
  plan.cloud.terminations.push_back(std::move(termination));
  return wait(instance, ReasonCode::cloud_termination, text);
}

Decision Context::wait(const InstanceName& instance, ReasonCode code, std::string text) {
  plan.blocked.push_back({instance, true, {code, std::move(text)}});
  return Decision(Decision::Kind::wait);
}

Decision Context::wait_for_command(const Action& sent) {
  return wait(sent.instance, ReasonCode::action_in_progress, describe_progress(sent));
}

Decision Context::block(const InstanceName& instance, ReasonCode code, std::string text) {
  plan.blocked.push_back({instance, false, {code, std::move(text)}});
  return Decision(Decision::Kind::wait);
}

Decision Context::block_for_disk(const InstanceName& instance, std::string text,
                                 bool advises_abandon) {
  const Decision decision = block(instance, ReasonCode::disk_unavailable, std::move(text));
  plan.blocked.back().reason.advises_abandon = advises_abandon;
  return decision;
}

Decision Context::block_in_mass_failure(const Subject& s) {
  if (!mass_failure.is_active || !s.copies.lost_unconfirmed) return Decision::pass();
  return block(s.name, ReasonCode::mass_failure, mass_failure.reason);
}

Decision Context::back_off(const InstanceName& instance, const std::string& what,
                           const Failure& failure) {
  if (!requeue_retry(failure)) return Decision::pass();
  if (failure.locked)
    return wait(instance, ReasonCode::disk_conflict, describe_disk_lock_wait(failure));
  return wait(instance, ReasonCode::backoff, describe_retry(what, failure));
}

void Context::requeue(Time at) {
  if (!plan.requeue_at || at < *plan.requeue_at) plan.requeue_at = at;
}

bool Context::requeue_retry(const Failure& failure) {
  if (failure.count == 0 || due(failure) <= cluster.now) return false;
  requeue(due(failure));
  return true;
}

std::string Context::describe_retry(const std::string& what, const Failure& failure) const {
  return describe_failure(what, failure, due(failure) - cluster.now);
}

std::string Context::describe_progress(const Action& action) const {
  const HostView* on = index.host(action.on);
  // A host cannot see that a command has ended until its hypervisor answers.
  // (rule 17: command fencing)
  const bool is_stuck = on && on->state == HostState::online && !on->hypervisor_answers;
  return progress_of(action.work, index.host_name(action.on)) +
         (is_stuck ? "; " + why_unreachable(*on) : "");
}

}  // namespace cierzo::reconciler
