// The address of a socket, of either IP family.
#pragma once
#include <netinet/in.h>
#include <sys/socket.h>

#include <cstdint>
#include <cstring>
#include <optional>
#include <string_view>

#include "resources/common/ip_address.hpp"

namespace cierzo {

struct SocketAddress {
  sockaddr_storage storage{};
  socklen_t size = 0;

  [[nodiscard]] int family() const { return storage.ss_family; }
  [[nodiscard]] const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&storage); }
};

// Returns none unless the text is an IP address.
[[nodiscard]] inline std::optional<SocketAddress> socket_address(std::string_view text,
                                                                 std::uint16_t port) {
  const auto address = parse_address(text);
  if (!address) return std::nullopt;
  sockaddr_in v4{};
  v4.sin_family = AF_INET;
  v4.sin_port = htons(port);
  std::memcpy(&v4.sin_addr, address->bytes.data(), sizeof v4.sin_addr);
  sockaddr_in6 v6{};
  v6.sin6_family = AF_INET6;
  v6.sin6_port = v4.sin_port;
  std::memcpy(&v6.sin6_addr, address->bytes.data(), sizeof v6.sin6_addr);
  SocketAddress made;
  made.size = address->is_v6 ? socklen_t{sizeof v6} : socklen_t{sizeof v4};
  std::memcpy(&made.storage, address->is_v6 ? static_cast<void*>(&v6) : &v4, made.size);
  return made;
}

}  // namespace cierzo
