#include "resources/reconciler/steps/release.hpp"

#include <utility>

#include "resources/desired/quarantine.hpp"

namespace cierzo::reconciler {
namespace {

bool can_never_fail_over(const Instance& instance) {
  return instance.stateful && instance.disk == Disk::local && instance.external_disks.empty();
}

// The record is made from the declaration, so a VM that is behind it must stay guarded.
bool has_declared_addresses(const Subject& s) {
  const Observed& vm = *s.vm;
  if (!has_same_interfaces(vm.spec, s.instance.spec)) return false;
  if (!vm.network_digest.empty()) return vm.network_digest == s.wanted.network_digest;
  return vm.started_with_address.empty() || vm.started_with_address == s.instance.address;
}

class ReleasePlanner {
 public:
  explicit ReleasePlanner(Context& ctx) : ctx_(ctx) {
    for (const InFlight& command : ctx.cluster.in_flight) {
      if (std::holds_alternative<SetGuarding>(command.action.work))
        changing_.emplace(command.action.instance, command.action.on);
    }
    for (const Action& action : ctx.plan.actions) busy_.insert(action.instance.value);
    for (const Leaving& leaving : ctx.plan.leaving) {
      if (leaving.has_turn) migrating_.insert(leaving.instance.value);
    }
  }

  void run() {
    const ClusterState& cluster = ctx_.cluster;
    for (std::size_t resource = 0; resource < cluster.desired.size(); ++resource) {
      const WorkScope scope = planning_scope(cluster.desired[resource]);
      const auto& instances = cluster.desired[resource].instances;
      for (std::size_t which = 0; which < instances.size(); ++which) {
        if (can_never_fail_over(instances[which])) release(ctx_.subject(resource, which));
      }
    }
    for (const Observed& vm : cluster.observed) {
      if (vm.guarding == Guarding::released && !stays_released(vm)) send(vm, false);
    }
    for (const auto& [name, record] : cluster.releases) {
      if (!wanted_.contains(name.value) && has_ended(record)) ctx_.plan.releases.push_back({name});
    }
  }

 private:
  [[nodiscard]] bool is_eligible(const Subject& s) const {
    const Observed* vm = s.vm;
    if (!vm || vm->guarding == Guarding::none || vm->on_isolation == OnIsolation::ignore)
      return false;
    if (migrating_.contains(s.name.value) || ctx_.index.in_flight<MigrateVm>(s.name)) return false;
    // A VM from an earlier template may have external disks.
    return vm->guarding == Guarding::released || has_same_external_disks(vm->spec, s.instance.spec);
  }

  void release(const Subject& s) {
    if (!is_eligible(s)) return;
    const Observed& vm = *s.vm;
    ReleaseRecord record{s.name, vm.host, declared_addresses(s.instance)};
    const ReleaseRecord* stored = find_value(ctx_.cluster.releases, s.name);
    const bool runs = vm.run == RunState::running && s.ensure == Ensure::running;
    if (stored ? *stored == record : has(ctx_.cluster.mutations, Mutation::rule_35_1_unrecorded)) {
      wanted_.emplace(s.name.value, vm.host);
      if (runs && vm.guarding == Guarding::guarded) send(vm, true);
    } else if (!stored && runs && s.copies.unknown.empty() && s.copies.live.size() == 1 &&
               has_declared_addresses(s) && !ctx_.index.in_flight<Configure>(s.name)) {
      ctx_.plan.releases.push_back(std::move(record));
    }
  }

  // A quarantine or safe mode leaves a recorded release as it is. (rule 31: quarantine)
  [[nodiscard]] bool stays_released(const Observed& vm) const {
    if (value_or(wanted_, vm.name.value) == vm.host) return true;
    const ReleaseRecord* stored = find_value(ctx_.cluster.releases, vm.name);
    return stored && stored->host == vm.host && ctx_.cluster.unreadable.contains(vm.resource);
  }

  [[nodiscard]] bool has_ended(const ReleaseRecord& record) const {
    const HostView* host = ctx_.index.host(record.host);
    if (is_certainly_off(host)) return true;
    if (host->state == HostState::lost &&
        has(ctx_.cluster.mutations, Mutation::rule_35_2_unconfirmed))
      return true;
    if (!StateIndex::answers(*host) || changing_.contains({record.instance, record.host}))
      return false;
    return std::ranges::all_of(ctx_.index.observed(record.instance), [&](const Observed* vm) {
      // An agent that cannot read its guard's memory does not see a release.
      return vm->host != record.host || vm->presence == Presence::absent ||
             vm->guarding == Guarding::guarded ||
             (vm->presence == Presence::present && vm->guarding == Guarding::none &&
              host->guard_error.empty());
    });
  }

  // The action waits for the instance's other commands, so that no forced stop has to queue behind
  // it.
  void send(const Observed& vm, bool released) {
    const SetGuarding work{released};
    if (busy_.contains(vm.name.value) || ctx_.index.in_flight(vm.name) ||
        changing_.contains({vm.name, vm.host}) ||
        !ctx_.action_obstacle(vm.name, vm.host, work, true).empty()) {
      return;
    }
    ctx_.plan.guarding.push_back({vm.name, vm.host, work,
                                  released ? "it cannot fail over" : "it is to move or change",
                                  vm.resource});
  }

  Context& ctx_;
  std::set<std::pair<InstanceName, HostId>> changing_;  // A SetGuarding is in flight.
  std::set<std::string_view> busy_, migrating_;
  std::unordered_map<std::string_view, HostId> wanted_;  // The stored releases that are to stay.
};

}  // namespace

void plan_releases(Context& ctx) { ReleasePlanner(ctx).run(); }

bool may_be_released(const Context& ctx, const Observed& vm) {
  return vm.guarding == Guarding::released || ctx.cluster.releases.contains(vm.name);
}

Decision await_released_addresses(Context& ctx, const Instance& instance) {
  if (ctx.cluster.releases.empty() || has(ctx.cluster.mutations, Mutation::rule_35_4_reuse_address))
    return Decision::pass();
  const std::set<std::string> addresses = declared_addresses(instance);
  if (const ReleaseRecord* own = find_value(ctx.cluster.releases, instance.name)) {
    if (own->addresses == addresses) return Decision::pass();
    return ctx.wait(instance.name, ReasonCode::action_in_progress,
                    progress_of(SetGuarding{}, ctx.index.host_name(own->host)));
  }
  for (const std::string& address : addresses) {
    const ReleaseRecord* other = ctx.index.find_released_vm_by_address(address);
    if (!other) continue;
    const HostView& host = *ctx.index.host(other->host);
    const std::string text =
        other->instance.value + " may still use the address " + address + " on " + host.name;
    if (host.state == HostState::online)
      return ctx.wait(instance.name, ReasonCode::waiting_for_report, text);
    return ctx.block(
        instance.name, ReasonCode::host_unreachable,
        text + ". Bring that host back, or power it off and run: agentctl host confirm-lost " +
            host.name);
  }
  return Decision::pass();
}

}  // namespace cierzo::reconciler
