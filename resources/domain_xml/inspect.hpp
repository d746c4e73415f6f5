// What libvirt says of a domain that runs, in its XML.
#pragma once
#include <string>
#include <vector>

namespace cierzo {

struct BridgePort {  // An interface of the host that a guest has, and the bridge it belongs on.
  std::string interface, bridge;
};
[[nodiscard]] std::vector<BridgePort> bridge_ports(const std::string& xml);

// Has the guest's agent opened its channel? True where that is not said. Whoever asks an agent that
// has not fills the log of libvirtd with it.
[[nodiscard]] bool guest_agent_connected(const std::string& xml);

}  // namespace cierzo
