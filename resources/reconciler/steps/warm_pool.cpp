#include "resources/reconciler/steps/warm_pool.hpp"

#include <algorithm>
#include <set>

#include "resources/common/lookup.hpp"
#include "resources/desired/desired.hpp"
#include "resources/model/network/network.hpp"
#include "resources/model/spec.hpp"
#include "resources/reconciler/steps/dependencies.hpp"
#include "resources/reconciler/steps/exclusive_addresses.hpp"
#include "resources/reconciler/steps/release.hpp"
#include "resources/reconciler/steps/scale_in.hpp"

namespace cierzo::reconciler {
namespace {

// How long a warm guest may stay silent. cloud-init may have to install the guest agent.
Duration warm_boot_timeout(const Instance& instance) {
  return instance.network == NetworkBy::cloud_init ? 5 * usual_boot_time : usual_boot_time;
}

// Returns the hosts that could take an instance that lacks capacity.
std::set<HostId> contested_hosts(const Context& ctx) {
  std::set<InstanceName> lacking;
  for (const Blocked& blocked : ctx.plan.blocked) {
    const ReasonCode code = blocked.reason.code;
    if (code == ReasonCode::insufficient_capacity || code == ReasonCode::capacity_reserved ||
        code == ReasonCode::update_blocked) {
      lacking.insert(blocked.instance);
    }
  }
  for (const Leaving& leaving : ctx.plan.leaving) {
    if (leaving.code == ReasonCode::insufficient_capacity) lacking.insert(leaving.instance);
  }
  std::set<HostId> hosts;
  for (const DesiredResource& desired : ctx.cluster.desired) {
    for (const Instance& instance : desired.instances) {
      if (!lacking.contains(instance.name)) continue;
      for (const HostView& host : ctx.cluster.hosts) {
        if (pool_rank(instance, host) && could_run_if_empty(host, instance)) hosts.insert(host.id);
      }
    }
  }
  return hosts;
}

// After a restart of its agent, a VM that is draining looks warm until its guest has answered.
bool is_certainly_warm(const DesiredResource& desired, const Instance& instance,
                       const Observed& vm) {
  return vm.run == RunState::paused || vm.takes_commands() ||
         !needs_guest_commands(desired, instance);
}

Decision start_warm_vm(Context& ctx, std::size_t resource, const Instance& instance,
                       const Copies& copies, const std::set<HostId>& contested) {
  // Garbage collection first removes what is left of an earlier VM.
  const bool is_clear = copies.live.empty() && copies.disks.empty() && copies.arrivals.empty();
  if (!is_clear || !copies.unknown.empty() || ctx.mass_failure.is_active ||
      has_starting_instance(ctx, resource)) {
    return Decision::pass();
  }
  if (const Decision decision = await_free_addresses(ctx, instance)) return decision;
  PlacementRequest request{&instance, &ctx.reservations.siblings(resource, instance.roles.front()),
                           &copies.tried};
  request.spares_standbys = true;
  const HostView* host = place(request, ctx.ledger()).host;
  if (!host || contested.contains(host->id)) return Decision::pass();
  if (const Failure* failure = failed_start(copies.tried, host->id)) {
    if (const Decision decision = ctx.back_off(instance.name, "start on " + host->name, *failure))
      return decision;
  }
  return ctx.emit(instance.name, host->id, StartVm{instance, {}}, "it joins the warm pool");
}

// Runs `start` for the roles that allow it. After a failure, the scale-out runs it again.
Decision start_warm_roles(Context& ctx, std::size_t resource, const Instance& instance,
                          const Observed& vm) {
  const DesiredResource& desired = ctx.cluster.desired[resource];
  Dependencies dependencies(ctx);
  const auto is_ready_role = [&](const RoleName& role) {
    return !dependencies.first_not_ready(resource, role);
  };
  for (const RoleName& name : instance.roles) {
    const RoleType& role = *desired.type->role(name);
    const RoleObserved& seen = role_of(vm, name);
    if (!role.warm_start || !seen.configured_digest.empty() || seen.start.count > 0 ||
        !std::ranges::all_of(role.after, is_ready_role)) {
      continue;
    }
    return ctx.emit(instance.name, vm.host,
                    make_run_script(desired, instance, name, ScriptKind::start, vm.incarnation),
                    "it is prepared for the warm pool");
  }
  return Decision::pass();
}

Decision prepare_warm_vm(Context& ctx, std::size_t resource, const Instance& instance,
                         const Observed& vm) {
  const DesiredResource& desired = ctx.cluster.desired[resource];
  if (vm.run == RunState::paused) return Decision::pass();
  const Time until = vm.since + warm_boot_timeout(instance);
  const bool has_booted =
      needs_guest_commands(desired, instance) ? vm.takes_commands() : vm.is_up();
  if (!has_booted && ctx.cluster.now < until) {
    ctx.requeue(until);
    return ctx.wait(instance.name, ReasonCode::guest_booting, "booting for the warm pool");
  }
  if (vm.takes_commands() && vm.network_digest.empty()) {
    if (const Decision decision = ctx.back_off(instance.name, "guest network setup", vm.configure))
      return decision;
    return ctx.emit(instance.name, vm.host, make_configure(desired, instance, vm.incarnation),
                    "the guest has booted");
  }
  if (vm.takes_commands()) {
    if (const Decision decision = start_warm_roles(ctx, resource, instance, vm)) return decision;
  }
  // After a restart of its agent, a VM that has served can look like one that has not.
  if (const Decision decision = await_readers(ctx, resource, instance, vm)) return decision;
  return ctx.emit(instance.name, vm.host, PauseVm{vm.incarnation}, "it waits in the warm pool");
}

}  // namespace

bool is_in_warm_pool(const DesiredResource& desired, const Observed& vm) {
  const auto has_started = [&](const auto& role) {
    const RoleType* type = desired.type->role(role.first);
    return !role.second.configured_digest.empty() && !(type && type->warm_start);
  };
  return vm.host != HostId{} && std::ranges::count(desired.warm, vm.name) > 0 &&
         vm.checks_digest.empty() && !is_taken_down(vm) &&
         std::ranges::none_of(vm.roles, has_started);
}

bool is_kept_warm(const Context& ctx, const DesiredResource& desired, const Observed& vm) {
  if (!is_in_warm_pool(desired, vm) || !desired.surplus.contains(vm.name)) return false;
  const Instance& instance = desired.surplus.at(vm.name);
  const HostView& host = *ctx.index.host(vm.host);
  // A scale-out would resume the VM where no client can reach it.
  if (!state_of_network(host.network_states, instance.address, instance.interfaces).fault.empty())
    return false;
  const Copies copies = ctx.index.copies(instance);
  // A VM that the guard has paused may have been serving, and may have been replaced.
  const bool is_usable = !copies.live.empty() && copies.live.front() == &vm &&
                         vm.paused_under == 0 && vm.spec == instance.spec &&
                         host.drain == HostDrain::no && pool_rank(instance, host);
  if (!is_usable || vm.run == RunState::paused) return is_usable;
  const bool hangs = !vm.takes_commands() && needs_guest_commands(desired, instance) &&
                     ctx.cluster.now >= vm.since + warm_boot_timeout(instance);
  return vm.run == RunState::running && !hangs;
}

bool fits_in_place_of_warm_vm(Context& ctx, const Instance& instance) {
  for (const DesiredResource& desired : ctx.cluster.desired) {
    for (const InstanceName& name : desired.warm) {
      for (const Observed* vm : ctx.index.observed(name)) {
        const HostView& host = *ctx.index.host(vm->host);
        if (!StateIndex::answers(host) || !is_kept_warm(ctx, desired, *vm)) continue;
        FreeCapacity capacity = *ctx.ledger().of(vm->host);
        capacity.give_back(vm->spec.memory_kib, vm->spec.vcpus);
        if (pool_rank(instance, host) && why_host_cannot_run(capacity, instance).text.empty())
          return true;
      }
    }
  }
  return false;
}

void plan_warm_pools(Context& ctx) {
  std::optional<std::set<HostId>> contested;
  for (std::size_t resource = 0; resource < ctx.cluster.desired.size(); ++resource) {
    const DesiredResource& desired = ctx.cluster.desired[resource];
    for (const InstanceName& name : desired.warm) {
      const Instance* instance = find_value(desired.surplus, name);
      if (!instance || ctx.index.in_flight(name) ||
          find_by(ctx.plan.actions, &Action::instance, name) ||
          find_by(ctx.plan.blocked, &Blocked::instance, name))
        continue;
      if (await_released_addresses(ctx, *instance)) continue;
      if (!contested) contested = contested_hosts(ctx);
      const Copies copies = ctx.index.copies(*instance);
      const Observed* vm = copies.current_vm();
      if (!vm || !is_kept_warm(ctx, desired, *vm)) {
        (void)start_warm_vm(ctx, resource, *instance, copies, *contested);
      } else if (contested->contains(vm->host) && is_certainly_warm(desired, *instance, *vm)) {
        (void)ctx.emit(name, vm->host, StopVm{vm->incarnation, Duration::zero(), true},
                       "another instance needs the capacity of this warm VM");
      } else {
        (void)prepare_warm_vm(ctx, resource, *instance, *vm);
      }
    }
  }
}

}  // namespace cierzo::reconciler
