#include "resources/reconciler/steps/exclusive_addresses.hpp"

#include <algorithm>

#include "resources/model/spec.hpp"
#include "resources/reconciler/steps/stop.hpp"

namespace cierzo::reconciler {
namespace {

// A forecast assumes that the VMs have their declared addresses.
bool guards_addresses(const Context& ctx, const Subject& s) {
  return ctx.cluster.scope == nullptr && !s.instance.link_down &&
         !has(ctx.cluster.mutations, Mutation::rule_40_shared_address);
}

bool is_kept_vm(const Context& ctx, const InstanceName& name) {
  return find_by(ctx.plan.kept, &Kept::instance, name) != nullptr;
}

// A paused VM from before a recovery stays paused, so only a running one has its address.
const AddressUser* find_rival(Context& ctx, const Subject& s) {
  const std::set<std::string> addresses = declared_addresses(s.instance);
  const AddressUser* user = ctx.address_users.find_other(s.instance, addresses, true);
  return user != nullptr && user->paused && is_kept_vm(ctx, user->instance)
             ? ctx.address_users.find_other(s.instance, addresses, false)
             : user;
}

bool restarts_by_itself(const ClusterState& cluster, const DesiredResource& desired,
                        const InstanceName& name) {
  return !desired.resource->defers_restart(name) &&
         !cluster.may_be_newer_than_catalog(desired.resource->name);
}

Decision wait_for_user(Context& ctx, const Subject& s, const AddressUser& user) {
  const std::string& other = user.instance.value;
  if (const Kept* kept = find_by(ctx.plan.kept, &Kept::instance, user.instance)) {
    return ctx.block(s.name, ReasonCode::kept_after_recovery,
                     other + " from before the recovery uses the address " + user.address +
                         ". Choose another one, or run: agentctl delete " + kept->resource.value);
  }
  const HostView* host = ctx.index.host(user.host);
  const std::string text = other + " still uses the address " + user.address +
                           (host != nullptr ? " on " + host->name : " in a cloud");
  if (host != nullptr && !StateIndex::answers(*host)) {
    return ctx.block(s.name, ReasonCode::host_unreachable,
                     text +
                         ", which is not responding. Bring that host back, or power it off and " +
                         "run: agentctl host confirm-lost " + host->name);
  }
  const DesiredResource* owner = ctx.cluster.find_desired(ctx.index.resource_of(user.instance));
  if (owner != nullptr && find_by(owner->instances, &Instance::name, user.instance) != nullptr &&
      ctx.cluster.desired_state_of(*owner, user.instance) == Ensure::running &&
      !restarts_by_itself(ctx.cluster, *owner, user.instance) &&
      ctx.index.in_flight(user.instance) == nullptr) {
    return ctx.block(s.name, ReasonCode::update_blocked,
                     text + ". To give it its declared one, run: agentctl restart " + other);
  }
  return ctx.wait(s.name, ReasonCode::action_in_progress, text);
}

// A new leader knows only the names of the VMs on a host whose agent is stopped. One that is no
// longer declared may have the address of a new instance.
Decision await_stopped_hosts(Context& ctx, const Subject& s) {
  if (s.vm != nullptr || !s.copies.tried.empty() || s.copies.lost != nullptr ||
      ctx.disk_record(s).host != HostId{})
    return Decision::pass();
  for (const HostView& host : ctx.cluster.hosts) {
    if (host.state != HostState::stopped || host.inventory_known) continue;
    for (const InstanceName& name : host.instances_at_stop) {
      if (ctx.address_users.is_declared(name)) continue;
      return ctx.block(s.name, ReasonCode::host_unreachable,
                       name.value + " is no longer declared, but may still use the address on " +
                           host.name + ". Start the agent of that host, or power it off and " +
                           "run: agentctl host confirm-lost " + host.name);
    }
  }
  return Decision::pass();
}

// This runs for every VM in every plan, so it allocates nothing for one with the short form.
bool may_have_former_address(const Subject& s) {
  const Observed& vm = *s.vm;
  if (!has_same_interfaces(vm.spec, s.instance.spec)) return true;
  if (!s.instance.interfaces.empty() || vm.network_digest == s.wanted.network_digest) return false;
  if (vm.addresses.empty()) return vm.started_with_address != s.instance.address;
  return !vm.addresses.contains(s.instance.address) || !vm.addresses.contains(s.instance.mac);
}

}  // namespace

Decision await_free_addresses(Context& ctx, const Subject& s) {
  if (!guards_addresses(ctx, s)) return Decision::pass();
  const AddressUser* user = find_rival(ctx, s);
  return user != nullptr ? wait_for_user(ctx, s, *user) : await_stopped_hosts(ctx, s);
}

Decision keep_paused_for_address(Context& ctx, const Subject& s) {
  if (!guards_addresses(ctx, s)) return Decision::pass();
  const AddressUser* user =
      ctx.address_users.find_other(s.instance, ctx.address_users.used_by(*s.vm), false);
  if (user == nullptr) return Decision::pass();
  if (declared_addresses(s.instance).contains(user->address)) return wait_for_user(ctx, s, *user);
  return ctx.emit(s.name, s.vm->host, StopVm{s.vm->incarnation, Duration::zero(), false},
                  user->instance.value + " has taken over its former address " + user->address);
}

Decision give_up_former_address(Context& ctx, const Subject& s) {
  if (!may_have_former_address(s) || !guards_addresses(ctx, s) ||
      !restarts_by_itself(ctx.cluster, s.desired, s.name))
    return Decision::pass();
  const std::set<std::string> declared = declared_addresses(s.instance);
  for (const std::string& address : ctx.address_users.used_by(*s.vm)) {
    const Instance* heir =
        declared.contains(address) ? nullptr : ctx.address_users.find_declaring(address);
    if (heir == nullptr) continue;
    const bool can_change_live =
        outdated_settings(ctx.cluster, s.desired, s.instance, *s.vm).empty() &&
        find_rival(ctx, s) == nullptr;
    if (can_change_live) return Decision::pass();
    return drain_and_shut_down(ctx, s, heir->name.value + " needs its former address " + address);
  }
  return Decision::pass();
}

}  // namespace cierzo::reconciler
