// Checks the attribute `standby`. Pure.
#pragma once
#include "resources/schema/colocated_roles.hpp"

namespace cierzo {

// Reports each role with `standby: true` that a standby could not take over. The resource must have
// no other errors.
void check_standbys(const ResourceContext& context);

}  // namespace cierzo
