// Expands a resource into its instances. Pure.
#pragma once
#include <string>
#include <vector>

#include "resources/model/instance.hpp"

namespace cierzo {

// Returns the desired instances of a running resource, with composite and fallback roles resolved.
// An address with several roles is one VM, which has the last role's image. Precondition: the
// resource came from read_resource with this type.
[[nodiscard]] std::vector<Instance> expand(const Resource& resource, const Type& type);
// Returns Slot::mac, or the default for a slot that is not stored yet. `index` is that of the VM
// among all declared ones.
[[nodiscard]] std::string mac_of(const Resource& resource, const Slot& slot,
                                 const InstanceName& name, int index);
// Returns a role's part of a host name, with hyphens in place of underscores.
[[nodiscard]] std::string role_as_hostname_part(const RoleName& role);
// Returns "RESOURCE-ROLE-POSITION".
[[nodiscard]] InstanceName instance_name(const ResourceName& resource, const RoleName& role,
                                         int position);
// Returns Slot::vm. For a slot without one, it returns "RESOURCE-ROLE-POSITION", or in a lab
// "RESOURCE-ROLE-SEAT".
[[nodiscard]] InstanceName instance_name(const ResourceName& resource, const RoleName& role,
                                         const Slot& slot);
// Returns a text that is equal for the slots of one VM: its static address, or else its name.
[[nodiscard]] std::string vm_key(const ResourceName& resource, const RoleName& role,
                                 const Slot& slot);
// Returns the instances of `all` that have a slot in the role. An implied role has none.
[[nodiscard]] std::vector<const Instance*> vms_of_role(const Resource& resource,
                                                       const RoleName& role,
                                                       const std::vector<Instance>& all);

}  // namespace cierzo
