// Reads facts from the XML of a running domain.
#pragma once
#include <string>
#include <vector>

#include "resources/model/network/network.hpp"

namespace cierzo {

[[nodiscard]] std::vector<BridgePort> bridge_ports(const std::string& xml);

// True if the packet filter does not see the frames of one of the VM's interfaces.
[[nodiscard]] bool has_unfiltered_interface(const std::string& xml);

// True unless the XML shows the guest agent's channel as disconnected or missing. Calls to such
// an agent flood the log of libvirtd.
[[nodiscard]] bool guest_agent_connected(const std::string& xml);

}  // namespace cierzo
