// Decides whether the way in which VMs are fenced, or their disks protected, may change now. A new
// leader has no report from a lost host, so it must be able to rely on the catalog. Pure.
#pragma once
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// Returns an error for each role with a VM that would be fenced otherwise than it is declared.
// Without `new_disks`, also for each that becomes stateful while nobody knows where its disks are.
[[nodiscard]] std::vector<std::string> find_unsafe_protection_changes(const DesiredResource& before,
                                                                      const DesiredResource& after,
                                                                      const ClusterState& cluster,
                                                                      bool new_disks,
                                                                      const Places& places);

}  // namespace cierzo
