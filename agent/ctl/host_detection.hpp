// Detects this host's name and network, for the defaults of `cluster init` and `host join`.
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace cierzo::ctl {

struct Interface {
  std::string name;
  std::string address;  // IPv4
  int prefix = 0;
  bool bridge = false;
};

struct DefaultRoute {
  std::string interface, gateway;
};

struct Guess {
  std::string address;  // The address for other hosts. Empty if unknown.
  std::string bridge;   // The bridge for VMs. Empty if there is no clear choice.
  std::string cidr;     // The network on that bridge. Empty if it has no address.
  std::string gateway;  // The gateway of that network. Empty if unknown.
};

// Chooses the address of the default route or, without one, the only address. Chooses the bridge
// that carries the default route, or else the only bridge. Bridges of local programs (virbr0,
// docker0) are ignored, because they do not connect VMs on different hosts. Pure.
[[nodiscard]] Guess guess(const std::vector<Interface>& interfaces,
                          const std::optional<DefaultRoute>& route);

// Parses /proc/net/route. Returns nothing if there is no default route.
[[nodiscard]] std::optional<DefaultRoute> read_default_route(std::string_view text);

// These query the operating system.
[[nodiscard]] std::string host_name();  // Without its domain.
[[nodiscard]] std::vector<Interface> interfaces();
[[nodiscard]] std::optional<DefaultRoute> default_route();
[[nodiscard]] bool has_interface(const std::string& name);
// Returns the local address on the route to an endpoint such as "tcp://node1:7400". Returns an
// empty string if there is no IPv4 route.
[[nodiscard]] std::string address_towards(const std::string& endpoint);

}  // namespace cierzo::ctl
