#include "resources/schema/checks/standby.hpp"

#include "resources/desired/expand.hpp"
#include "resources/desired/standby/support.hpp"
#include "resources/desired/stateful_defaults.hpp"
#include "resources/domain_xml/standby.hpp"

namespace cierzo {
namespace {

std::string find_standby_error(const Instance& vm) {
  const std::string device =
      vm.domain_template.empty() ? "" : find_unisolated_device(vm.domain_template);
  if (device.empty()) return standby_conflict(vm);
  return "a standby must be isolated, but Cierzo cannot disconnect " + device +
         " in `vm_domain`; remove that, or remove `standby`";
}

}  // namespace

void check_standbys(const ResourceContext& context) {
  const Resource& resource = context.resource;
  const auto has_standby = [](const RoleSpec& role) { return role.overrides.values.standby; };
  for (const auto& [name, role] : resource.roles) {
    // A type's script serves the users who do want a standby.
    const RoleType* scripts = context.type.roles_in_manifest ? context.type.role(name) : nullptr;
    if (scripts && scripts->prepare_standby && context.role_at.contains(name) &&
        !resource.standby && !has_standby(role))
      context.warn(name, ".prepare_standby",
                   "it never runs without a standby; add `standby: true`");
  }
  if (!resource.standby && !resource.any_role(has_standby)) return;
  // Only the leader knows whether such a role is new.
  Resource whole = resource;
  for (const RoleName& name : apply_stateful_defaults(whole, context.type, nullptr)) {
    if (!context.role_at.contains(name)) continue;
    context.warn(name, ".standby",
                 "a takeover discards the root disk, so a new role needs volumes for its data, or "
                 "`stateful: false`");
  }
  const std::vector<Instance> all = expand(with_all_slots(resource), context.type);
  for (const auto& [name, role] : resource.roles) {
    if (!context.role_at.contains(name) || !(resource.standby || has_standby(role))) continue;
    for (const Instance* vm : vms_of_role(resource, name, all)) {
      const std::string conflict = vm->standby ? find_standby_error(*vm) : "";
      if (conflict.empty()) continue;
      context.error(name, ".standby", conflict);
      break;
    }
  }
}

}  // namespace cierzo
