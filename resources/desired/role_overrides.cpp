#include "resources/desired/role_overrides.hpp"

#include <algorithm>

namespace cierzo {

bool is_stateful(const std::vector<RoleName>& declared, const std::vector<RoleName>& roles,
                 const Resource& resource, const Type& type, bool has_volumes) {
  const auto is_true = [&](const RoleName& role) { return resource.role(role).stateful == true; };
  const auto is_false = [&](const RoleName& role) { return resource.role(role).stateful == false; };
  if (std::any_of(declared.begin(), declared.end(), is_true)) return true;
  if (std::all_of(declared.begin(), declared.end(), is_false)) return false;
  if (has_volumes) return true;
  return std::any_of(roles.begin(), roles.end(), [&](const RoleName& role) {
    return type.role(role)->stateful && !is_false(role);
  });
}

void store_role_overrides(const RoleName& role, const VmSettings& settings,
                          const std::set<std::string>& given, Resource& to) {
  for (const BuiltInAttribute& attribute : built_in_attributes()) {
    if (attribute.vm.copy && (given.contains(std::string(attribute.name)) ||
                              attribute.vm.print(settings) != attribute.vm.print(to))) {
      set_override(to.roles.at(role).overrides, attribute, &settings);
    }
  }
}

VmSettings vm_settings_of(const std::vector<RoleName>& roles, const Resource& resource) {
  VmSettings settings = resource;
  Volumes of_roles;
  for (const RoleName& role : roles) {
    const VmOverrides& overrides = resource.role(role).overrides;
    for (const std::string& name : overrides.names) {
      const BuiltInAttribute* attribute = find_built_in(name);
      if (!attribute || !attribute->vm.copy) continue;
      attribute->vm.copy(overrides.values, settings);
      if (name != "volumes") continue;
      of_roles.merge(settings.volumes);
      settings.volumes = of_roles;
    }
  }
  // A rollback can leave secrets that the settings do not use.
  if (settings.network != NetworkBy::cloud_init) settings.cloud_init = {};
  if (settings.access != GuestAccess::ssh) {
    settings.ssh = {};
  } else if (settings.ssh.user.empty()) {  // Another role of the VM has turned SSH off.
    settings.ssh = resource.ssh;
  }
  return settings;
}

}  // namespace cierzo
