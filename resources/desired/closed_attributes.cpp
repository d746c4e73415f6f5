#include "resources/desired/closed_attributes.hpp"

#include <algorithm>
#include <set>

#include "resources/desired/expand.hpp"
#include "resources/desired/role_overrides.hpp"
#include "resources/model/attribute_table.hpp"

namespace cierzo {
namespace {

// Clears the open members, so that a new member is closed. The overrides are attributes.
RoleSpec closed_part(RoleSpec role) {
  role.slots = {};
  role.count = role.scaled = {};
  role.spared = {};
  role.rules = {};
  role.stateful = {};
  role.overrides = {};
  role.autoscale = {};
  role.renamed_from = {};
  return role;
}

// Returns the MAC addresses in the declaration that do not follow from an IP address.
std::set<std::string> list_macs(const Resource& resource) {
  std::set<std::string> macs;
  const auto add = [&](const Slot& slot) {
    if (slot.address.empty() || slot.mac != mac_of({}, {slot.address, {}}, {}, 0))
      macs.insert(slot.mac);
    for (const Interface& interface : slot.interfaces) macs.insert(interface.mac);
  };
  for (const auto& [name, role] : resource.roles) std::ranges::for_each(role.slots, add);
  for (const auto* former : {&resource.leaving, &resource.removed}) {
    for (const LeavingSlot& leaving : *former) add(leaving.slot);
  }
  macs.erase("");
  return macs;
}

// Returns the names of the closed settings that differ.
std::set<std::string> list_closed_changes(const Resource& before, const Resource& after) {
  std::set<std::string> names;
  for (const BuiltInAttribute& attribute : built_in_attributes()) {
    if (attribute.token_may_set) continue;
    bool differs = attribute.print(before) != attribute.print(after);
    for (const auto& [role, spec] : after.roles) {
      const RoleName& former = before.roles.contains(role) ? role : spec.renamed_from;
      differs |=
          attribute.is_vm_attribute() && attribute.vm.print(vm_settings_of({former}, before)) !=
                                             attribute.vm.print(vm_settings_of({role}, after));
    }
    if (differs) names.emplace(attribute.name);
  }
  for (const auto& [role, spec] : after.roles) {
    const RoleSpec& stored = before.role(before.roles.contains(role) ? role : spec.renamed_from);
    if (closed_part(stored) != closed_part(spec)) names.insert(role.value + ".overflow");
  }
  return names;
}

}  // namespace

std::vector<std::string> find_closed_changes(const Resource& requested, const TokenScope& scope) {
  const Resource defaults;
  std::vector<const Resource*> models{&defaults};
  std::set<std::string> known_macs;
  for (const auto& deletion : scope.cluster.deletions) {
    if (deletion->resource.name == requested.name) models.push_back(&deletion->resource);
  }
  for (const DesiredResource* other : scope.cluster.declared()) {
    const Resource& stored = *other->resource;
    if (stored.name == requested.name || stored.name == requested.renamed_from) {
      models = {&stored};
      for (const Instance* vm : other->instances_and_surplus()) {
        for (const Interface& interface : interfaces_of(*vm)) known_macs.insert(interface.mac);
      }
      break;
    }
    if (std::ranges::count(scope.resources, stored.name.value) > 0) models.push_back(&stored);
  }
  std::set<std::string> refused = list_closed_changes(*models.front(), requested);
  for (const Resource* model : models) {
    const std::set<std::string> changes = list_closed_changes(*model, requested);
    std::erase_if(refused, [&](const std::string& name) { return !changes.contains(name); });
    known_macs.merge(list_macs(*model));
  }
  // Cierzo knows neither the router's MAC address nor that of any other computer.
  if (!std::ranges::includes(known_macs, list_macs(requested))) refused.insert("a MAC address");
  std::vector<std::string> messages;
  for (const std::string& name : refused) {
    messages.push_back("this token may not set or change " + name +
                       "; keep the stored value, or ask an operator to apply the manifest once");
  }
  return messages;
}

}  // namespace cierzo
