#include "resources/desired/role_overrides.hpp"

#include <algorithm>

namespace cierzo {
namespace {

std::string override_key(const RoleName& role, const BuiltInAttribute& attribute) {
  return role.value + "." + std::string(attribute.name);
}

}  // namespace

const std::string* find_override(const Resource& resource, const Type& type, const RoleName& role,
                                 const BuiltInAttribute& attribute) {
  if (!attribute.vm.parse) return nullptr;
  const auto& all = attribute.secret ? resource.secrets : resource.attributes;
  const auto found = all.find(override_key(role, attribute));
  return found == all.end() || !is_role_override(type, found->first) ? nullptr : &found->second;
}

bool is_role_override(const Type& type, std::string_view key) {
  const std::size_t point = key.rfind('.');
  if (point == key.npos) return false;
  const std::string_view field = key.substr(point + 1);
  if (!is_vm_attribute(field) && field != stateful_field) return false;
  const RoleType* role = type.role(RoleName{std::string(key.substr(0, point))});
  return role && !role->attributes.contains(std::string(field));
}

bool is_stateful(const std::vector<RoleName>& declared, const std::vector<RoleName>& roles,
                 const Resource& resource, const Type& type, bool has_volumes) {
  const auto is_set_to = [&](const RoleName& role, const char* value) {
    const auto found = resource.attributes.find(role.value + "." + stateful_field);
    return found != resource.attributes.end() && is_role_override(type, found->first) &&
           found->second == value;
  };
  const auto is_true = [&](const RoleName& role) { return is_set_to(role, "true"); };
  const auto is_false = [&](const RoleName& role) { return is_set_to(role, "false"); };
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
    if (!attribute.vm.parse) continue;
    std::string text = attribute.vm.print(settings);
    if (!given.contains(std::string(attribute.name)) && text == attribute.vm.print(to)) continue;
    (attribute.secret ? to.secrets : to.attributes)[override_key(role, attribute)] =
        std::move(text);
  }
}

VmSettings vm_settings_of(const std::vector<RoleName>& roles, const Resource& resource,
                          const Type& type) {
  VmSettings settings = resource;
  Volumes of_roles;
  for (const RoleName& role : roles) {
    for (const BuiltInAttribute& attribute : built_in_attributes()) {
      const std::string* text = find_override(resource, type, role, attribute);
      if (!text) continue;
      attribute.vm.parse(settings, *text);
      if (attribute.name != "volumes") continue;
      of_roles.merge(settings.volumes);
      settings.volumes = of_roles;
    }
  }
  // A rollback can leave secrets that the settings do not use.
  if (settings.network != NetworkBy::cloud_init) settings.cloud_init = {};
  if (settings.ssh.user.empty()) settings.ssh = {};
  return settings;
}

}  // namespace cierzo
