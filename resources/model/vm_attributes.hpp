// What a role says of its own VMs, beside what its resource says of all: memory, hosts, cloud-init
// and the like. It is kept as text among the resource's attributes, by role and field
// ("database.vm_mem"), and where it may be secret among its secrets. Scripts are not given it.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "manifests/diagnostic.hpp"
#include "resources/model/instance.hpp"

namespace cierzo {

// What a role may say, under the name that it has for all.
inline constexpr std::string_view vm_fields[] = {
    "vm_mem",  "vm_ncpu",   "vm_domain",           "pool",    "disk",     "on_isolation",
    "network", "user_data", "ssh_authorized_keys", "channel", "ssh_user", "ssh_key"};
[[nodiscard]] bool is_vm_field(std::string_view name);

// The role field that overrides RoleType::stateful. It is stored like the fields above.
inline constexpr const char* stateful_field = "stateful";

// Whether a VM is stateful. `declared` are the roles that have its address in the manifest; `roles`
// also has the roles that these bring along. One `stateful: true` decides. `stateful: false` must
// stand on every declared role to overrule the type for the roles that they bring along.
[[nodiscard]] bool is_stateful(const std::vector<RoleName>& declared,
                               const std::vector<RoleName>& roles, const Resource& resource,
                               const Type& type);

// Is this attribute of a resource such a one, and none of its type's?
[[nodiscard]] bool is_of_vms(const Type& type, std::string_view attribute);

// `own` is the resource as if all of its VMs were those of that role. What is `said` of these, and
// what differs with it, is kept in `to`.
void keep_vms_of(const RoleName& role, const Resource& own, const std::set<std::string>& said,
                 Resource& to);

// Puts on top of an instance what these roles say of their VMs, one after the other.
void set_vms_of(const std::vector<RoleName>& roles, const Resource& resource, const Type& type,
                Instance& instance);

// An address with several roles is one VM: what the last of them says is meant, of its image and of
// all else. A warning where they differ.
void warn_of_images(const Resource& resource, const Type& type,
                    const std::map<RoleName, manifests::Position>& role_at,
                    const std::string& prefix, std::vector<manifests::Diagnostic>& diagnostics);
void warn_of_vms(const Resource& resource, const Type& type,
                 const std::map<RoleName, manifests::Position>& role_at, const std::string& prefix,
                 std::vector<manifests::Diagnostic>& diagnostics);

}  // namespace cierzo
