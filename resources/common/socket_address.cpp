#include "resources/common/socket_address.hpp"

#include <arpa/inet.h>

#include <algorithm>
#include <cstring>

#include "manifests/ascii.hpp"

namespace cierzo {

std::optional<IpPrefix> parse_socket_address(const std::string& text) {
  IpPrefix v4{.length = 32};
  if (!is_ipv6(text)) {
    // inet_aton() would ignore whatever follows a space.
    in_addr parsed{};
    if (!manifests::is_alnum_or(text, ".") || ::inet_aton(text.c_str(), &parsed) == 0)
      return std::nullopt;
    std::memcpy(v4.bytes.data(), &parsed, sizeof parsed);
    return v4;
  }
  const std::size_t zone = text.find('%');
  if (zone != std::string::npos && !manifests::is_alnum_or(text.substr(zone + 1), ".-_"))
    return std::nullopt;
  const auto address = parse_address(text.substr(0, zone));
  if (!address || address->truncated(96) != parse_cidr("::ffff:0:0/96")) return address;
  std::copy(address->bytes.end() - 4, address->bytes.end(), v4.bytes.begin());
  return v4;
}

bool is_wildcard_address(const std::string& text) {
  const auto address = parse_socket_address(text);
  return address && address->bytes == IpPrefix{}.bytes;
}

bool is_loopback_address(const std::string& text) {
  const auto address = parse_socket_address(text);
  return address && (address->is_v6 ? address == parse_address("::1") : address->bytes[0] == 127);
}

bool is_local_destination(const std::string& text) {
  std::string name = manifests::to_lowercase(text);
  if (name.ends_with('.')) name.pop_back();
  // The names of RFC 6761, and those in /etc/hosts of Debian and Red Hat.
  return is_wildcard_address(text) || is_loopback_address(text) || name.ends_with(".localhost") ||
         std::ranges::contains(std::array{"localhost", "localhost.localdomain", "localhost4",
                                          "localhost6", "ip6-localhost", "ip6-loopback"},
                               name);
}

}  // namespace cierzo
