#include "resources/reconciler/steps/exclusive_addresses.hpp"

#include <algorithm>

#include "resources/common/ipv4.hpp"
#include "resources/model/spec.hpp"
#include "resources/reconciler/steps/stop.hpp"

namespace cierzo::reconciler {
namespace {

// A forecast assumes that the VMs have their declared addresses.
bool guards_addresses(const Context& ctx, const Instance& instance) {
  return ctx.cluster.scope == nullptr && !instance.link_down &&
         !has(ctx.cluster.mutations, Mutation::rule_40_shared_address);
}

bool is_kept_vm(const Context& ctx, const InstanceName& name) {
  return find_by(ctx.plan.kept, &Kept::instance, name) != nullptr;
}

// A paused VM from before a recovery stays paused, so only a running one has its address.
const AddressUser* find_rival(Context& ctx, const Instance& instance) {
  const std::set<std::string> addresses = declared_addresses(instance);
  const AddressUser* user = ctx.address_users.find_other(instance.name, addresses, true);
  return user != nullptr && user->paused && is_kept_vm(ctx, user->instance)
             ? ctx.address_users.find_other(instance.name, addresses, false)
             : user;
}

// A template may give a further interface of all its VMs one MAC address, which nobody declares.
std::set<std::string> find_former_addresses(Context& ctx, const Instance& instance,
                                            const Observed& vm) {
  const std::set<std::string> declared = declared_addresses(instance);
  std::set<std::string> former = ctx.address_users.used_by(vm);
  std::erase_if(former, [&](const std::string& address) {
    return declared.contains(address) ||
           (parse_mac(address) && ctx.address_users.find_declaring(address) == nullptr);
  });
  return former;
}

bool restarts_by_itself(const ClusterState& cluster, const DesiredResource& desired,
                        const InstanceName& name) {
  return !desired.resource->defers_restart(name) &&
         !cluster.may_be_newer_than_catalog(desired.resource->name);
}

Decision wait_for_user(Context& ctx, const InstanceName& name, const AddressUser& user) {
  const std::string& other = user.instance.value;
  if (const Kept* kept = find_by(ctx.plan.kept, &Kept::instance, user.instance)) {
    return ctx.block(name, ReasonCode::kept_after_recovery,
                     other + " from before the recovery uses the address " + user.address +
                         ". Choose another one, or run: agentctl delete " + kept->resource.value);
  }
  const HostView* host = ctx.index.host(user.host);
  const std::string text = other + " still uses the address " + user.address +
                           (host != nullptr ? " on " + host->name : " in a cloud");
  if (host != nullptr && !StateIndex::answers(*host)) {
    return ctx.block(name, ReasonCode::host_unreachable,
                     text +
                         ", which is not responding. Bring that host back, or power it off and " +
                         "run: agentctl host confirm-lost " + host->name);
  }
  const DesiredResource* owner = ctx.cluster.find_desired(ctx.index.resource_of(user.instance));
  const bool stays = owner != nullptr && ctx.index.in_flight(user.instance) == nullptr &&
                     find_by(owner->instances, &Instance::name, user.instance) != nullptr &&
                     ctx.cluster.desired_state_of(*owner, user.instance) == Ensure::running;
  const std::string advice = ". To give it its declared one, run: agentctl restart " + other;
  if (stays && !restarts_by_itself(ctx.cluster, *owner, user.instance))
    return ctx.block(name, ReasonCode::update_blocked, text + advice);
  const Observed* vm = ctx.index.may_run(user.instance);
  const bool is_silent = stays && vm != nullptr && !vm->takes_commands();
  return ctx.wait(name, ReasonCode::action_in_progress,
                  text + (is_silent ? ", and its guest does not answer" + advice : ""));
}

// This runs for every VM in every plan, so it allocates nothing for one with the short form.
bool may_have_former_address(const Subject& s) {
  const Observed& vm = *s.vm;
  if (!s.instance.interfaces.empty() || vm.spec.settings.contains("interfaces"))
    return !has_same_interfaces(vm.spec, s.instance.spec);
  const bool is_configured = vm.network_digest == s.wanted.network_digest;
  if (vm.addresses.empty()) return !is_configured && vm.started_with_address != s.instance.address;
  return !vm.addresses.contains(s.instance.mac) ||
         (!is_configured && !vm.addresses.contains(s.instance.address));
}

}  // namespace

Decision await_free_addresses(Context& ctx, const Instance& instance) {
  const AddressUser* user = guards_addresses(ctx, instance) ? find_rival(ctx, instance) : nullptr;
  return user != nullptr ? wait_for_user(ctx, instance.name, *user) : Decision::pass();
}

Decision stop_paused_vm_with_taken_address(Context& ctx, const Subject& s) {
  if (!guards_addresses(ctx, s.instance)) return Decision::pass();
  const AddressUser* user =
      ctx.address_users.find_other(s.name, find_former_addresses(ctx, s.instance, *s.vm), true);
  if (user == nullptr) return Decision::pass();
  return ctx.emit(s.name, s.vm->host, StopVm{s.vm->incarnation, Duration::zero(), false},
                  user->instance.value + " has taken over its former address " + user->address);
}

Decision keep_paused_for_address(Context& ctx, const Instance& instance, const Observed& vm) {
  if (!guards_addresses(ctx, instance)) return Decision::pass();
  if (const AddressUser* heir = ctx.address_users.find_other(
          instance.name, find_former_addresses(ctx, instance, vm), false)) {
    return ctx.block(instance.name, ReasonCode::update_blocked,
                     "it stays paused, because " + heir->instance.value + " has its address " +
                         heir->address + ". To resume it, run: agentctl stop " +
                         heir->instance.value);
  }
  std::set<std::string> own = declared_addresses(instance);
  const std::set<std::string> used = ctx.address_users.used_by(vm);
  std::erase_if(own, [&](const std::string& address) { return !used.contains(address); });
  const AddressUser* user = ctx.address_users.find_other(instance.name, own, false);
  return user != nullptr ? wait_for_user(ctx, instance.name, *user) : Decision::pass();
}

Decision give_up_former_address(Context& ctx, const Subject& s) {
  if (!may_have_former_address(s) || !guards_addresses(ctx, s.instance) ||
      !restarts_by_itself(ctx.cluster, s.desired, s.name))
    return Decision::pass();
  for (const std::string& address : find_former_addresses(ctx, s.instance, *s.vm)) {
    const Instance* heir = ctx.address_users.find_declaring(address);
    if (heir == nullptr) continue;
    const bool can_change_live =
        !parse_mac(address) &&
        outdated_settings(ctx.cluster, s.desired, s.instance, *s.vm).empty() &&
        find_rival(ctx, s.instance) == nullptr;
    if (!can_change_live)
      return drain_and_shut_down(ctx, s, heir->name.value + " needs its former address " + address);
  }
  return Decision::pass();
}

}  // namespace cierzo::reconciler
