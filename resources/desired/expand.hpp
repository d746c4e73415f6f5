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
// Returns a VM's MAC address. `slot` is the index of its address among the declared ones.
[[nodiscard]] std::string mac_of(const Resource& resource, const std::string& address, int slot);
// Returns a role's part of a host name, with hyphens in place of underscores.
[[nodiscard]] std::string host_part(const RoleName& role);
// Returns "RESOURCE-ROLE-POSITION".
[[nodiscard]] InstanceName instance_name(const ResourceName& resource, const RoleName& role,
                                         int position);
// The same for a slot. In a lab it returns "RESOURCE-ROLE-SEAT".
[[nodiscard]] InstanceName instance_name(const ResourceName& resource, const RoleName& role,
                                         const Slot& slot);

}  // namespace cierzo
