#include "agent/leader/planning/premises.hpp"

#include <algorithm>
#include <tuple>

#include "agent/cluster/catalog_view.hpp"
#include "resources/model/state_index.hpp"
#include "resources/reconciler/predicates.hpp"

namespace cierzo {
namespace {

// Figures such as a load or the progress of a copy are left out. They change with every report, so
// the instance would never get an action.
bool has_same_state(const Observed& a, const Observed& b) {
  const auto vm = [](const Observed& observed) {
    return std::tie(observed.presence, observed.run, observed.paused_under, observed.has_local_disk,
                    observed.storage_class, observed.readiness, observed.incarnation,
                    observed.arrival, observed.outgoing_migration.state,
                    observed.primary.own_disk_fails, observed.awaits_space, observed.lost_files);
  };
  const auto health = [](const auto& role) { return role.second.health; };
  const auto link = [](const ReplicaLink& replica_link) {
    return std::pair(replica_link.generation, replica_link.state);
  };
  return vm(a) == vm(b) && std::ranges::equal(a.roles, b.roles, {}, health, health) &&
         std::ranges::equal(a.primary.links, b.primary.links, {}, link, link);
}

void add_changed(const std::vector<Observed>& before, const std::vector<Observed>& now,
                 std::set<InstanceName>& changed) {
  std::map<InstanceName, const Observed*> gone;
  for (const Observed& seen : before) gone[seen.name] = &seen;
  for (const Observed& seen : now) {
    const auto was = gone.extract(seen.name);
    if (!was || !has_same_state(*was.mapped(), seen)) changed.insert(seen.name);
  }
  for (const auto& [name, seen] : gone) changed.insert(name);
}

bool is_no_worse(const Observed& then, const Observed& now) {
  return then.host == now.host && now.presence == Presence::present &&
         then.incarnation == now.incarnation && then.run == now.run &&
         std::ranges::all_of(then.roles, [&](const auto& role) {
           const RoleObserved* found = find_value(now.roles, role.first);
           return role.second.health != Health::passing ||
                  (found && found->health == Health::passing);
         });
}

bool has_kept_vms(const ClusterState& then, const ClusterState& now) {
  const ObservedByName by_name(now.observed);
  for (const Observed& vm : then.observed) {
    if (vm.presence != Presence::present) continue;
    std::size_t at = by_name.first(vm.name.value);
    while (at != ObservedByName::npos && !is_no_worse(vm, now.observed[at])) at = by_name.next(at);
    if (at == ObservedByName::npos) return false;
  }
  return std::ranges::all_of(then.cloud.vms, [&](const auto& vm) {
    const Observed* found = find_value(now.cloud.vms, vm.first);
    return vm.second.presence != Presence::present || (found && is_no_worse(vm.second, *found));
  });
}

}  // namespace

HostPremise::HostPremise(const HostFacts& host, std::uint64_t epoch)
    : id(host.id),
      state(host.state),
      fencing_status(host.fencing_status),
      confirmed_lost(host.confirmed_lost),
      is_unguarded(host.fencing_due != Time{}),
      lease_epoch(epoch) {}

void PlanPremises::note_report(const Report* before, const Report& now) {
  if (!now.polled) return;  // The inventory ignores it.
  if (before == nullptr || before->process != now.process ||
      before->lease_epoch != now.lease_epoch ||
      before->hypervisor_answers != now.hypervisor_answers) {
    is_void = true;
    return;
  }
  add_changed(before->instances, now.instances, changed);
  add_changed(before->gateway.guests, now.gateway.guests, changed);
}

void PlanPremises::withdraw_outdated(const ClusterState& snapshot, Plan& plan) const {
  if (changed.empty()) return;
  std::set<std::string_view> siblings;
  for (const DesiredResource& desired : snapshot.desired) {
    const auto has_changed = [this](const Instance& instance) {
      return changed.contains(instance.name);
    };
    if (desired.resource->ensure != Ensure::running ||
        std::ranges::none_of(desired.instances, has_changed)) {
      continue;
    }
    for (const Instance* instance : desired.instances_and_surplus())
      siblings.insert(instance->name.value);
  }
  std::erase_if(plan.actions, [&](const Action& action) {
    return ends_service(action.work) && siblings.contains(action.instance.value);
  });
  const auto is_outdated = [this](const auto& entry) { return changed.contains(entry.instance); };
  std::erase_if(plan.actions, is_outdated);
  std::erase_if(plan.disk_records, is_outdated);
  std::erase_if(plan.releases, is_outdated);
  std::erase_if(plan.guarding, is_outdated);
  std::erase_if(plan.opened, is_outdated);
  std::erase_if(plan.cloud.terminations, is_outdated);
}

bool is_computation_current(const ClusterState& then, const ClusterState& now) {
  const auto stored = [](const ClusterState& state) {
    return std::tie(state.unreadable, state.disk_records, state.releases, state.stopped,
                    state.jobs.held, state.move, state.maintenance, state.shutting_down,
                    state.losing_quorum, state.cloud.launches);
  };
  const auto has_same = [](const auto& first, const auto& other, auto key) {
    return std::ranges::equal(first, other, {}, key, key);
  };
  const auto host_state = [](const HostView& host) {
    return std::tuple(host.id, host.state, host.drain, host.drained_for_reboot, host.maintenance,
                      StateIndex::answers(host));
  };
  return stored(then) == stored(now) &&
         has_same(then.desired, now.desired, &DesiredResource::resource) &&
         has_same(then.hosts, now.hosts, host_state) &&
         has_same(then.jobs.requests, now.jobs.requests,
                  [](const auto& request) { return request.second.id; }) &&
         has_same(then.cloud.returning, now.cloud.returning,
                  [](const auto& entry) { return entry.first; }) &&
         has_kept_vms(then, now);
}

bool is_admission_current(const election::Catalog& then, const election::Catalog& now,
                          const std::vector<std::string>& prefixes,
                          const std::vector<election::CatalogChange>& changes) {
  const auto has_same_entries = [&](const std::string& prefix) {
    return std::ranges::equal(entries_under(then, prefix), entries_under(now, prefix),
                              [](const CatalogEntry& a, const CatalogEntry& b) {
                                return a.key == b.key && a.value == b.value;
                              });
  };
  const auto replaces_same_value = [&](const election::CatalogChange& change) {
    const std::string *was = find_value(then.entries, change.key),
                      *is = find_value(now.entries, change.key);
    return was && is ? *was == *is : was == is;
  };
  return std::ranges::all_of(prefixes, has_same_entries) &&
         std::ranges::all_of(changes, replaces_same_value) &&
         maintenance_of(then).drained == maintenance_of(now).drained;
}

}  // namespace cierzo
