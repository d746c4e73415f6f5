// Parses and validates the placement rules of a role (RoleRules):
// - `anti_affinity: required | preferred` spreads the role's own VMs.
// - `anti_affinity: NAME | [NAME, ...]` avoids the hosts of a ROLE, RESOURCE or RESOURCE.ROLE.
// - `affinity: ROLE | [ROLE, ...]` requires a host that has a VM of each role.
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

// Precondition: is_rule_field(entry.key). `report` is that of the role.
void read_rule(const manifests::Entry& entry, const RoleName& role, RoleRules& rules,
               const FieldReport& report);

// Reports rules that cannot be met: affinity with an unknown role or one without VMs, affinity
// cycles, and both affinity and anti-affinity between two roles.
void check_rules(const ResourceContext& context);

}  // namespace cierzo
