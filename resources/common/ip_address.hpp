// IP addresses and networks of both families. The parsers return none for malformed input. Pure.
#pragma once
#include <array>
#include <compare>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace cierzo {

// An address, or a network. IPv4 sorts before IPv6.
struct IpPrefix {
  bool is_v6 = false;
  std::array<unsigned char, 16> bytes{};  // In network order. IPv4 uses the first four.
  int length = 0;                         // In bits. The bits after them are zero.

  [[nodiscard]] int bits() const { return is_v6 ? 128 : 32; }
  [[nodiscard]] bool is_address() const { return length == bits(); }
  // Returns the network with that prefix length that contains this address.
  [[nodiscard]] IpPrefix truncated(int to_length) const;
  [[nodiscard]] bool contains(const IpPrefix& address) const {
    return address.truncated(length) == *this;
  }
  // Returns "10.1.0.0/24", or only the address if it is a single one. This is the canonical form.
  [[nodiscard]] std::string text() const;
  auto operator<=>(const IpPrefix&) const = default;
};

// Parses "10.0.0.5" or "fd00::5".
[[nodiscard]] std::optional<IpPrefix> parse_address(std::string_view text);
// Parses "ADDRESS/LENGTH", and clears the bits after the length.
[[nodiscard]] std::optional<IpPrefix> parse_cidr(std::string_view text);
// Parses an address, or a network that has no bits after its length and is not all addresses.
[[nodiscard]] std::optional<IpPrefix> parse_prefix(std::string_view text);

// True for the text of an IPv6 address. It does not check that the text is valid.
[[nodiscard]] inline bool is_ipv6(std::string_view address) { return address.contains(':'); }

// Returns why no VM can have the address ("is a loopback address"), or an empty string.
[[nodiscard]] std::string_view why_address_is_unusable(const IpPrefix& address);

// Like parse_range(), and also expands "fd00::11", "fd00::11-fd00::1a" and "fd00::11-1a". The ends
// of an IPv6 range may differ only in their last group.
[[nodiscard]] std::optional<std::vector<std::string>> parse_address_range(std::string_view text);

}  // namespace cierzo
