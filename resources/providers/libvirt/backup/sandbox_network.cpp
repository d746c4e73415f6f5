#include "resources/providers/libvirt/backup/sandbox_network.hpp"

#include <fcntl.h>
#include <fmt/core.h>
#include <poll.h>
#include <sched.h>
#include <sys/socket.h>
#include <unistd.h>

#include "resources/common/ip_address.hpp"
#include "resources/os/files.hpp"
#include "resources/os/socket_address.hpp"
#include "resources/os/subprocess.hpp"

namespace cierzo::libvirt {
namespace {

constexpr char sandbox_bridge[] = "sandbox", sandbox_bridge_mac[] = "02:63:69:65:72:7a";
constexpr Duration sandbox_ip_limit = std::chrono::seconds(30);
constexpr int dhcp_stop_poll_ms = 100;
constexpr std::uint16_t dhcp_server_port = 67, dhcp_client_port = 68;

// A thread's namespace ends with the thread, so the agent's other threads never leave the host's.
void run_on_new_thread(const std::function<void()>& work) {
  Outcome outcome;
  std::thread([&] { outcome = guarded(work); }).join();
  require_ok(outcome);
}

UniqueFd open_own_namespace() {
  UniqueFd own(::open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC));
  if (!own) refuse_errno("the network of the test VMs");
  return own;
}

void run_in_namespace(const UniqueFd& network, const std::function<void()>& work) {
  run_on_new_thread([&] {
    if (::setns(network.get(), CLONE_NEWNET) != 0) refuse_errno("the network of the test VMs");
    work();
  });
}

void run_ip(const std::string& commands) {
  run_checked({"ip", "-batch", "-"}, sandbox_ip_limit, "cannot set up the network of the test VMs",
              commands);
}

}  // namespace

SandboxNetwork::SandboxNetwork() {
  run_on_new_thread([this] { open_namespace(); });
  thread_ = std::thread([this] { serve_dhcp(); });
}

SandboxNetwork::~SandboxNetwork() {
  stopped_ = true;
  thread_.join();
}

void SandboxNetwork::open_namespace() {
  if (::unshare(CLONE_NEWNET) != 0) refuse_errno("a network namespace for the test VMs");
  // Without an address of its own, the bridge would change it with each new port.
  run_ip(fmt::format("link set lo up\nlink add {} address {} up type bridge mcast_snooping 0\n",
                     sandbox_bridge, sandbox_bridge_mac));
  namespace_ = open_own_namespace();
  dhcp_ = UniqueFd(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  const auto server = socket_address("0.0.0.0", dhcp_server_port).value();
  const int on = 1;
  // Some DHCP clients drop a reply whose checksum the kernel has left to the network card.
  if (!dhcp_ || ::bind(dhcp_.get(), server.get(), server.size) != 0 ||
      ::setsockopt(dhcp_.get(), SOL_SOCKET, SO_NO_CHECK, &on, sizeof on) != 0 ||
      ::setsockopt(dhcp_.get(), SOL_SOCKET, SO_BROADCAST, &on, sizeof on) != 0 ||
      ::setsockopt(dhcp_.get(), SOL_SOCKET, SO_BINDTODEVICE, sandbox_bridge,
                   sizeof sandbox_bridge) != 0) {
    refuse_errno("the DHCP server of the test VMs");
  }
}

void SandboxNetwork::adopt_taps(const std::vector<std::string>& taps) {
  if (taps.empty()) return;
  const UniqueFd host = open_own_namespace();
  enter([&] {
    std::string moves;  // The namespace has no name, so `ip` finds it by this thread.
    for (const std::string& tap : taps)
      moves += fmt::format("link set {} netns {} up\n", tap, ::gettid());
    run_in_namespace(host, [&] { run_ip(moves); });
    run_ip(fmt::format("link set {} master {}\n", taps.front(), sandbox_bridge));
  });
}

void SandboxNetwork::enter(const std::function<void()>& work) const {
  run_in_namespace(namespace_, work);
}

void SandboxNetwork::add_route(const std::string& address, const std::string& source) {
  // The address may come from a backup, and becomes a part of the commands.
  if (!parse_address(address) || !parse_address(source)) refuse("a test VM has an invalid address");
  enter([&] {
    run_ip(fmt::format("address replace {1} dev {2}{3}\nroute replace {0} dev {2} src {1}\n",
                       address, source, sandbox_bridge, is_ipv6(source) ? " nodad" : ""));
  });
}

void SandboxNetwork::offer(DhcpOffer lease) {
  const std::lock_guard lock(mutex_);
  offers_.push_back(std::move(lease));
}

void SandboxNetwork::serve_dhcp() {
  const auto clients = socket_address("255.255.255.255", dhcp_client_port).value();
  std::vector<char> buffer(65536);
  while (!stopped_) {
    pollfd readable{dhcp_.get(), POLLIN, 0};
    if (::poll(&readable, 1, dhcp_stop_poll_ms) <= 0) continue;
    const ssize_t count = ::read(dhcp_.get(), buffer.data(), buffer.size());
    if (count <= 0) continue;
    const std::lock_guard lock(mutex_);
    const std::string reply =
        make_dhcp_reply({buffer.data(), static_cast<std::size_t>(count)}, offers_);
    if (!reply.empty())
      ::sendto(dhcp_.get(), reply.data(), reply.size(), 0, clients.get(), clients.size);
  }
}

}  // namespace cierzo::libvirt
