#include "resources/providers/libvirt/backup/sandbox_host.hpp"

#include <fcntl.h>
#include <fmt/core.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <string_view>

#include "resources/common/ip_address.hpp"
#include "resources/os/files.hpp"
#include "resources/os/socket_address.hpp"
#include "resources/os/subprocess.hpp"

namespace cierzo::libvirt {
namespace {

constexpr std::string_view sandbox_tap = "sandbox";
constexpr Duration sandbox_ip_limit = std::chrono::seconds(30);
constexpr int relay_stop_poll_ms = 100;
constexpr std::uint16_t dhcp_server_port = 67, dhcp_client_port = 68;

// A thread's namespace ends with the thread, so the agent's other threads never leave the host's.
void run_on_new_thread(const std::function<void()>& work) {
  Outcome outcome;
  std::thread([&] { outcome = guarded(work); }).join();
  require_ok(outcome);
}

UniqueFd bind_udp(const char* address, std::uint16_t port) {
  UniqueFd bound(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  const auto own = socket_address(address, port).value();
  if (!bound || ::bind(bound.get(), own.get(), own.size) != 0)
    refuse_errno("a UDP port for the network of the test VMs");
  return bound;
}

void run_ip(const std::string& commands) {
  run_checked({"ip", "-batch", "-"}, sandbox_ip_limit, "cannot set up the network of the test VMs",
              commands);
}

}  // namespace

SandboxHost::SandboxHost(std::uint16_t own_port, std::uint16_t switch_port)
    : switch_(bind_udp("127.0.0.1", own_port)) {
  const auto to = socket_address("127.0.0.1", switch_port).value();
  if (::connect(switch_.get(), to.get(), to.size) != 0) refuse_errno("the switch of the test VMs");
  run_on_new_thread([this] { open_namespace(); });
  thread_ = std::thread([this] { relay(); });
}

SandboxHost::~SandboxHost() {
  stopped_ = true;
  thread_.join();
}

void SandboxHost::open_namespace() {
  if (::unshare(CLONE_NEWNET) != 0) refuse_errno("a network namespace for the test VMs");
  dhcp_ = bind_udp("0.0.0.0", dhcp_server_port);
  namespace_ = UniqueFd(::open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC));
  tap_ = UniqueFd(::open("/dev/net/tun", O_RDWR | O_CLOEXEC | O_NONBLOCK));
  ifreq request{};
  sandbox_tap.copy(request.ifr_name, sandbox_tap.size());
  request.ifr_flags = IFF_TAP | IFF_NO_PI;
  const int on = 1;
  if (!namespace_ || !tap_ || ::ioctl(tap_.get(), TUNSETIFF, &request) != 0 ||
      ::setsockopt(dhcp_.get(), SOL_SOCKET, SO_BROADCAST, &on, sizeof on) != 0 ||
      ::setsockopt(dhcp_.get(), SOL_SOCKET, SO_BINDTODEVICE, request.ifr_name, IFNAMSIZ) != 0) {
    refuse_errno("a tap device for the test VMs");
  }
  run_ip(fmt::format("link set lo up\nlink set {} up\n", sandbox_tap));
}

void SandboxHost::enter(const std::function<void()>& work) const {
  run_on_new_thread([&] {
    if (::setns(namespace_.get(), CLONE_NEWNET) != 0) refuse_errno("the network of the test VMs");
    work();
  });
}

void SandboxHost::add_route(const std::string& address, const std::string& source) {
  // The address may come from a backup, and becomes a part of the commands.
  if (!parse_address(address) || !parse_address(source)) refuse("a test VM has an invalid address");
  enter([&] {
    run_ip(fmt::format("address replace {1} dev {2}{3}\nroute replace {0} dev {2} src {1}\n",
                       address, source, sandbox_tap, is_ipv6(source) ? " nodad" : ""));
  });
}

void SandboxHost::offer(DhcpOffer lease) {
  const std::lock_guard lock(mutex_);
  offers_.push_back(std::move(lease));
}

// Like a real network, it drops what it cannot deliver.
void SandboxHost::relay() {
  const auto clients = socket_address("255.255.255.255", dhcp_client_port).value();
  std::vector<char> buffer(65536);
  const auto receive = [&](const UniqueFd& from) {
    const ssize_t count = ::read(from.get(), buffer.data(), buffer.size());
    return std::string_view(buffer.data(), static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
  };
  const auto pass_on = [&](const UniqueFd& from, const UniqueFd& to) {
    const std::string_view frame = receive(from);
    return !frame.empty() && ::write(to.get(), frame.data(), frame.size()) > 0;
  };
  while (!stopped_) {
    std::array<pollfd, 3> all{
        {{switch_.get(), POLLIN, 0}, {tap_.get(), POLLIN, 0}, {dhcp_.get(), POLLIN, 0}}};
    if (::poll(all.data(), all.size(), relay_stop_poll_ms) <= 0) continue;
    if (all[0].revents != 0) pass_on(switch_, tap_);
    if (all[1].revents != 0) pass_on(tap_, switch_);
    if (all[2].revents == 0) continue;
    const std::lock_guard lock(mutex_);
    const std::string reply = make_dhcp_reply(receive(dhcp_), offers_);
    if (!reply.empty())
      ::sendto(dhcp_.get(), reply.data(), reply.size(), 0, clients.get(), clients.size);
  }
}

}  // namespace cierzo::libvirt
