// Helpers that build and read the Ethernet frames of probes. Numbers are in network byte order.
#pragma once
#include <cstdint>
#include <string>
#include <string_view>

#include "resources/common/ip_address.hpp"

namespace cierzo::bridge {

// Returns the last `count` bytes of the number. `count` is at most 8.
[[nodiscard]] inline std::string bytes_of(std::uint64_t value, int count) {
  std::string bytes;
  while (count-- > 0) bytes += static_cast<char>(value >> 8 * count);
  return bytes;
}

[[nodiscard]] inline std::string bytes_of(const IpPrefix& address) {
  return {address.bytes.begin(), address.bytes.begin() + address.bits() / 8};
}

[[nodiscard]] inline std::uint64_t number_at(std::string_view bytes, std::size_t at,
                                             std::size_t count) {
  std::uint64_t value = 0;
  for (const char byte : bytes.substr(at, count))
    value = value << 8 | static_cast<unsigned char>(byte);
  return value;
}

// Returns the two bytes of the Internet checksum (RFC 1071) of an even number of bytes.
[[nodiscard]] inline std::string checksum_of(std::string_view bytes) {
  std::uint64_t sum = 0;
  for (std::size_t at = 0; at < bytes.size(); at += 2) sum += number_at(bytes, at, 2);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >> 16);
  return bytes_of(~sum, 2);
}

}  // namespace cierzo::bridge
