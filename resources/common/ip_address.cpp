#include "resources/common/ip_address.hpp"

#include <arpa/inet.h>

#include <algorithm>

#include "manifests/number.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/text.hpp"

namespace cierzo {

IpPrefix IpPrefix::truncated(int to_length) const {
  IpPrefix network{is_v6, bytes, to_length};
  int left = to_length;
  for (unsigned char& byte : network.bytes) {
    byte = static_cast<unsigned char>(byte & (0xff00 >> std::clamp(left, 0, 8)));
    left -= 8;
  }
  return network;
}

std::string IpPrefix::text() const {
  std::array<char, INET6_ADDRSTRLEN> out{};
  ::inet_ntop(is_v6 ? AF_INET6 : AF_INET, bytes.data(), out.data(), out.size());
  return out.data() + (is_address() ? "" : "/" + std::to_string(length));
}

std::optional<IpPrefix> parse_address(std::string_view text) {
  std::array<char, INET6_ADDRSTRLEN> terminated{};
  if (text.size() >= terminated.size() || text.contains('\0')) return std::nullopt;
  std::ranges::copy(text, terminated.begin());
  IpPrefix address{is_ipv6(text)};
  address.length = address.bits();
  if (::inet_pton(address.is_v6 ? AF_INET6 : AF_INET, terminated.data(), address.bytes.data()) != 1)
    return std::nullopt;
  return address;
}

std::optional<IpPrefix> parse_cidr(std::string_view text) {
  const std::size_t slash = text.find('/');
  if (slash == text.npos) return std::nullopt;
  const std::string_view digits = text.substr(slash + 1);
  const auto address = parse_address(text.substr(0, slash));
  const auto length = manifests::parse_number<unsigned char>(digits);
  if (!address || !length || *length > address->bits() || (digits.size() > 1 && digits[0] == '0'))
    return std::nullopt;
  return address->truncated(*length);
}

std::optional<IpPrefix> parse_prefix(std::string_view text) {
  const std::size_t slash = text.find('/');
  const auto address = parse_address(text.substr(0, slash));
  if (!address || slash == text.npos) return address;
  const auto network = parse_cidr(text);
  return network && network->length > 0 && network->bytes == address->bytes ? network
                                                                            : std::nullopt;
}

std::string_view why_address_is_unusable(const IpPrefix& address) {
  if (!address.is_v6) return why_address_is_unusable(parse_ipv4(address.text()).value_or(0));
  if (address == parse_address("::1")) return "is a loopback address";
  const unsigned char first = address.bytes[0];
  if (first == 0xff) return "is a multicast address";
  if (first == 0xfe && (address.bytes[1] & 0xc0) == 0x80) return "is a link-local address";
  return first == 0 ? "is a reserved address" : "";
}

std::optional<std::vector<std::string>> parse_address_range(std::string_view text) {
  if (!is_ipv6(text)) return parse_range(text);
  text = trimmed(text);
  const std::size_t dash = text.find('-');
  auto address = parse_address(text.substr(0, dash));
  if (!address || !address->is_v6) return std::nullopt;
  const auto last_group = [](const IpPrefix& prefix) {
    return prefix.bytes[14] * 256U + prefix.bytes[15];
  };
  const unsigned first = last_group(*address);
  unsigned last = first;
  if (dash != text.npos) {
    const std::string_view end = text.substr(dash + 1);
    const auto whole = parse_address(end);
    const auto group = manifests::parse_number<std::uint16_t>(end, 16);
    if (!group && !(whole && address->truncated(112).contains(*whole))) return std::nullopt;
    last = group ? unsigned{*group} : last_group(*whole);
  }
  if (last < first || last - first >= range_max) return std::nullopt;
  std::vector<std::string> addresses;
  for (unsigned group = first; group <= last; ++group) {
    address->bytes[14] = static_cast<unsigned char>(group >> 8);
    address->bytes[15] = static_cast<unsigned char>(group);
    addresses.push_back(address->text());
  }
  return addresses;
}

}  // namespace cierzo
