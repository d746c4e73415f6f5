#include "resources/providers/libvirt/backup/frame_switch.hpp"

#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>

#include <string>
#include <vector>

#include "resources/os/files.hpp"

namespace cierzo::libvirt {
namespace {

constexpr std::size_t mac_bytes = 6, learned_macs_max = 4096;
constexpr int switch_stop_poll_ms = 100;

sockaddr_in loopback_address(std::uint16_t port) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  address.sin_port = htons(port);
  return address;
}

UniqueFd bind_free_port(std::uint16_t& port) {
  UniqueFd bound(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  sockaddr_in address = loopback_address(0);
  auto* generic = reinterpret_cast<sockaddr*>(&address);
  socklen_t size = sizeof address;
  if (!bound || ::bind(bound.get(), generic, size) != 0 ||
      ::getsockname(bound.get(), generic, &size) != 0) {
    refuse_errno("a UDP port on 127.0.0.1");
  }
  port = ntohs(address.sin_port);
  return bound;
}

}  // namespace

FrameSwitch::FrameSwitch() {
  socket_ = bind_free_port(port_);
  thread_ = std::thread([this] { forward_frames(); });
}

FrameSwitch::~FrameSwitch() {
  stopped_ = true;
  thread_.join();
}

std::uint16_t FrameSwitch::add_port() {
  const std::lock_guard lock(mutex_);
  std::uint16_t added = 0;
  do {
    (void)bind_free_port(added);
  } while (!ports_.insert(added).second);
  return added;
}

void FrameSwitch::forward_frames() {
  std::map<std::string, std::uint16_t> learned;  // The port of each MAC address.
  std::vector<char> frame(65536);
  while (!stopped_) {
    pollfd readable{socket_.get(), POLLIN, 0};
    if (::poll(&readable, 1, switch_stop_poll_ms) <= 0) continue;
    sockaddr_in from{};
    socklen_t size = sizeof from;
    const ssize_t count = ::recvfrom(socket_.get(), frame.data(), frame.size(), MSG_DONTWAIT,
                                     reinterpret_cast<sockaddr*>(&from), &size);
    const std::uint16_t source = ntohs(from.sin_port);
    const std::lock_guard lock(mutex_);
    if (count < static_cast<ssize_t>(2 * mac_bytes) || !ports_.contains(source) ||
        from.sin_addr.s_addr != htonl(INADDR_LOOPBACK)) {
      continue;
    }
    if (learned.size() >= learned_macs_max) learned.clear();
    learned[std::string(frame.data() + mac_bytes, mac_bytes)] = source;
    const auto known = learned.find(std::string(frame.data(), mac_bytes));
    for (const std::uint16_t target : ports_) {
      if (target == source || (known != learned.end() && known->second != target)) continue;
      const sockaddr_in to = loopback_address(target);
      ::sendto(socket_.get(), frame.data(), static_cast<std::size_t>(count), MSG_DONTWAIT,
               reinterpret_cast<const sockaddr*>(&to), sizeof to);
    }
  }
}

}  // namespace cierzo::libvirt
