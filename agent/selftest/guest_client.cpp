#include "agent/selftest/guest_client.hpp"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sched.h>

#include <array>
#include <future>

#include "agent/images/client.hpp"
#include "agent/selftest/protocol.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"
#include "resources/os/subprocess.hpp"

namespace cierzo::selftest {
namespace {

constexpr Duration forwarding_limit = std::chrono::seconds(70);  // STP takes up to a minute.
constexpr int relay_poll_ms = 100;
constexpr std::size_t answer_bytes_max = 1 << 20;
constexpr Duration answer_limit = std::chrono::seconds(10);

// TCP's usual backoff would add seconds to the measured pauses, so a connection gives up early.
void set_short_timeouts(const UniqueFd& socket) {
  const auto set = [&](int level, int option, auto value) {
    ::setsockopt(socket.get(), level, option, &value, sizeof value);
  };
  set(SOL_SOCKET, SO_SNDTIMEO, timeval{0, 300'000});  // This timeout also limits connect().
  set(SOL_SOCKET, SO_RCVTIMEO, timeval{answer_limit / std::chrono::seconds(1), 0});
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
  set(IPPROTO_TCP, TCP_KEEPIDLE, 1);
  set(IPPROTO_TCP, TCP_KEEPINTVL, 1);
  set(IPPROTO_TCP, TCP_THIN_LINEAR_TIMEOUTS, 1);
  set(IPPROTO_TCP, TCP_USER_TIMEOUT, 1000);
}

}  // namespace

std::string random_link_local_address() {
  const auto number = static_cast<std::uint32_t>(std::stoul(random_hex(6), nullptr, 16));
  return print_ipv4(0xa9fe'0100 + number % 0xfe00);
}

// A veth pair would need no relay, but would count as an uplink of the bridge.
GuestClient::GuestClient(const NetworkConfig& network, const TaskControl& control)
    : port_(bridge::open_bridge_port(network.bridge, network.vlan)) {
  std::async(std::launch::async, [this] { create_namespace(); }).get();
  relay_ = std::jthread([this](const std::stop_token& stop) { relay_frames(stop); });
  for (const images::Polling polling(control, forwarding_limit);
       !bridge::is_forwarding(port_.name);) {
    if (!polling.again())
      refuse("the bridge " + network.bridge + " does not forward for a new port");
  }
}

// Moves the calling thread into the namespace.
void GuestClient::create_namespace() {
  if (::unshare(CLONE_NEWNET) != 0) refuse_errno("creating a network namespace");
  namespace_ = UniqueFd(::open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC));
  if (!namespace_) refuse_errno("opening a network namespace");
  interface_ = bridge::open_tap();
  const std::string device = " dev " + interface_.name + "\n";
  run_checked({"ip", "-batch", "-"}, std::chrono::seconds(10), "cannot set up the client",
              "link set up" + device + "address add " + random_link_local_address() + "/16" +
                  device + "route add default" + device);
}

void GuestClient::relay_frames(const std::stop_token& stop) const {
  std::array<pollfd, 2> taps{{{port_.fd.get(), POLLIN, 0}, {interface_.fd.get(), POLLIN, 0}}};
  std::array<char, 2048> frame{};
  while (!stop.stop_requested()) {
    if (::poll(taps.data(), taps.size(), relay_poll_ms) <= 0) continue;
    for (const std::size_t from : {0U, 1U}) {
      if ((taps[from].revents & POLLERR) != 0) return;  // Somebody has deleted the device.
      const ssize_t size = ::read(taps[from].fd, frame.data(), frame.size());
      if (size <= 0 || size >= std::ssize(frame)) continue;  // A jumbo frame is not the guest's.
      std::ignore = ::write(taps[1 - from].fd, frame.data(), static_cast<std::size_t>(size));
    }
  }
}

UniqueFd GuestClient::connect(const std::string& address) const {
  const auto open_in_namespace = [this] {
    if (::setns(namespace_.get(), CLONE_NEWNET) != 0) return UniqueFd();
    return UniqueFd(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  };
  UniqueFd socket = std::async(std::launch::async, open_in_namespace).get();
  set_short_timeouts(socket);
  const sockaddr_in to{AF_INET, htons(recorder_port), {htonl(parse_ipv4(address).value_or(0))}, {}};
  if (::connect(socket.get(), reinterpret_cast<const sockaddr*>(&to), sizeof to) != 0) return {};
  return socket;
}

std::optional<std::string> ask_recorder(const UniqueFd& connection, const std::string& request) {
  const std::string line = request + "\n";
  if (::send(connection.get(), line.data(), line.size(), MSG_NOSIGNAL) != std::ssize(line))
    return std::nullopt;
  const auto until = std::chrono::steady_clock::now() + answer_limit;
  std::string answer;
  std::array<char, 4096> piece{};
  while (!answer.ends_with('\n')) {
    const ssize_t size = ::recv(connection.get(), piece.data(), piece.size(), 0);
    if (size <= 0 || answer.size() > answer_bytes_max || std::chrono::steady_clock::now() > until)
      return std::nullopt;
    answer.append(piece.data(), static_cast<std::size_t>(size));
  }
  answer.pop_back();
  return answer;
}

}  // namespace cierzo::selftest
