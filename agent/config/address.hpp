// Converts the addresses of agents to ZeroMQ endpoints. Pure.
#pragma once
#include <optional>
#include <string>
#include <string_view>

namespace cierzo {

inline constexpr int default_port = 7400;

// Returns an endpoint such as "tcp://10.77.0.11:7400", or nothing for an invalid address. Accepts
// "10.77.0.11", "10.77.0.11:7400", "tcp://node1:7400", "[::1]:7400", "::1" and "*:7400".
[[nodiscard]] std::optional<std::string> endpoint_of(std::string_view address);

// Returns the endpoint without scheme, port and brackets, such as "10.77.0.11".
[[nodiscard]] std::string host_of(std::string_view endpoint);

}  // namespace cierzo
