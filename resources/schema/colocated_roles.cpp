#include "resources/schema/colocated_roles.hpp"

#include <fmt/core.h>

#include "manifests/join.hpp"

namespace cierzo {

std::string names_of(const std::set<RoleName>& roles) {
  return manifests::join(roles, ", ", &RoleName::value);
}

void check_anti_affinity(const Resource& resource, const Type& type,
                         const std::map<RoleName, manifests::Position>& role_at,
                         const std::string& prefix,
                         std::vector<manifests::Diagnostic>& diagnostics) {
  for (const std::set<RoleName>& apart : type.apart) {
    std::map<std::string, RoleName> taken;  // by address
    for (const RoleType& role : type.roles) {
      const auto slots = resource.slots.find(role.name);
      if (slots == resource.slots.end() || apart.count(role.name) == 0) continue;
      for (const Slot& slot : slots->second) {
        const auto [first, added] = taken.emplace(slot.address, role.name);
        if (added || first->second == role.name) continue;
        diagnostics.push_back(
            manifests::mistake(role_at.at(role.name), prefix + role.name.value,
                               slot.address + " is in the role " + first->second.value +
                                   ", too: a machine has only one of {" + names_of(apart) + "}"));
      }
    }
  }
}

void warn_of_colocated_roles(const Resource& resource, const Type& type,
                             const std::map<RoleName, manifests::Position>& role_at,
                             const std::string& prefix,
                             std::vector<manifests::Diagnostic>& diagnostics) {
  if (type.shared_machines) return;
  std::map<std::string, const RoleType*> first_role;
  for (const RoleType& role : type.roles) {
    const auto slots = resource.slots.find(role.name);
    if (slots == resource.slots.end()) continue;
    std::map<std::string, std::set<std::string>> shared;  // by the other role
    for (const Slot& slot : slots->second) {
      const auto [first, added] = first_role.emplace(slot.address, &role);
      if (!added && first->second != &role) {
        shared[first->second->name.value].insert(slot.address);
      }
    }
    for (const auto& [other, addresses] : shared) {
      const std::string more =
          addresses.size() > 1 ? fmt::format(" and {} more", addresses.size() - 1) : "";
      diagnostics.push_back(manifests::warning(
          role_at.at(role.name), prefix + role.name.value,
          *addresses.begin() + more + " is in the role " + other +
              ", too: one machine does both; if that is not meant, give each its own address"));
    }
  }
}

}  // namespace cierzo
