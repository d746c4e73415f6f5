// The fields of a role that say which machines may share a host with its own (RoleRules):
//   anti_affinity: required | preferred    no two of the role on one host; or rather not, as
//   without it anti_affinity: NAME | [NAME, ...] never beside one of these: ROLE, RESOURCE or
//   RESOURCE.ROLE with: ROLE | [ROLE, ...]       only where one of each of these is
// Used by role_addresses.cpp, inline_roles.cpp and resource.cpp.
#pragma once

#include <array>
#include <string>
#include <string_view>
#include <vector>

#include "manifests/diagnostic.hpp"
#include "resources/schema/colocated_roles.hpp"

namespace cierzo {

inline constexpr std::array<std::string_view, 2> rule_fields = {"anti_affinity", "affinity"};
[[nodiscard]] bool is_rule_field(std::string_view name);

// Precondition: the entry is one of these. `where` names the role: "web.myweb.server".
void read_rule(const manifests::Entry& entry, const RoleName& role, const std::string& where,
               RoleRules& rules, std::vector<manifests::Diagnostic>& diagnostics);

// Rules that cannot hold: `affinity` a role that the type does not have or no machine has, or in a
// circle; apart from what it is to be with, or that from it.
void check_rules(const ResourceContext& context);

}  // namespace cierzo
