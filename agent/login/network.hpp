// The unit in which limits count clients. Pure.
#pragma once
#include <string>

#include "resources/common/ip_address.hpp"

namespace cierzo::login {

// Returns the /64 network of an IPv6 address, all of which one client can use. It returns any other
// text as it is, including an IPv4 address in the form "::ffff:10.0.0.1".
[[nodiscard]] inline std::string network_of(const std::string& address) {
  if (address.contains('.')) return address;
  const auto parsed = parse_address(address.substr(0, address.find('%')));
  return parsed ? parsed->truncated(64).text() : address;
}

}  // namespace cierzo::login
