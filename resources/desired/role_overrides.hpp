// Combines a resource's settings with those of the roles that share a VM. Pure.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "resources/model/attribute_table.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

// Whether a VM is stateful. `declared` are the roles that have its address in the manifest; `roles`
// also has the implied roles. One `stateful: true` decides. To override the type for the implied
// roles, or the default of a VM with volumes, every declared role must have `stateful: false`.
[[nodiscard]] bool is_stateful(const std::vector<RoleName>& declared,
                               const std::vector<RoleName>& roles, const Resource& resource,
                               const Type& type, bool has_volumes);

// Stores a role's overrides in `to`. `settings` are the role's complete settings. An attribute is
// stored if it is among the names that the role has `given`, or if it differs from the resource's.
void store_role_overrides(const RoleName& role, const VmSettings& settings,
                          const std::set<std::string>& given, Resource& to);

// Returns the settings of a VM with these roles. The overrides of a later role take precedence,
// except that the VM has the volumes of all its roles.
[[nodiscard]] VmSettings vm_settings_of(const std::vector<RoleName>& roles,
                                        const Resource& resource);

}  // namespace cierzo
