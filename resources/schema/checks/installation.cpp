#include "resources/schema/checks/installation.hpp"

#include <algorithm>

#include "resources/desired/role_overrides.hpp"

namespace cierzo {

void check_installation(const ResourceContext& context) {
  if (manifests::has_errors(context.diagnostics)) return;
  for (const auto& [name, role] : context.resource.roles) {
    const auto is_iso = [](const Slot& slot) { return slot.image.ends_with(".iso"); };
    const auto is_blank = [](const Slot& slot) { return slot.image == blank_image; };
    if (std::ranges::any_of(role.slots, is_iso)) {
      context.error(name, ".image",
                    "an ISO image is no disk; to install from it, name it in `cdrom`, and set "
                    "`image: blank` and `disk_size`");
    }
    if (std::ranges::none_of(role.slots, is_blank)) continue;
    const VmSettings vm = vm_settings_of({name}, context.resource);
    if (!storage_traits(vm.disk).managed) {
      context.error(name, ".image",
                    "a shared disk cannot be `blank`; create an empty file on the shared storage, "
                    "and name that");
    } else if (vm.disk_bytes == 0) {
      context.error(name, ".disk_size", "required for `image: blank`");
    }
  }
}

}  // namespace cierzo
