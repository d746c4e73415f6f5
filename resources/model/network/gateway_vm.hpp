// Finds a gateway that is a VM and that its host cuts off from the other hosts. Pure.
#pragma once
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// Gives that host a faulty network that has only the gateway's address, so only that VM leaves.
// The host's other VMs follow once the gateway answers elsewhere.
void mark_cut_off_gateways(std::vector<HostView>& hosts,
                           const std::vector<NetworkConfig>& networks);

// True when one of the instance's static addresses is marked on the host.
[[nodiscard]] bool is_cut_off_gateway(const HostView& host, const Instance& instance);

}  // namespace cierzo
