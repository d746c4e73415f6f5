// What the roles of an instance need from its guest, and from its host. Pure.
#pragma once
#include <algorithm>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// True when the instance cannot serve before its guest runs commands.
[[nodiscard]] inline bool needs_guest_commands(const DesiredResource& desired,
                                               const Instance& instance) {
  if (instance.link_down) return false;
  if (!mounted_volumes(instance.volumes).empty()) return true;  // The guest mounts them.
  return std::ranges::any_of(instance.roles, [&](const RoleName& name) {
    const RoleType* role = desired.type->role(name);
    return role && (role->start || role->stop || (role->check && !role->check->from_host));
  });
}

// Returns the first role of the instance that its host checks from outside, or null.
[[nodiscard]] inline const RoleType* find_host_checked_role(const Type& type,
                                                            const Instance& instance) {
  for (const RoleName& name : instance.roles) {
    const RoleType* role = type.role(name);
    if (role && role->has_host_check()) return role;
  }
  return nullptr;
}

[[nodiscard]] inline bool has_host_check(const DesiredResource& desired, const Instance& instance) {
  return find_host_checked_role(*desired.type, instance) != nullptr;
}

// True when the boot is what starts the instance's services, and so waits for its dependencies.
[[nodiscard]] inline bool starts_services_at_boot(const DesiredResource& desired,
                                                  const Instance& instance) {
  return (instance.access == GuestAccess::none || has_host_check(desired, instance)) &&
         !needs_guest_commands(desired, instance);
}

}  // namespace cierzo
