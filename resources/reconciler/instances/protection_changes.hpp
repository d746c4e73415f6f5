// Decides whether the way in which VMs are fenced, or their disks protected, may change now. A new
// leader has no report from a lost host, so it must be able to rely on the catalog. Pure.
#pragma once
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// Returns an error for each role with a VM whose fencing would differ from its declaration. Without
// `new_disks`, a role also gets an error if it becomes stateful while the location of its disks is
// unknown. `before` is null for a new resource, which may adopt VMs that run.
[[nodiscard]] std::vector<std::string> find_unsafe_protection_changes(const DesiredResource* before,
                                                                      const DesiredResource& after,
                                                                      const ClusterState& cluster,
                                                                      bool new_disks,
                                                                      const Places& places);

}  // namespace cierzo
