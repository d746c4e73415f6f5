// Asks the kernel how the calling thread's network namespace reaches an address. It does not block.
#pragma once
#include <string>

namespace cierzo {

struct HostRoute {
  // `direct` means that the address is a neighbor on one of the host's interfaces.
  enum class Kind { none, direct, through_router, own_address } kind = Kind::none;
  std::string source{};  // The host's address on a direct route. It may be empty.
};

// Takes an IPv4 or IPv6 address. Any failure gives `none`.
[[nodiscard]] HostRoute find_host_route(const std::string& address);

// Returns why the route is not direct, as a phrase that follows the host's name: "has no route to
// 10.0.0.5". It is empty for a direct route. `target` names the address or its network.
[[nodiscard]] std::string describe_route_problem(const HostRoute& route, const std::string& target);

}  // namespace cierzo
