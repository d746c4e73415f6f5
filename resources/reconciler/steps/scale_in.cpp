#include "resources/reconciler/steps/scale_in.hpp"

#include <algorithm>
#include <optional>

#include "resources/desired/desired.hpp"
#include "resources/desired/expand.hpp"
#include "resources/model/network/unreachable_hosts.hpp"
#include "resources/reconciler/steps/dependencies.hpp"
#include "resources/reconciler/steps/exclusive_addresses.hpp"
#include "resources/reconciler/steps/member_hooks.hpp"
#include "resources/reconciler/steps/resume.hpp"
#include "resources/reconciler/steps/stop.hpp"

namespace cierzo::reconciler {
namespace {

// The time for a reader's guest to answer after a pause or after a restart of the agent.
constexpr Duration reader_timeout = std::chrono::seconds(10);

// True when the role is restarted whenever the other instance comes or goes.
bool reads(const RoleType& role, const Instance& other) {
  return role.start && std::ranges::any_of(other.roles, [&](const RoleName& name) {
           return role.subscribe.contains(name);
         });
}

bool may_have_needed_data(const DesiredResource& desired, const Instance& surplus) {
  return desired.resource->ensure == Ensure::running && has_local_data(surplus);
}

// Returns until when a self-fenced VM may be resumed to finish its work; none when it may not. It
// could have been replaced long ago, so there must be evidence: a role that it has joined (see
// membership_of()), or a drain that its host has seen.
std::optional<Time> paused_drain_deadline(const DesiredResource& desired, const Instance& surplus,
                                          const Observed& vm) {
  if (vm.paused_under == 0) return std::nullopt;
  const auto joins = [](const Edge& edge) { return edge.join.has_value(); };
  std::optional<Time> until;
  for (const RoleName& name : surplus.roles) {
    const RoleType& role = *desired.type->role(name);
    const bool is_known =
        std::ranges::any_of(role.member_of, joins) || role_of(vm, name).drain.count > 0;
    if (role.drain && is_known) until = std::max(until, {vm.since + role.drain->deadline});
  }
  return until;
}

// True when there is a sign of a later VM. The target of a live migration is not one.
// (rule 24: migration switchover)
bool was_replaced(const Copies& copies, const Observed& vm) {
  const auto is_newer = [&](const Observed* other) {
    return other != &vm && other->arrival == Arrival::no && other->incarnation >= vm.incarnation;
  };
  return copies.lost_newest > vm.incarnation || std::ranges::any_of(copies.tried, is_newer);
}

struct JoinStatus {
  bool may_have_left = false;  // The instance's work may have been given to other members.
  const Instance* awaited =
      nullptr;  // An instance that may have run `leave` and cannot report now.
};

// Only a `join` in the current boot counts. An instance that has begun a `leave` or was restarted
// may have given the member's work away.
JoinStatus membership_of(const Context& ctx, std::size_t resource, const Instance& surplus) {
  const DesiredResource& desired = ctx.cluster.desired[resource];
  JoinStatus status;
  for (const RoleName& role : surplus.roles) {
    for (const Edge& edge : desired.type->role(role)->member_of) {
      for (std::size_t which = 0; edge.join && which < desired.instances.size(); ++which) {
        if (position_in_role(desired.instances[which], edge.on) == 0) continue;
        const Subject joiner = ctx.subject(resource, which);
        const Observed* vm = joiner.vm;
        if (!vm && joiner.copies.unknown.empty()) return {true};
        const bool reports = vm && vm->run == RunState::running && vm->takes_commands();
        const Joined* known = reports ? find_joined(*vm, edge.on, surplus.name, role) : nullptr;
        if (reports && (!known || known->digest.empty())) return {true};
        if (!reports || ctx.index.in_flight(joiner.name)) status.awaited = &joiner.instance;
      }
    }
  }
  return status;
}

// Like any paused VM, a surplus one is resumed only if no other VM of it may run.
// (rule 16: resume and incarnations)
Decision resume_to_drain(Context& ctx, std::size_t resource, const Instance& surplus,
                         const Observed& vm) {
  const auto until = paused_drain_deadline(ctx.cluster.desired[resource], surplus, vm);
  if (!until || *until <= ctx.cluster.now) return Decision::pass();
  const Copies copies = ctx.index.copies(surplus);
  const JoinStatus membership = membership_of(ctx, resource, surplus);
  if (membership.may_have_left || was_replaced(copies, vm)) return Decision::pass();
  ctx.requeue(*until);
  if (!copies.unknown.empty()) {
    return ctx.wait(surplus.name, ReasonCode::host_unreachable,
                    "cannot resume yet: " + copies.unknown);
  }
  if (membership.awaited) {
    return ctx.wait(surplus.name, ReasonCode::waiting_for_dependency,
                    "will resume draining once " + membership.awaited->name.value +
                        " confirms that it is still a member");
  }
  if (const Decision decision = keep_paused_for_address(ctx, surplus, vm)) return decision;
  if (const Decision decision = back_off_resume(ctx, vm)) return decision;
  return ctx.emit(surplus.name, vm.host, Resume{vm.incarnation, {}, vm.paused_under},
                  "the VM is paused and may have unfinished work");
}

// Waits for an instance that can run `leave` now. The others run it later.
Decision await_leave(Context& ctx, std::size_t resource, const Instance& surplus) {
  const DesiredResource& desired = ctx.cluster.desired[resource];
  for (std::size_t which = 0; which < desired.instances.size(); ++which) {
    const Observed* vm = ctx.index.copies(resource, which).current_vm();
    if (!vm || vm->run != RunState::running || !vm->takes_commands()) continue;
    for (const Joined& known : vm->joined) {
      const bool hopeless = known.failure.count >= stops_max || vm->configure.count > 0;
      if (known.member.name != surplus.name || hopeless || !can_run_leave(desired, *vm, known.on))
        continue;
      return ctx.wait(
          surplus.name, ReasonCode::waiting_for_dependency,
          "waiting for " + desired.instances[which].name.value + " to run the leave script");
    }
  }
  return Decision::pass();
}

// True when an instance that is not ready is starting up, for example after a failover, and no role
// of its resource is stalled. Waiting for it is bounded, and withholds no capacity that it needs.
bool is_starting_up(const Context& ctx, Dependencies& dependencies, const Subject& s) {
  if (s.vm && ctx.cluster.now >= s.vm->since + usual_boot_time) return false;
  return std::ranges::none_of(s.desired.type->roles, [&](const RoleType& role) {
    const auto first = dependencies.first_not_ready(s.resource, role.name, s.instance.seat);
    return first && is_stalled(ctx, ctx.subject(s.resource, *first), role.name);
  });
}

}  // namespace

// A reader that cannot start now is awaited only if data would be lost: its
// failing `start` may mean that it needs the data. A reader that cannot be seen may still send
// (rule 18: unknown is not down), but does not hold up a drain that has begun.
Decision await_readers(Context& ctx, std::size_t resource, const Instance& surplus,
                       const Observed& surplus_vm) {
  const DesiredResource& desired = ctx.cluster.desired[resource];
  const bool needed = find_data_reader(ctx, resource, surplus) != nullptr;
  const bool may_wait = needed || !is_taken_down(surplus_vm);
  Dependencies dependencies(ctx);
  // A dependency is not slow if it is starting up, or only gets the new list of members.
  const auto is_slow = [&](const RoleName& before) {
    const auto first = dependencies.first_not_ready(resource, before, surplus.seat);
    if (!first) return false;
    const Subject s = ctx.subject(resource, *first);
    if (may_wait && is_starting_up(ctx, dependencies, s)) {
      if (s.vm) ctx.requeue(s.vm->since + usual_boot_time);
      return false;
    }
    return !s.vm || s.vm->run != RunState::running || s.vm->network_digest.empty() ||
           s.vm->network_digest == s.wanted.network_digest || is_stalled(ctx, s, before);
  };
  for (std::size_t which = 0; which < desired.instances.size(); ++which) {
    for (std::size_t i = 0; i < desired.instances[which].roles.size(); ++i) {
      const RoleType& role = *desired.type->role(desired.instances[which].roles[i]);
      if (!reads(role, surplus) || desired.instances[which].seat != surplus.seat) continue;
      const Subject reader = ctx.subject(resource, which);
      const Observed* vm = reader.vm;
      const std::string& inputs = reader.wanted.start_digests[i];
      if (vm && is_started(role, *vm, inputs)) continue;
      const std::string waits =
          "waiting for " + reader.name.value + " to be reconfigured without it";
      if (!vm && !reader.copies.unknown.empty() && may_wait) {
        return ctx.wait(surplus.name, ReasonCode::waiting_for_dependency,
                        waits + "; " + reader.copies.unknown);
      }
      if (vm && !vm->takes_commands() && ctx.cluster.now < vm->since + reader_timeout && may_wait) {
        ctx.requeue(vm->since + reader_timeout);
        return ctx.wait(surplus.name, ReasonCode::waiting_for_dependency, waits);
      }
      // The reader or its dependency may be waiting for the surplus instance's capacity.
      if (!vm || std::ranges::any_of(role.after, is_slow)) continue;
      const RoleObserved& seen = role_of(*vm, role.name);
      const bool is_up =
          vm->run == RunState::running && vm->takes_commands() && !seen.configured_digest.empty();
      const bool fails = seen.start.count >= failures_before_failed ||
                         find_breaker_for_vm(ctx.cluster, reader.name, role.name, *vm, inputs);
      if (!needed && (!is_up || vm->configure.count > 0 || fails)) continue;
      if (fails) return block_removal_of_needed_data(ctx, surplus, reader.instance);
      return ctx.wait(surplus.name, ReasonCode::waiting_for_dependency, waits);
    }
  }
  return Decision::pass();
}

Decision scale_in(Context& ctx, std::size_t resource, const Instance& surplus, const Observed& vm) {
  const DesiredResource& desired = ctx.cluster.desired[resource];
  if (desired.resource->ensure != Ensure::running) return Decision::pass();
  if (vm.run == RunState::paused) return resume_to_drain(ctx, resource, surplus, vm);
  if (vm.run != RunState::running) return Decision::pass();
  // Only the newer of two VMs drains. (rule 16: resume and incarnations)
  const Observed* newest = ctx.index.copies(surplus).current_vm();
  if (newest && newest != &vm) return Decision::pass();
  const std::string why = surplus_reason(desired, surplus);
  if (const Decision decision = await_readers(ctx, resource, surplus, vm)) return decision;
  if (const Decision decision = drain_roles(ctx, desired, surplus, vm, why)) return decision;
  if (const Decision decision = await_leave(ctx, resource, surplus)) return decision;
  return stop_roles(ctx, desired, surplus, vm, why);
}

std::string surplus_reason(const DesiredResource& desired, const Instance& surplus) {
  for (const auto& [role, slot] : desired.resource->leaving) {
    if (instance_name(desired.resource->name, role, slot) == surplus.name)
      return "removed from the manifest";
  }
  return "its role was scaled in";
}

const Instance* find_data_reader(const Context& ctx, std::size_t resource,
                                 const Instance& surplus) {
  const DesiredResource& desired = ctx.cluster.desired[resource];
  if (!may_have_needed_data(desired, surplus)) return nullptr;
  for (std::size_t which = 0; which < desired.instances.size(); ++which) {
    const Instance& reader = desired.instances[which];
    for (std::size_t i = 0; i < reader.roles.size(); ++i) {
      const RoleType& role = *desired.type->role(reader.roles[i]);
      if (!reads(role, surplus) || reader.seat != surplus.seat) continue;
      const Observed* vm = ctx.index.copies(resource, which).current_vm();
      if (!vm || !is_started(role, *vm, desired.wanted[which].start_digests[i])) return &reader;
    }
  }
  return nullptr;
}

Decision block_removal_of_needed_data(Context& ctx, const Instance& surplus,
                                      const Instance& reader) {
  return ctx.block(surplus.name, ReasonCode::data_in_use,
                   "it is stateful, and " + reader.name.value +
                       " has not started without it. Declare or scale it out again, or release its "
                       "disk: agentctl stop " +
                       reader.resource.value);
}

bool may_still_drain(const Context& ctx, const DesiredResource& desired, const InstanceName& name) {
  const auto found = desired.surplus.find(name);
  if (found == desired.surplus.end()) return false;
  const Instance& surplus = found->second;
  const Time now = ctx.cluster.now;
  const Copies copies = ctx.index.copies(surplus);
  const Observed* vm = copies.current_vm();
  if (vm && vm->run == RunState::paused) return paused_drain_deadline(desired, surplus, *vm) > now;
  const bool unseen =
      !copies.unknown.empty() || (ctx.mass_failure.is_active && copies.lost_unconfirmed);
  return std::ranges::any_of(surplus.roles, [&](const RoleName& role_name) {
    const RoleType& role = *desired.type->role(role_name);
    if (!vm) return unseen && role.drain.has_value();
    return vm->run == RunState::running && drain_deadline(role, *vm, now) > now;
  });
}

}  // namespace cierzo::reconciler

namespace cierzo {

std::set<InstanceName> surplus_with_unknown_data(const ClusterState& cluster) {
  const auto never_reported = [](const HostView& host) {
    return host.state == HostState::lost && !host.inventory_known;
  };
  if (std::ranges::none_of(cluster.hosts, never_reported)) return {};
  const bool protecting =
      assess_mass_failure(cluster.hosts, cluster.policy.mass_failure_share).is_active;
  std::set<InstanceName> names;
  for (const DesiredResource& desired : cluster.desired) {
    for (const auto& [name, surplus] : desired.surplus) {
      if (protecting || reconciler::may_have_needed_data(desired, surplus)) names.insert(name);
    }
  }
  return names;
}

}  // namespace cierzo
