// The roles that a VM has without declaring them. Pure.
#pragma once
#include <set>
#include <vector>

#include "resources/model/type.hpp"

namespace cierzo {

// Returns the keys of `declared` and, transitively, the roles that they imply: the parts of
// composites and, with `present`, fallbacks for the roles that the resource has nowhere.
std::set<RoleName> with_implied_roles(const auto& declared, const Type& type,
                                      const std::set<RoleName>* present) {
  std::set<RoleName> roles;
  std::vector<RoleName> open;
  for (const auto& entry : declared) open.push_back(entry.first);
  while (!open.empty()) {
    const RoleName name = open.back();
    open.pop_back();
    if (!roles.insert(name).second) continue;
    if (const RoleType* role = type.role(name)) {
      open.insert(open.end(), role->composed_of.begin(), role->composed_of.end());
    }
    for (const RoleType& role : type.roles) {
      if (present && role.fallback_role == name && !present->contains(role.name))
        open.push_back(role.name);
    }
  }
  return roles;
}

}  // namespace cierzo
