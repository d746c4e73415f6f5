// Finds the hosts on which VMs hang in their start. Pure. (docs/design/DEGRADED_HOSTS.md)
#pragma once
#include "resources/model/cluster_state.hpp"

namespace cierzo {

// A start that has lately timed out may be the fault of the VM. Its host is blamed only if nothing
// has started there meanwhile, and the VM has since started on another host. VMs that cannot move
// count if they belong to two resources, and another host has started something.
[[nodiscard]] HostFaults find_hung_starts(const ClusterState& cluster);

}  // namespace cierzo
