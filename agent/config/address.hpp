// Converts the addresses of agents to ZeroMQ endpoints. Pure.
#pragma once
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace cierzo {

inline constexpr int default_port = 7400;
// The most addresses that a host may have, one for each cluster link. Corosync has the same limit.
inline constexpr std::size_t links_max = 8;

// Returns an endpoint such as "tcp://10.77.0.11:7400", or nothing for an invalid address. Accepts
// "10.77.0.11", "10.77.0.11:7400", "tcp://node1:7400", "[::1]:7400", "::1" and "*:7400". All
// spellings of an IPv6 address give the same endpoint.
[[nodiscard]] std::optional<std::string> endpoint_of(std::string_view address);

// Returns the endpoint without scheme, port and brackets, such as "10.77.0.11".
[[nodiscard]] std::string host_of(std::string_view endpoint);

// The same for an address, such as "10.77.0.11:7400".
[[nodiscard]] inline std::string without_port(const std::string& address) {
  return host_of(endpoint_of(address).value_or(address));
}

// Splits "10.77.0.11,10.78.0.11" at its commas. The result has at least one, possibly empty, entry.
[[nodiscard]] std::vector<std::string> split_addresses(std::string_view list);

// True if the address is valid and has a DNS name instead of an IP address.
[[nodiscard]] bool has_dns_name(std::string_view address);

// libzmq resolves names on its only I/O thread, which then serves no link (pitfall R10: blocking
// DNS lookup). So no host may have a name once any host has redundant links. Returns the message
// for such an address.
[[nodiscard]] std::string dns_name_error(const std::string& address);

// Returns why the valid addresses cannot be the links of one host, or nothing.
[[nodiscard]] std::optional<std::string> links_error(const std::vector<std::string>& addresses);

}  // namespace cierzo
