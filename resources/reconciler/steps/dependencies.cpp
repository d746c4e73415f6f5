#include "resources/reconciler/steps/dependencies.hpp"

#include <algorithm>
#include <numeric>
#include <set>

#include "resources/model/availability.hpp"
#include "resources/model/cloud/view.hpp"
#include "resources/reconciler/steps/addresses.hpp"
#include "resources/reconciler/steps/outputs.hpp"

namespace cierzo::reconciler {

bool is_ready(const Subject& s, std::size_t i) {
  if (!s.vm || is_vm_busy(*s.vm) || !has_address(s.instance, *s.vm)) return false;
  const RoleType& role = s.role(i);
  const bool configured = s.vm->network_digest == s.wanted.network_digest ||
                          !needs_guest_commands(s.desired, s.instance);
  return configured && is_started(role, *s.vm, s.wanted.start_digests[i]) &&
         is_role_serving(role, *s.vm) && are_outputs_recorded(s, role);
}

bool is_ready(const Subject& s) {
  const Reachability* probed = s.vm ? &s.vm->reachability : nullptr;
  if (probed && !probed->fault.empty() && probed->address == s.instance.address) return false;
  for (std::size_t i = 0; i < s.instance.roles.size(); ++i) {
    if (!is_ready(s, i)) return false;
  }
  return true;
}

bool is_stalled(const Context& ctx, const Subject& s, const RoleName& role) {
  if (!s.vm && find_overflow(*s.desired.resource, s.instance)) {
    const CloudLaunch* launch = s.copies.launch;
    if (launch) {
      const CloudState& cloud = ctx.cluster.cloud;
      if (launch->is_ending() || cloud.launch_errors.contains(s.name)) return true;
      if (!launch->endpoint.empty()) return !ctx.plan.cloud.gateway_ready;
      // Only a listing reports the endpoint.
      return cloud.cloud_errors.contains(launch->cloud) ||
             std::chrono::seconds(seconds_used(*launch, cloud.wall_seconds)) >= usual_boot_time;
    }
    const auto is_its = [&](const LaunchOrder& order) { return order.instance.name == s.name; };
    if (std::ranges::any_of(ctx.plan.cloud.launches, is_its)) return false;
  }
  if (!s.vm) {
    const auto is_its_start = [&](const Action& action) {
      return std::holds_alternative<StartVm>(action.work) && action.instance == s.name;
    };
    const InFlight* command = ctx.index.in_flight(s.name);
    return command ? !is_its_start(command->action) || !s.copies.unknown.empty()
                   : std::ranges::none_of(ctx.plan.actions, is_its_start);
  }
  const Observed& vm = *s.vm;
  const RoleObserved& seen = role_of(vm, role);
  const auto fails = [](const Failure& failure) { return failure.count >= failures_before_failed; };
  const bool boots =
      vm.readiness != Readiness::unresponsive && ctx.cluster.now - vm.since < usual_boot_time;
  const auto breaker = ctx.cluster.breakers.find({s.name, role});
  const HostView* host = ctx.index.host(vm.host);  // A cloud instance has none.
  return (host && host->maintenance) || (!vm.takes_commands() && !boots) || seen.unchecked ||
         seen.health == Health::failing || fails(seen.start) || fails(vm.configure) ||
         fails(vm.resume) || (breaker != ctx.cluster.breakers.end() && !breaker->second.reset);
}

bool has_starting_instance(const Context& ctx, std::size_t resource) {
  for (std::size_t which = 0; which < ctx.cluster.desired[resource].instances.size(); ++which) {
    const Subject s = ctx.subject(resource, which);
    // The VM may wait forever.
    if (s.vm && ctx.cluster.now - s.vm->since >= usual_boot_time) continue;
    if (!is_ready(s) && !is_stalled(ctx, s, s.instance.roles.front())) return true;
  }
  return false;
}

Decision Dependencies::await_dependencies(const Subject& s, const RoleType& role) {
  // A VM that has failed over must not wait for the boot of one that was lost with the same host.
  const auto is_lost = [](const HostView& host) { return host.state == HostState::lost; };
  const bool has_booted = s.vm && role_of(*s.vm, role.name).configured_digest.empty();
  const bool is_urgent = has_booted && (s.instance.standby || ctx_.cluster.find_drill(s.name) ||
                                        std::ranges::any_of(ctx_.cluster.hosts, is_lost));
  for (const RoleName& before : role.after) {
    const auto which = first_not_ready(s.resource, before, s.instance.seat, is_urgent);
    if (!which) continue;
    // A dependency that has refused a change but still serves must not keep a repaired VM down.
    if (const Observed* vm = ctx_.subject(s.resource, *which).vm; vm && has_booted) {
      const RoleObserved& seen = role_of(*vm, before);
      if (seen.start.count >= failures_before_failed && seen.health == Health::passing) continue;
    }
    return ctx_.wait(
        s.name, ReasonCode::waiting_for_dependency,
        "waiting for " + before.value + " (" + s.desired.instances[*which].name.value + ")");
  }
  return Decision::pass();
}

// Only its shallowest roles count. A deeper one may wait for a VM that waits for this one.
Decision Dependencies::await_boot_dependencies(const Subject& s) {
  if (!starts_services_at_boot(s.desired, s.instance)) return Decision::pass();
  // A role that must share a host with this VM cannot be placed before it.
  const auto follows_it = [&](const auto& entry) {
    return std::ranges::any_of(s.instance.roles, [&](const RoleName& own) {
      return entry.second.rules.affinity.contains(own) &&
             s.desired.type->starts_after({own}, {entry.first});
    });
  };
  if (std::ranges::any_of(s.desired.resource->roles, follows_it)) return Decision::pass();
  const int shallowest = depth(s.desired, s.instance);
  for (std::size_t i = 0; i < s.instance.roles.size(); ++i) {
    if (depth(s.desired, s.instance.roles[i]) != shallowest) continue;
    if (const Decision decision = await_dependencies(s, s.role(i))) return decision;
  }
  return Decision::pass();
}

const RoleName* Dependencies::find_unready_dependency(const Subject& s) {
  for (std::size_t i = 0; i < s.instance.roles.size(); ++i) {
    for (const RoleName& role : s.role(i).after) {
      if (std::ranges::count(s.instance.roles, role) == 0 &&
          first_not_ready(s.resource, role, s.instance.seat))
        return &role;
    }
  }
  return nullptr;
}

// A stopped instance, one that drains to return from a cloud, one that has the turn in a rollout,
// and a stalled one of an `allow_partial` role, are not awaited as long as another one is ready.
std::optional<std::size_t> Dependencies::first_not_ready(std::size_t resource, const RoleName& role,
                                                         const std::string& seat, bool is_urgent) {
  const auto [found, added] = not_ready_.try_emplace({role, seat, is_urgent});
  std::optional<std::size_t>& first = found->second;
  if (!added) return first;
  const DesiredResource& desired = ctx_.cluster.desired[resource];
  bool one_is_ready = false;
  for (std::size_t which = 0; which < desired.instances.size(); ++which) {
    const auto& roles = desired.instances[which].roles;
    const auto at = std::ranges::find(roles, role);
    if (at == roles.end() || desired.instances[which].seat != seat) continue;
    const Subject s = ctx_.subject(resource, which);
    if (is_ready(s, static_cast<std::size_t>(at - roles.begin()))) {
      one_is_ready = true;
    } else if (s.ensure == Ensure::running && !ctx_.cluster.cloud.returning.contains(s.name) &&
               desired.resource->rollout.current != s.name &&
               (!desired.type->role(role)->allow_partial ||
                (!is_urgent && !is_stalled(ctx_, s, role)))) {
      return first = which;
    } else if (!first) {
      first = which;
    }
  }
  if (one_is_ready) first.reset();
  return first;
}

// The recursion ends because types have no cycles.
int Dependencies::depth(const DesiredResource& desired, const RoleName& role) {
  if (const auto known = depths_.find(role); known != depths_.end()) return known->second;
  int deepest = 0;
  if (const RoleType* type = desired.type->role(role)) {
    for (const RoleName& before : type->after)
      deepest = std::max(deepest, depth(desired, before) + 1);
  }
  return depths_[role] = deepest;
}

int Dependencies::depth(const DesiredResource& desired, const Instance& instance) {
  int shallowest = depth(desired, instance.roles.front());
  for (const RoleName& role : instance.roles)
    shallowest = std::min(shallowest, depth(desired, role));
  return shallowest;
}

std::vector<std::size_t> Dependencies::placement_order(const DesiredResource& desired) {
  std::vector<std::size_t> order(desired.instances.size());
  std::iota(order.begin(), order.end(), std::size_t{0});
  // Nearly every type lists dependencies first, which makes sorting unnecessary.
  std::set<RoleName> seen;
  const auto is_listed_early = [&](const RoleType& role) {
    seen.insert(role.name);
    return !std::includes(seen.begin(), seen.end(), role.after.begin(), role.after.end());
  };
  const auto& roles = desired.type->roles;
  if (std::ranges::any_of(roles, is_listed_early)) {
    std::vector<int> depths;
    for (const Instance& instance : desired.instances) depths.push_back(depth(desired, instance));
    std::ranges::stable_sort(order, {}, [&](std::size_t which) { return depths[which]; });
  }
  if (!desired.resource->any_role(&RoleSpec::has_rules)) return order;
  const auto has_affinity = [&](const RoleName& role) {
    return !desired.resource->role(role).rules.affinity.empty();
  };
  std::stable_partition(order.begin(), order.end(), [&](std::size_t which) {
    const auto& own = desired.instances[which].roles;
    return std::ranges::none_of(own, has_affinity);
  });
  return order;
}

}  // namespace cierzo::reconciler
