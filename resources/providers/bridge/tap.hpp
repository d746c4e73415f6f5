// Tap devices through which the agent takes part in a guest network. Each disappears with its
// descriptor, however the agent ends. The functions that take or return one throw Refused.
#pragma once
#include <set>
#include <string>

#include "resources/os/unique_fd.hpp"

namespace cierzo::bridge {

struct Tap {
  UniqueFd fd;  // A non-blocking descriptor for Ethernet frames.
  std::string name;
};

// Creates a tap in the network namespace of this thread. It is down, and its name begins with
// `prefix`.
[[nodiscard]] Tap open_tap(const char* prefix = "czp");
// Creates a tap that is a port of a Linux bridge, like that of a VM. `vlan` is 0 for none.
[[nodiscard]] Tap open_bridge_port(const std::string& bridge, int vlan, const char* prefix = "czp");
void set_mtu(const Tap& tap, int bytes);

// True for a network card, and for an interface on top of others, such as a bond or a VLAN.
[[nodiscard]] bool is_physical(const std::string& interface);
// Returns the ports that are not VMs. Containers have virtual ports, which would hide the failure
// of a physical uplink, so those count only if there is no other.
[[nodiscard]] std::set<std::string> find_uplinks(const std::string& bridge);
// False while STP or anything else blocks that port.
[[nodiscard]] bool is_forwarding(const std::string& port);

}  // namespace cierzo::bridge
