// What this machine is called and how it is connected: the guesses of `site init` and `host join`.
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
  std::string address;  // Where other hosts reach this one; empty: no guess.
  std::string bridge;   // For guests; empty: none, or several without a reason to choose.
  std::string cidr;     // Of the network on that bridge; empty: it has no address.
  std::string gateway;  // Of that network; empty: none is known.
};

// Pure. The address is that of the default route; where there is none, the only one there is. A
// bridge is for guests where the default route goes over it, or where it is the only one that is
// not of a program for itself (virbr0, docker0): those do not join the guests of several hosts.
[[nodiscard]] Guess guess(const std::vector<Interface>& interfaces,
                          const std::optional<DefaultRoute>& route);

// The text of /proc/net/route. None: there is no default route.
[[nodiscard]] std::optional<DefaultRoute> read_default_route(std::string_view text);

// Of this machine, now.
[[nodiscard]] std::string host_name();  // Without its domain.
[[nodiscard]] std::vector<Interface> interfaces();
[[nodiscard]] std::optional<DefaultRoute> default_route();
[[nodiscard]] bool has_interface(const std::string& name);
// Of this machine, on the way to there ("tcp://node1:7400"); empty: there is no way, or it is IPv6.
[[nodiscard]] std::string address_towards(const std::string& endpoint);

}  // namespace cierzo::ctl
