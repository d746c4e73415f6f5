// Reads facts from the XML of a running domain.
#pragma once
#include <string>
#include <vector>

#include "resources/model/network.hpp"

namespace cierzo {

[[nodiscard]] std::vector<BridgePort> bridge_ports(const std::string& xml);

// True unless the XML shows the guest agent's channel as disconnected. Calls to a disconnected
// agent flood the log of libvirtd.
[[nodiscard]] bool guest_agent_connected(const std::string& xml);

}  // namespace cierzo
