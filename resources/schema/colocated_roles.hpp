// Machines that are in several roles, since these name the same address: what a type says against
// it, and where it may be a mistake. Used by resource.cpp.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "manifests/diagnostic.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

[[nodiscard]] std::string names_of(const std::set<RoleName>& roles);  // "head, login"

// Roles that the type wants on machines of their own.
void check_anti_affinity(const Resource& resource, const Type& type,
                         const std::map<RoleName, manifests::Position>& role_at,
                         const std::string& prefix,
                         std::vector<manifests::Diagnostic>& diagnostics);

// One address in several roles is one VM with all of them. It may be meant, or be copied by
// mistake; only where the type finds nothing in it nothing is said.
void warn_of_colocated_roles(const Resource& resource, const Type& type,
                             const std::map<RoleName, manifests::Position>& role_at,
                             const std::string& prefix,
                             std::vector<manifests::Diagnostic>& diagnostics);

}  // namespace cierzo
