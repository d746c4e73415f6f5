// Tap devices through which the agent takes part in a guest network. Each disappears with its
// descriptor, however the agent ends. The functions throw Refused.
#pragma once
#include <string>

#include "resources/os/unique_fd.hpp"

namespace cierzo::bridge {

struct Tap {
  UniqueFd fd;  // A non-blocking descriptor for Ethernet frames.
  std::string name;
};

// Creates a tap in the network namespace of this thread. It is down.
[[nodiscard]] Tap open_tap();
// Creates a tap that is a port of a Linux bridge, like that of a VM. `vlan` is 0 for none.
[[nodiscard]] Tap open_bridge_port(const std::string& bridge, int vlan);
// False while STP or anything else blocks that port.
[[nodiscard]] bool is_forwarding(const std::string& port);

}  // namespace cierzo::bridge
