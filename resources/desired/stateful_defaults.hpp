// The default of `stateful` for the roles that a manifest defines, as those of `generic`. Pure.
#pragma once

#include <vector>

#include "resources/model/resource.hpp"

namespace cierzo {

// Sets RoleSpec::stateful where the manifest has not. A new role is stateful. A role of `stored`,
// which may be null, keeps its setting unless it has volumes. A role stays without a setting if its
// disks must be disposable: it autoscales, overflows, or has a standby and no volumes.
//
// Returns the stateful roles of `stored` that would become disposable in this way, and the new
// roles that only a standby makes so. Only an explicit `stateful: false` may give up their data.
std::vector<RoleName> apply_stateful_defaults(Resource& resource, const Type& type,
                                              const Resource* stored);

}  // namespace cierzo
