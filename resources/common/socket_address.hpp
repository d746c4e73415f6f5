// The addresses that other programs, such as QEMU, pass to getaddrinfo(3). That function accepts
// more spellings than parse_address(). Pure.
#pragma once
#include <optional>
#include <string>

#include "resources/common/ip_address.hpp"

namespace cierzo {

// Also parses "0", "127.1", "0x7f000001" and "fe80::1%eth0". An IPv4-mapped IPv6 address becomes
// its IPv4 address. Returns none for a DNS name.
[[nodiscard]] std::optional<IpPrefix> parse_socket_address(const std::string& text);

// True for 0.0.0.0 and ::, in any spelling.
[[nodiscard]] bool is_wildcard_address(const std::string& text);
// True for 127.0.0.0/8 and ::1, in any spelling.
[[nodiscard]] bool is_loopback_address(const std::string& text);
// True if a connection to this address or name stays on the host that makes it.
[[nodiscard]] bool is_local_destination(const std::string& text);

}  // namespace cierzo
