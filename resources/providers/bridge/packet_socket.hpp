// Opens a socket for the Ethernet frames of one interface. See packet(7).
#pragma once
#include <arpa/inet.h>
#include <linux/filter.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <net/if.h>
#include <sys/socket.h>

#include <array>
#include <optional>
#include <string>
#include <vector>

#include "resources/os/unique_fd.hpp"

namespace cierzo::bridge {

// The socket does not block, and receives the frames of both directions that the classic BPF
// program accepts. It is empty after a failure.
[[nodiscard]] inline UniqueFd open_packet_socket(const std::string& interface,
                                                 std::vector<sock_filter> program) {
  // Without a protocol it receives nothing until it has its filter and is bound.
  UniqueFd opened(::socket(AF_PACKET, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  const sock_fprog filter{static_cast<unsigned short>(program.size()), program.data()};
  sockaddr_ll at{};
  at.sll_family = AF_PACKET;
  at.sll_protocol = htons(ETH_P_ALL);
  at.sll_ifindex = static_cast<int>(::if_nametoindex(interface.c_str()));
  if (!opened || at.sll_ifindex == 0 ||
      ::setsockopt(opened.get(), SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) != 0 ||
      ::bind(opened.get(), reinterpret_cast<const sockaddr*>(&at), sizeof at) != 0) {
    return {};
  }
  return opened;
}

struct Frame {
  std::string bytes;         // At most 2 KiB of them.
  bool is_outgoing = false;  // On a tap device, it goes to the guest.
};

// Returns the next frame of such a socket, or none if none is waiting.
[[nodiscard]] inline std::optional<Frame> receive_frame(const UniqueFd& socket) {
  std::array<char, 2048> buffer{};
  sockaddr_ll from{};
  socklen_t size = sizeof from;
  const ssize_t received = ::recvfrom(socket.get(), buffer.data(), buffer.size(), 0,
                                      reinterpret_cast<sockaddr*>(&from), &size);
  if (received < 0) return std::nullopt;
  return Frame{{buffer.data(), static_cast<std::size_t>(received)},
               from.sll_pkttype == PACKET_OUTGOING};
}

}  // namespace cierzo::bridge
