// Checks that the roles of a resource need no more than their guests offer. Pure.
#pragma once
#include "resources/schema/colocated_roles.hpp"

namespace cierzo {

// Reports each role that needs commands in a guest with `channel: none`, and each health check from
// the host for a VM that can have no address. The resource must have no other errors.
void check_guest_access(const ResourceContext& context);

}  // namespace cierzo
