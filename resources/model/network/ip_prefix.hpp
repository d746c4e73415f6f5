// An IPv4 or IPv6 address or network. Pure.
#pragma once
#include <arpa/inet.h>

#include <array>
#include <optional>
#include <string>

#include "manifests/number.hpp"

namespace cierzo {

inline constexpr std::size_t allowed_addresses_max = 64;  // The entries of that attribute.

struct IpPrefix {
  bool is_v6 = false;
  std::array<unsigned char, 16> bytes{};  // In network order. IPv4 uses the first four.
  int length = 0;                         // In bits. The bits after them are zero.

  [[nodiscard]] bool is_address() const { return length == (is_v6 ? 128 : 32); }
  // Returns "10.1.0.0/24", or only the address if it is a single one.
  [[nodiscard]] std::string text() const {
    std::array<char, INET6_ADDRSTRLEN> out{};
    ::inet_ntop(is_v6 ? AF_INET6 : AF_INET, bytes.data(), out.data(), out.size());
    return out.data() + (is_address() ? "" : "/" + std::to_string(length));
  }
};

// Parses "10.0.0.5", "10.1.0.0/24" or "fd00::/64". Returns none for any other text, and for a
// network whose address has bits after its length.
[[nodiscard]] inline std::optional<IpPrefix> parse_prefix(const std::string& text) {
  const std::size_t slash = text.find('/');
  IpPrefix prefix{text.find(':') != text.npos};
  const int bits = prefix.length = prefix.is_v6 ? 128 : 32;
  if (text.find('\0') != text.npos ||
      ::inet_pton(prefix.is_v6 ? AF_INET6 : AF_INET, text.substr(0, slash).c_str(),
                  prefix.bytes.data()) != 1) {
    return std::nullopt;
  }
  if (slash == text.npos) return prefix;
  prefix.length = manifests::parse_number<int>(text.substr(slash + 1)).value_or(0);
  if (prefix.length < 1 || prefix.length > bits) return std::nullopt;
  for (int bit = prefix.length; bit < bits; ++bit) {
    if ((prefix.bytes[static_cast<std::size_t>(bit / 8)] & (0x80 >> bit % 8)) != 0)
      return std::nullopt;
  }
  return prefix;
}

}  // namespace cierzo
