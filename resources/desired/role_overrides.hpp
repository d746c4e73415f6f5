// Role overrides: the values that a role sets for the VM attributes of its own VMs. They are stored
// as text in Resource::attributes or Resource::secrets, under keys such as "database.vm_mem".
// Scripts do not receive them. Pure.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "manifests/diagnostic.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

// The role field that overrides RoleType::stateful. It is stored like the other overrides.
inline constexpr const char* stateful_field = "stateful";

// Whether a VM is stateful. `declared` are the roles that have its address in the manifest; `roles`
// also has the roles that these bring along. One `stateful: true` decides. `stateful: false` must
// stand on every declared role to overrule the type for the roles that they bring along.
[[nodiscard]] bool is_stateful(const std::vector<RoleName>& declared,
                               const std::vector<RoleName>& roles, const Resource& resource,
                               const Type& type);

// True if the key of a stored attribute is a role override and not an attribute of the type.
[[nodiscard]] bool is_role_override(const Type& type, std::string_view key);

// Stores a role's overrides in `to`. `settings` are the role's complete settings. An attribute is
// stored if it is among the names that the role has `given`, or if it differs from the resource's.
void store_role_overrides(const RoleName& role, const VmSettings& settings,
                          const std::set<std::string>& given, Resource& to);

// Returns the settings of a VM with these roles. The overrides of a later role take precedence.
[[nodiscard]] VmSettings vm_settings_of(const std::vector<RoleName>& roles,
                                        const Resource& resource, const Type& type);

// An address with several roles is one VM. These functions add a warning for each role that
// replaces the image or an override of an earlier role. `prefix` starts each attribute's path.
void warn_of_images(const Resource& resource, const Type& type,
                    const std::map<RoleName, manifests::Position>& role_at,
                    const std::string& prefix, std::vector<manifests::Diagnostic>& diagnostics);
void warn_of_overrides(const Resource& resource, const Type& type,
                       const std::map<RoleName, manifests::Position>& role_at,
                       const std::string& prefix, std::vector<manifests::Diagnostic>& diagnostics);

}  // namespace cierzo
