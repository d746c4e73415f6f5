#include "resources/desired/stateful_defaults.hpp"

#include <algorithm>

#include "resources/common/lookup.hpp"
#include "resources/desired/expand.hpp"

namespace cierzo {

std::vector<RoleName> apply_stateful_defaults(Resource& resource, const Type& type,
                                              const Resource* stored) {
  const auto is_unset = [](const RoleSpec& role) { return !role.stateful.has_value(); };
  // The validation of a record clears Type::roles_in_manifest, so the file decides.
  if (!type.files.contains(roles_file) || !resource.any_role(is_unset)) return {};
  const bool is_new =
      !stored || (stored->ensure == Ensure::absent && resource.ensure != Ensure::absent);
  const std::vector<Instance> all = expand(with_all_slots(resource), type);
  const auto loses_all_to_standby = [](const Instance* vm) {
    return vm->standby && vm->volumes.empty();
  };
  std::vector<RoleName> endangered;
  for (auto& [name, role] : resource.roles) {
    if (!is_unset(role)) continue;
    const std::vector<const Instance*> vms = vms_of_role(resource, name, all);
    const RoleSpec* before = is_new ? nullptr : find_value(stored->roles, name);
    const bool was_stateful = before && before->stateful == true;
    if (!role.autoscale && !role.overflows() && std::ranges::none_of(vms, loses_all_to_standby)) {
      role.stateful = !before || was_stateful || std::ranges::all_of(vms, &Instance::stateful);
    } else if (was_stateful || (!before && !role.autoscale && !role.overflows())) {
      endangered.push_back(name);
    }
  }
  return endangered;
}

}  // namespace cierzo
