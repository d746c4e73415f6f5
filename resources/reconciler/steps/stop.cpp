#include "resources/reconciler/steps/stop.hpp"

#include <algorithm>

#include "resources/desired/desired.hpp"
#include "resources/reconciler/deletion/deleted_disks.hpp"

namespace cierzo::reconciler {
namespace {

// Returns the last role that has been started and not stopped, or nullptr. After `stops_max`
// failures of a script, the shutdown of the VM has to do.
const RoleType* next_role_to_stop(const DesiredResource& desired, const Instance& instance,
                                  const Observed& vm) {
  if (vm.run != RunState::running || !vm.takes_commands()) return nullptr;
  for (auto name = instance.roles.rbegin(); name != instance.roles.rend(); ++name) {
    const RoleType* role = desired.type->role(*name);
    const RoleObserved& seen = role_of(vm, *name);
    const bool started = !seen.configured_digest.empty() || seen.draining != Draining::no;
    if (role->stop && started && seen.stopped_digest.empty() && seen.stop.count < stops_max)
      return role;
  }
  return nullptr;
}

// `dependent` is the instance that has to stop first, or nullptr.
Decision stop_role(Context& ctx, const DesiredResource& desired, const Instance& instance,
                   const Observed& vm, const RoleName& role, const std::string& why,
                   const Instance* dependent) {
  const Failure& failure = role_of(vm, role).stop;
  if (const Decision decision =
          ctx.back_off(instance.name, "stop script of " + role.value, failure))
    return decision;
  if (dependent) {
    return ctx.wait(instance.name, ReasonCode::waiting_for_dependency,
                    "waiting for " + dependent->name.value + " to stop");
  }
  return ctx.emit(instance.name, vm.host,
                  make_run_script(desired, instance, role, ScriptKind::stop, vm.incarnation),
                  failure.count > 0 ? "the last stop script failed: " + brief(failure.error) : why);
}

}  // namespace

StopVm make_stop(const VmSettings& settings, const Observed& vm) {
  if (vm.run != RunState::running) return {vm.incarnation};
  // Many rescue systems ignore the power button.
  if (vm.is_in_rescue())
    return {vm.incarnation, std::min(settings.timeouts.shutdown, short_stop_grace)};
  return {.incarnation = vm.incarnation,
          .grace = settings.timeouts.shutdown,
          .hang_timeout = settings.timeouts.hang};
}

std::optional<Time> drain_deadline(const RoleType& role, const Observed& vm, Time now) {
  if (!role.drain || vm.is_in_rescue()) return std::nullopt;
  const RoleObserved& seen = role_of(vm, role.name);
  if (seen.draining == Draining::done || !seen.stopped_digest.empty()) return std::nullopt;
  if (seen.draining == Draining::asked) return seen.drain_since + role.drain->deadline;
  // A silent guest may still have work, so it gets the same time to answer.
  if (!vm.takes_commands()) return vm.since + role.drain->deadline;
  if (seen.configured_digest.empty()) return std::nullopt;  // The role was never started.
  return now + role.drain->deadline;
}

Decision drain_roles(Context& ctx, const DesiredResource& desired, const Instance& instance,
                     const Observed& vm, const std::string& why) {
  const Time now = ctx.cluster.now;
  for (auto name = instance.roles.rbegin(); name != instance.roles.rend(); ++name) {
    const RoleType& role = *desired.type->role(*name);
    const auto until = drain_deadline(role, vm, now);
    if (!until || *until <= now) continue;
    ctx.requeue(*until);
    const std::string left = "; drain deadline in " + format_duration(*until - now);
    if (!vm.takes_commands()) {
      return ctx.wait(instance.name, ReasonCode::draining,
                      "cannot drain: its guest has not responded for " +
                          format_duration(now - vm.since) + left);
    }
    const Failure& busy = role_of(vm, *name).drain;
    const Time next = busy.last + role.drain->every;
    if (busy.count > 0 && next > now) {
      ctx.requeue(next);
      return ctx.wait(instance.name, ReasonCode::draining,
                      "still busy: " + brief(busy.error) + left);
    }
    return ctx.emit(instance.name, vm.host,
                    make_run_script(desired, instance, *name, ScriptKind::drain, vm.incarnation),
                    busy.count > 0 ? "still busy: " + brief(busy.error) : why);
  }
  return Decision::pass();
}

Decision stop_roles(Context& ctx, const DesiredResource& desired, const Instance& instance,
                    const Observed& vm, const std::string& why) {
  const RoleType* role = next_role_to_stop(desired, instance, vm);
  return role ? stop_role(ctx, desired, instance, vm, role->name, why, nullptr) : Decision::pass();
}

Decision drain_and_shut_down(Context& ctx, const Subject& s, const std::string& why) {
  if (const Decision decision = drain_roles(ctx, s.desired, s.instance, *s.vm, why))
    return decision;
  if (const Decision decision = stop_roles(ctx, s.desired, s.instance, *s.vm, why)) return decision;
  return ctx.emit(s.name, s.vm->host, make_stop(s.instance, *s.vm), why);
}

Decision power_off(Context& ctx, const Subject& s, const std::string& why, bool force) {
  const Observed& vm = *s.vm;
  if (!force && vm.run == RunState::stopping)
    return ctx.wait(s.name, ReasonCode::action_in_progress, "shutting down");
  if (!force && vm.run == RunState::running) return drain_and_shut_down(ctx, s, why);
  return ctx.emit(s.name, vm.host, StopVm{vm.incarnation}, why);
}

Decision await_stop_of_unknown_vm(Context& ctx, const Subject& s) {
  if (s.copies.unknown.empty()) return Decision::pass();
  return ctx.wait(
      s.name, s.copies.released_on ? ReasonCode::disk_unavailable : ReasonCode::host_unreachable,
      "cannot confirm the stop: " + s.copies.unknown);
}

Decision Shutdown::stop(const Subject& s) {
  const bool absent = s.desired.resource->ensure == Ensure::absent;
  return stop(s, absent ? "its resource is being deleted" : "its resource is stopped");
}

Decision Shutdown::stop(const Subject& s, const std::string& why) {
  const bool absent = s.desired.resource->ensure == Ensure::absent;
  const Disposal disposal = disposal_at_deletion(*s.desired.resource, s.instance);
  // The disk outlasts its replicas, or a resource that is declared again would find only those.
  const bool has_replica_left = std::ranges::any_of(
      ctx_.index.replicas(s.name),
      [](const HostedReplica& hosted) { return StateIndex::answers(*hosted.host); });
  if (!s.vm) {
    if (const Decision decision = await_stop_of_unknown_vm(ctx_, s)) return decision;
    if (!absent || s.copies.disks.empty()) return Decision::pass();
    if (has_replica_left) {
      return ctx_.wait(s.name, ReasonCode::action_in_progress, "removing its replica");
    }
    return ctx_.emit(s.name, s.copies.disks.front()->host, RemoveDisk{disposal}, why);
  }
  const Observed& vm = *s.vm;
  if (vm.run == RunState::stopping)
    return ctx_.wait(s.name, ReasonCode::action_in_progress, "shutting down");
  if (const RoleType* role = next_role_to_stop(s.desired, s.instance, vm)) {
    return stop_role(ctx_, s.desired, s.instance, vm, role->name, why,
                     find_running_dependent(s, role->name));
  }
  if (dependencies_.depth(s.desired, s.instance) < max_dependency_depth(s)) {
    return ctx_.wait(s.name, ReasonCode::waiting_for_dependency,
                     "waiting for dependent VMs to stop");
  }
  StopVm action = make_stop(s.instance, vm);
  const StorageTraits storage = storage_traits(vm.disk);
  action.remove_disk = absent && storage.managed && !has_replica_left && !storage.replicated;
  action.disposal = disposal;
  // No later VM depends on what the guest could still save.
  if (absent && disposal != Disposal::retain_stateful && storage.managed && !vm.external_disks &&
      s.instance.external_disks.empty())
    action.grace = std::min(action.grace, short_stop_grace);
  return ctx_.emit(s.name, vm.host, action, why);
}

// Returns the first instance whose service depends on the role and is not down yet, or nullptr.
const Instance* Shutdown::find_running_dependent(const Subject& s, const RoleName& role) {
  const auto [found, added] = running_dependents_.try_emplace({role, s.instance.seat}, nullptr);
  if (!added) return found->second;
  const int own_depth = dependencies_.depth(s.desired, role);
  for (std::size_t which = 0; which < s.desired.instances.size(); ++which) {
    const Instance& instance = s.desired.instances[which];
    if (instance.seat != s.instance.seat) continue;
    for (const RoleName& name : instance.roles) {
      const RoleType& dependent = *s.desired.type->role(name);
      if (!dependent.after.contains(role)) continue;
      const Subject other = ctx_.subject(s.resource, which);
      if (!other.vm && !other.copies.is_awaited()) continue;
      const RoleObserved* seen = other.vm ? &role_of(*other.vm, name) : nullptr;
      const bool script_runs = dependent.stop && seen && other.vm->takes_commands() &&
                               !seen->configured_digest.empty() && seen->stop.count < stops_max;
      const bool is_up = script_runs ? seen->stopped_digest.empty()
                                     : dependencies_.depth(s.desired, instance) > own_depth;
      if (is_up) return found->second = &instance;
    }
  }
  return nullptr;
}

// Returns the greatest depth of the resource's VMs that exist or may exist.
int Shutdown::max_dependency_depth(const Subject& s) {
  const auto [found, added] = deepest_vms_.try_emplace(s.instance.seat, 0);
  int& deepest = found->second;
  for (std::size_t which = 0; added && which < s.desired.instances.size(); ++which) {
    if (s.desired.instances[which].seat != s.instance.seat) continue;
    const Subject other = ctx_.subject(s.resource, which);
    if (!other.vm && !other.copies.is_awaited()) continue;
    deepest = std::max(deepest, dependencies_.depth(s.desired, other.instance));
  }
  return deepest;
}

}  // namespace cierzo::reconciler
