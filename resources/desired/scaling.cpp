#include "resources/desired/scaling.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <limits>
#include <optional>
#include <tuple>

#include "manifests/join.hpp"
#include "manifests/nearest.hpp"
#include "resources/desired/desired.hpp"
#include "resources/lab/seats.hpp"
#include "resources/model/state_index.hpp"

namespace cierzo {
namespace {

int slots_of(const Resource& resource, const RoleName& role) {
  const auto slots = resource.slots.find(role);
  return slots == resource.slots.end() ? 0 : static_cast<int>(slots->second.size());
}

bool has_seat(const Resource& lab, const RoleName& role, const std::string& seat) {
  const auto slots = lab.slots.find(role);
  return slots != lab.slots.end() && std::ranges::count(slots->second, seat, &Slot::seat) > 0;
}

// Returns the manifest's `count`, or none if it uses all addresses.
std::optional<int> declared_count(const Resource& resource, const RoleName& role) {
  const auto count = resource.count.find(role);
  if (count == resource.count.end()) return std::nullopt;
  return count->second;
}

// Returns why the role cannot have this many instances, or an empty string.
std::string error_of(const Resource& resource, const Type& type, const RoleName& role, int wanted) {
  const std::string what = resource.name.value + "." + role.value;
  if (is_lab(resource)) {
    return what + ": a lab cannot be scaled; change its seats or its roster, and apply it";
  }
  const int slots = slots_of(resource, role);
  const RoleType* known = type.role(role);
  if (!known || slots == 0) {
    std::vector<std::string> names;
    for (const auto& [name, declared] : resource.slots) {
      if (!declared.empty()) names.push_back(name.value);
    }
    const auto near = manifests::nearest(role.value, names);
    return what + ": the resource has no such role" +
           (near ? "; did you mean '" + *near + "'?"
                 : " (declared: " + manifests::join(names, ", ") + ")");
  }
  if (const auto policy = resource.autoscale.find(role); policy != resource.autoscale.end()) {
    const int min = policy->second.min, max = policy->second.max;
    if (wanted < min || wanted > max) {
      return fmt::format(
          "{}: cannot scale to {}, because it is autoscaled from {} to {} instances; "
          "change autoscale in the manifest",
          what, wanted, min, max);
    }
  }
  if (wanted > slots) {
    return fmt::format(
        "{}: cannot scale to {}, because only {} {} declared; add addresses to the manifest", what,
        wanted, slots, slots == 1 ? "address is" : "addresses are");
  }
  if (wanted >= known->min_instances) return {};
  return fmt::format(
      "{}: needs at least {} instance(s), got {}; to stop the resource, run: agentctl stop {}",
      what, known->min_instances, wanted, resource.name.value);
}

bool follows_queue(const Resource& resource, const RoleName& role) {
  const auto policy = resource.autoscale.find(role);
  return policy != resource.autoscale.end() && policy->second.kind == PolicyKind::queue;
}

// Chooses the `number` slots that stay in use. `before` has the positions that were in use. A
// scale-in removes the least loaded ones.
void choose_slots(Resource& resource, const RoleName& role, const std::set<int>& before, int number,
                  const Loads& loads, const std::set<std::string>& borrowed) {
  const auto known = loads.find(role);
  const auto load = [&](const Slot& slot) {
    if (known == loads.end()) return 0;
    const auto reported = known->second.find(slot.address);
    return reported == known->second.end() ? std::numeric_limits<int>::max() : reported->second;
  };
  // An unused slot that still has a VM needs neither capacity nor a boot.
  const auto lacks_vm = [&](const Slot& slot) {
    return known == loads.end() || !known->second.contains(slot.address) ? 1 : 0;
  };
  enum class Rank { busy, on_host, in_cloud, absent, unused };
  const auto rank = [&](const Slot& slot) {
    if (!before.contains(slot.position)) return Rank::unused;
    if (load(slot) == load_of_absent) return Rank::absent;
    // A drain would end the jobs of a queue's worker at its deadline.
    if (follows_queue(resource, role) && load(slot) > 0)
      return known->second.contains(slot.address) ? Rank::busy : Rank::on_host;
    return borrowed.contains(slot.address) ? Rank::in_cloud : Rank::on_host;
  };
  // The slots to keep sort first: by rank, then by descending load, then by position.
  std::vector<std::tuple<Rank, int, int, std::string>> order;
  for (const Slot& slot : resource.slots.at(role)) {
    const bool used = before.contains(slot.position);
    order.emplace_back(rank(slot), used ? -load(slot) : lacks_vm(slot), slot.position,
                       slot.address);
  }
  std::sort(order.begin(), order.end());
  std::set<std::string> spared;
  bool tail = true;  // The unused slots are the last ones, which is the default.
  for (std::size_t i = static_cast<std::size_t>(number); i < order.size(); ++i) {
    spared.insert(std::get<3>(order[i]));
    resource.in_cloud.erase(std::get<3>(order[i]));
    tail = tail && std::get<2>(order[i]) > number;
  }
  resource.spared.erase(role);
  if (!tail) resource.spared[role] = std::move(spared);
}

}  // namespace

Loads loads_of(const ClusterState& cluster, const ResourceName& resource) {
  Loads loads;
  const StateIndex index(cluster);
  for (std::size_t i = 0; i < cluster.desired.size(); ++i) {
    const DesiredResource& desired = cluster.desired[i];
    if (desired.resource->name != resource) continue;
    for (const RoleType& role : desired.type->roles) {
      const bool is_elastic = desired.resource->overflow.contains(role.name) ||
                              desired.resource->autoscale.contains(role.name);
      if (!role.metrics && !is_elastic) continue;
      auto& known = loads[role.name];
      for (std::size_t which = 0; which < desired.instances.size(); ++which) {
        const Instance& instance = desired.instances[which];
        if (position_in(instance, role.name) == 0) continue;
        const Copies copies = index.copies(i, which);
        const Observed* vm = copies.right();
        if (!role.metrics) known[instance.address] = 0;
        if (!vm && copies.unknown.empty()) known[instance.address] = load_of_absent;
        if (!vm) continue;
        const auto seen = vm->roles.find(role.name);
        const auto load = seen == vm->roles.end() ? std::nullopt : seen->second.load;
        if (load) known[instance.address] = *load;
      }
      for (const auto& [name, surplus] : desired.surplus) {
        const Observed* vm = index.may_run(name);
        const bool stays = vm && vm->run != RunState::stopping && !index.in_flight<StopVm>(name);
        if (stays && position_in(surplus, role.name) != 0) known.emplace(surplus.address, 0);
      }
    }
  }
  return loads;
}

std::set<std::string> cloud_addresses(const ClusterState& cluster, const ResourceName& resource) {
  std::set<std::string> addresses;
  for (const auto& [name, launch] : cluster.cloud.launches) {
    if (launch.resource == resource && !launch.is_ending()) addresses.insert(launch.address);
  }
  return addresses;
}

std::vector<std::string> scale(Resource& resource, const Type& type,
                               const std::map<std::string, int>& wanted, const Loads& loads,
                               const std::set<std::string>& borrowed) {
  std::vector<std::string> errors;
  Resource scaled = resource;
  for (const auto& [name, number] : wanted) {
    const RoleName role{name};
    std::string error = error_of(resource, type, role, number);
    if (!error.empty()) {
      errors.push_back(std::move(error));
      continue;
    }
    choose_slots(scaled, role, wanted_positions(resource, role), number, loads, borrowed);
    const bool as_declared =
        number == declared_count(resource, role).value_or(slots_of(resource, role));
    if (as_declared) {
      scaled.scaled.erase(role);
    } else {
      scaled.scaled[role] = number;
    }
  }
  if (wanted.empty()) errors.push_back(resource.name.value + ": specify at least one ROLE=N");
  if (errors.empty()) resource = std::move(scaled);
  return errors;
}

std::vector<std::string> carry_over_scaling(const Resource& before, Resource& declared,
                                            const Type& type) {
  std::vector<std::string> notices;
  declared.scaled.clear();
  declared.spared.clear();
  declared.in_cloud.clear();
  for (const auto& [role, overflow] : declared.overflow) {
    const auto old = before.overflow.find(role);
    const auto slots = declared.slots.find(role);
    // With other limits, the planner decides again what fits where.
    if (old == before.overflow.end() || old->second.max > overflow.max ||
        slots == declared.slots.end() || !declared.autoscale.contains(role)) {
      continue;
    }
    for (const Slot& slot : slots->second) {
      if (before.in_cloud.contains(slot.address)) declared.in_cloud.insert(slot.address);
    }
  }
  for (const auto& [role, spared] : before.spared) {
    const auto slots = declared.slots.find(role);
    if (slots == declared.slots.end()) continue;
    for (const Slot& slot : slots->second) {
      if (spared.contains(slot.address)) declared.spared[role].insert(slot.address);
    }
  }
  // An autoscaled role keeps its size, also when it gets its first policy: the load is still there.
  for (const auto& [role, policy] : declared.autoscale) {
    if (!before.slots.contains(role) || before.ensure == Ensure::absent) continue;
    const int number = std::clamp(wanted_count(before, role), policy.min, policy.max);
    if (number != wanted_count(declared, role)) declared.scaled[role] = number;
  }
  for (const auto& [role, number] : before.scaled) {
    if (declared.autoscale.contains(role)) continue;
    const std::string what = declared.type + "." + declared.name.value + "." + role.value;
    const int slots = slots_of(declared, role);
    const auto count = declared_count(declared, role);
    const int as_declared = count.value_or(slots);
    const bool same = count == declared_count(before, role) && !before.autoscale.contains(role);
    const bool fits = error_of(declared, type, role, number).empty();
    const std::string manifest =
        count ? fmt::format("the manifest has count: {}", as_declared)
              : fmt::format("the manifest has {} address{}", slots, slots == 1 ? "" : "es");
    if (number == as_declared) continue;  // The manifest now declares this number.
    if (same && fits) {
      declared.scaled[role] = number;
      notices.push_back(
          fmt::format("{}: stays scaled to {}, although {}; to match the manifest, run: agentctl "
                      "scale {} {}={}",
                      what, number, manifest, declared.name.value, role.value, as_declared));
    } else {
      notices.push_back(fmt::format(
          "{}: was scaled to {} and changes to {}, because {}{}", what, number, as_declared,
          manifest, fits ? fmt::format("; to prevent this, set count: {}", number) : ""));
    }
  }
  return notices;
}

void choose_remaining_slots(const Resource& before, Resource& declared,
                            const ClusterState& cluster) {
  const std::set<std::string> borrowed = cloud_addresses(cluster, before.name);
  if (borrowed.empty() && declared.autoscale.empty()) return;
  const Loads loads = loads_of(cluster, before.name);
  for (const auto& [role, slots] : declared.slots) {
    if (!before.slots.contains(role)) continue;
    const std::set<int> wanted = wanted_positions(before, role);
    std::set<int> used;  // The positions in `declared` of the addresses that were in use.
    bool borrows = false;
    for (const Slot& old : before.slots.at(role)) {
      const auto slot = std::ranges::find(slots, old.address, &Slot::address);
      if (slot == slots.end() || !wanted.contains(old.position)) continue;
      used.insert(slot->position);
      borrows = borrows || borrowed.contains(old.address);
    }
    const int number = wanted_count(declared, role);
    if ((borrows || follows_queue(declared, role)) && number < std::ssize(used)) {
      choose_slots(declared, role, used, number, loads, borrowed);
    }
  }
}

void carry_over_leaving_slots(const Resource& before, Resource& declared, const Type& type,
                              const std::set<std::string>& taken) {
  declared.leaving.clear();
  for (const auto* from : {&before.slots, &before.leaving}) {
    for (const auto& [role, slots] : *from) {
      if (!type.role(role)) continue;
      for (const Slot& slot : slots) {
        const bool is_named = slot.seat.empty() ? slot.position <= slots_of(declared, role)
                                                : has_seat(declared, role, slot.seat);
        if (!is_named && !taken.contains(slot.address)) declared.leaving[role].push_back(slot);
      }
    }
  }
}

bool prune_leaving_slots(Resource& resource, const std::map<InstanceName, Instance>& idle,
                         const std::set<InstanceName>& left) {
  std::set<std::string> addresses;  // The addresses that still have an instance.
  for (const auto& [name, instance] : idle) {
    if (left.contains(name)) addresses.insert(instance.address);
  }
  bool any = false;
  for (auto& [role, slots] : resource.leaving) {
    any = std::erase_if(slots,
                        [&](const Slot& slot) { return !addresses.contains(slot.address); }) > 0 ||
          any;
  }
  std::erase_if(resource.leaving, [](const auto& entry) { return entry.second.empty(); });
  return any;
}

}  // namespace cierzo
