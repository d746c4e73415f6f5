// Checks the images of VMs that are installed from an ISO image. Pure.
#pragma once
#include "resources/schema/colocated_roles.hpp"

namespace cierzo {

// Reports each role whose `image` is an ISO image, or is blank and has no size.
void check_installation(const ResourceContext& context);

}  // namespace cierzo
