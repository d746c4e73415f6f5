// Finds the addresses that Cierzo may give to new VMs. Pure.
#pragma once
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"
#include "resources/model/network/network.hpp"

namespace cierzo {

// Returns the addresses of the network's `range` that nothing known to the cluster uses or has
// reserved, in ascending order. Those that a deleted resource would need for `agentctl undelete`
// come last. It reads all resources, so do not call it on the main loop.
[[nodiscard]] std::vector<std::string> free_addresses(const NetworkConfig& network,
                                                      const ClusterAddresses& addresses,
                                                      const ClusterState& cluster);

}  // namespace cierzo
