// Derives the declaration of a clone. Pure. (docs/design/CLONES.md)
#pragma once
#include <string>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// Returns why the VMs cannot be cloned, or an empty string.
[[nodiscard]] std::string find_clone_obstacle(const DesiredResource& source);

// Returns a resource of the type `generic` that has only this VM, with its name and its hardware.
// The scripts and health checks of its roles are left out, because they need the other VMs.
[[nodiscard]] DesiredResource as_single_vm(const DesiredResource& source, const Instance& vm,
                                           const Type& generic);

// Removes what ties a renamed resource to the history of its original.
void forget_origin(Resource& copy);

}  // namespace cierzo
