#include "resources/providers/wireguard/gateway.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <map>
#include <mutex>
#include <optional>
#include <utility>

#include "resources/cloud/user_data.hpp"
#include "resources/common/base64.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/text.hpp"
#include "resources/filter/ruleset.hpp"
#include "resources/guest/ssh/guests.hpp"
#include "resources/os/bridges.hpp"
#include "resources/os/child.hpp"
#include "resources/os/error.hpp"
#include "resources/os/host_info.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/os/vlans.hpp"

namespace cierzo::wireguard {
namespace {

using namespace std::chrono_literals;

constexpr Duration command_limit = 10s;
constexpr int keepalive_seconds = 5;  // The instances' timers count on it (user_data.cpp).
constexpr const char *host_address = "169.254.77.1", *router_address = "169.254.77.2";
constexpr int host_table = 7701;         // The host's routing table for `host_address`.
constexpr int icmp_table = 7702;         // For the router's own "fragmentation needed" messages.
constexpr int first_peer_table = 40000;  // Also the rules' priority, after the main table's.

// The agent's own /proc/sys is read-only under systemd, so this mounts another. New interfaces
// inherit the defaults. The tunnel's packets have the addresses of the peers' veths as their
// source.
constexpr const char* namespace_script = R"sh(set -e
cd /proc/sys/net/ipv4
echo 1 >ip_forward
for each in all default; do
  echo 0 >conf/$each/rp_filter
  echo 0 >conf/$each/send_redirects
  echo 1 >conf/$each/accept_local
  echo 1 >conf/$each/arp_notify
done
for each in all default; do echo 1 2>/dev/null >../ipv6/conf/$each/disable_ipv6 || :; done
echo ready
exec cat)sh";

// Returns the program's output.
std::string run_or_refuse(const std::vector<std::string>& words, const std::string& input = {}) {
  const ProgramResult result = run_program(words, command_limit, input);
  if (!result.ok) refuse(brief(result.output));
  return result.output;
}

// The values end up in the input of `ip -batch` and `wg`.
void check_peer(const GatewayPeer& peer) {
  if (!parse_ipv4(peer.address) || !parse_ipv4(peer.endpoint) || !parse_mac(peer.mac) ||
      !decode_base64(peer.tunnel_key) || !decode_base64(peer.preshared_key) ||
      peer.instance.value.contains('/')) {
    refuse("the settings for " + peer.instance.value + " are invalid");
  }
}

const ChildOptions in_background{.use = ChildOptions::Use::background, .low_priority = false};

// Returns what the program has printed since the last call. Waits up to `limit` if that is nothing.
std::string read_output(Child& program, Duration limit) {
  std::string text(1024, '\0');
  text.resize(program.read(text, limit).value_or(0));
  return text;
}

// One run of the gateway: the namespace with all that is in it. Throws Refused.
class Router {
 public:
  Router() {
    if (!run_program({"wg", "--version"}, command_limit).ok) {
      refuse("the program wg is missing; install wireguard-tools");
    }
    const std::string greeting = read_output(holder_, command_limit);
    if (greeting != "ready\n") refuse("cannot create a network namespace: " + brief(greeting));
    add_tunnel();
    // A WireGuard interface keeps its socket in the namespace in which it was created.
    on_host(fmt::format(
        "link set {0} netns {1}\n"
        "link add {2} type veth peer name host netns {1}\n"
        "address add {3}/30 dev {2} scope link noprefixroute\n"
        "link set {2} up\n"
        "route replace default via {4} dev {2} onlink table {5}\n",
        tunnel_, holder_.pid(), interface(0), host_address, router_address, host_table));
    // The rule outlives a gateway, so it may exist already.
    (void)run_program({"ip", "rule", "add", "priority", std::to_string(host_table), "from",
                       host_address, "table", std::to_string(host_table)},
                      command_limit);
    inside(
        fmt::format("link set {0} mtu 1380 up\naddress add {1}/30 dev host scope link\n"
                    "link set host up\n"
                    "rule add priority 100 iif {0} lookup main\n"
                    "rule add priority 101 iif lo lookup main\n"
                    "rule add priority 102 to {2} prohibit\n"
                    "rule add priority 103 iif lo lookup {3}\n",
                    tunnel_, router_address, host_address, icmp_table));
  }

  [[nodiscard]] const Child& holder() const { return holder_; }
  [[nodiscard]] bool is_running() const {
    return holder_.is_running() && (!userspace_ || userspace_->is_running());
  }

  // Maps each bridge that has a peer to one of the peers' veths.
  [[nodiscard]] std::map<std::string, std::string> port_by_bridge(
      const std::vector<NetworkConfig>& networks) const {
    std::map<std::string, std::string> found;
    for (const auto& [number, peer] : ports_) {
      const NetworkConfig* network = network_of(networks, peer.address);
      if (network) found[network->bridge] = interface(number);
    }
    return found;
  }

  void connect(const SetGateway& settings, const std::vector<NetworkConfig>& networks) {
    if (settings.open && !decode_base64(settings.private_key.reveal()))
      refuse("the gateway's key is invalid");
    std::erase_if(ports_, [&](const auto& port) {
      if (std::ranges::count(settings.peers, port.second) > 0) return false;
      remove_port(port.first, port.second);
      return true;
    });
    // Without the present port, WireGuard would choose another, which the peers do not know.
    std::string configuration =
        "[Interface]\nListenPort = " +
        run_or_refuse({"nsenter", namespace_option(), "wg", "show", tunnel_, "listen-port"}) + "\n";
    if (settings.open) configuration += "PrivateKey = " + settings.private_key.reveal() + "\n";
    std::vector<int> added;
    for (const GatewayPeer& peer : settings.peers) {
      check_peer(peer);
      configuration += fmt::format(
          "[Peer]\nPublicKey = {}\nAllowedIPs = {}/32\nEndpoint = {}:{}\nPersistentKeepalive = "
          "{}\n",
          peer.tunnel_key, peer.address, peer.endpoint, tunnel_port, keepalive_seconds);
      if (!peer.preshared_key.empty())
        configuration += "PresharedKey = " + peer.preshared_key + "\n";
      if (std::ranges::any_of(ports_, [&](const auto& port) { return port.second == peer; }))
        continue;
      const NetworkConfig* network = network_of(networks, peer.address);
      if (!network) refuse(describe_missing_network(peer.address));
      int number = 1;
      while (ports_.contains(number)) ++number;
      add_port(number, peer, *network);
      added.push_back(number);
    }
    run_or_refuse({"nsenter", namespace_option(), "wg", "syncconf", tunnel_, "/dev/stdin"},
                  configuration);
    // Setting the MAC sends a gratuitous ARP, from which the switches learn where it is now.
    std::string announcements;
    for (const int number : added) {
      announcements += fmt::format("link set peer{} address {}\n", number, ports_.at(number).mac);
    }
    if (!announcements.empty()) inside(announcements);
  }

 private:
  // The names are unique, because the interfaces of the last run may not be deleted yet.
  [[nodiscard]] std::string interface(int number) const {
    return fmt::format("{}{}-{}", cloud_port_prefix, holder_.pid(), number);
  }
  [[nodiscard]] std::string namespace_option() const {
    return fmt::format("--net=/proc/{}/ns/net", holder_.pid());
  }
  static void on_host(const std::string& commands) {
    run_or_refuse({"ip", "-batch", "-"}, commands);
  }
  void inside(const std::string& commands) const {
    run_or_refuse({"nsenter", namespace_option(), "ip", "-batch", "-"}, commands);
  }

  void add_tunnel() {
    if (run_program({"ip", "link", "add", tunnel_, "type", "wireguard"}, command_limit).ok) return;
    try {
      userspace_.emplace(std::vector<std::string>{"wireguard-go", "--foreground", tunnel_},
                         in_background);
    } catch (const Refused& refused) {
      refuse("the kernel has no WireGuard; install wireguard-go (" + refused.outcome.text + ")");
    }
    std::string output;
    const auto give_up = std::chrono::steady_clock::now() + command_limit;
    while (!std::filesystem::exists("/var/run/wireguard/" + tunnel_ + ".sock")) {
      output += read_output(*userspace_, 5ms);
      if (userspace_->is_running() && std::chrono::steady_clock::now() < give_up) continue;
      refuse("wireguard-go did not start: " + brief(output));
    }
  }

  // The veth has the peer's address, so that its own ARP requests are those of the peer. Without
  // the local route, packets for that address are forwarded.
  void add_port(int number, const GatewayPeer& peer, const NetworkConfig& network) {
    if (!is_interface(network.bridge)) refuse("bridge " + network.bridge + " does not exist");
    const long mtu = read_interface_number(network.bridge, "mtu");
    if (mtu <= 0) refuse("cannot read the MTU of the bridge " + network.bridge);
    if (network.vlan != 0) {
      if (std::string why = vlan_filtering_problem(network.bridge); !why.empty()) refuse(why);
    }
    // A bridge takes the lowest MAC and the lowest MTU of its ports, and must keep both.
    on_host(fmt::format(
        "link add {0} address fe:ff{4} mtu {5} type veth peer name peer{1} address {2} mtu {5} "
        "netns {3}\n",
        interface(number), number, peer.mac, holder_.pid(), peer.mac.substr(5), mtu));
    if (network.vlan != 0) {
      attach_with_tag({interface(number), network.bridge, peer.mac, network.vlan});
    } else {
      on_host(fmt::format("link set {} master {} up\n", interface(number), network.bridge));
    }
    const int table = first_peer_table + number;
    std::string commands = fmt::format(
        "address add {0}/32 dev peer{1}\nlink set peer{1} up\n"
        "route del local {0} dev peer{1} table local\n"
        "ntable change name arp_cache dev peer{1} proxy_delay 0\n"
        "neighbor add proxy {0} dev peer{1}\nroute add {0}/32 dev {2}\n"
        "route add {3} dev peer{1} table {4}\nrule add priority {4} from {0} iif {2} table {4}\n"
        "route add {3} dev peer{1} table {5} metric {1}\n",
        peer.address, number, tunnel_, network.cidr, table, icmp_table);
    if (!network.gateway.empty()) {
      commands += fmt::format(
          "route add default via {0} dev peer{1} onlink table {2}\n"
          "route add default via {0} dev peer{1} onlink table {3} metric {1}\n",
          network.gateway, number, table, icmp_table);
    }
    inside(commands);
    ports_[number] = peer;
  }

  void remove_port(int number, const GatewayPeer& peer) const {
    inside(fmt::format("route del {}/32 dev {}\nlink del peer{}\nrule del priority {}\n",
                       peer.address, tunnel_, number, first_peer_table + number));
  }

  // The process's input stays open and empty until this object or this process ends.
  Child holder_{{"unshare", "--net", "--mount-proc", "sh", "-c", namespace_script}, in_background};
  const std::string tunnel_ = fmt::format("cierzo{}", holder_.pid());
  std::optional<Child> userspace_;    // The process ends when its interface is deleted.
  std::map<int, GatewayPeer> ports_;  // By the number in the names of the veths.
};

class Gateway final : public GatewayDriver, private GuestChannel {
 public:
  Gateway(HostNetworks networks, std::string directory)
      : networks_(std::move(networks)), directory_(std::move(directory)) {}

  Outcome open(GatewayProcess& process) override {
    return guarded([&] {
      if (!is_open()) {
        replace({});
        std::filesystem::remove_all(directory_);  // The logins of an earlier run.
        replace({std::make_shared<Router>(),
                 std::make_shared<SshGuests>(directory_, SshAccess{host_address, launch_id_file})});
      }
      const int pid = current().router->holder().pid();
      process = {pid, process_start_ticks(pid)};
    });
  }

  Outcome connect(const SetGateway& settings) override {
    return guarded([&] {
      State state = current();
      if (!is_open()) refuse("the gateway's process has ended");
      watch_ports({});  // Some may be deleted now.
      state.router->connect(settings, networks_.list());
      watch_ports(state.router->port_by_bridge(networks_.list()));
      const auto before = std::exchange(state.launch_ids, {});
      for (const GatewayPeer& peer : settings.peers) {
        state.launch_ids[peer.instance] = peer.launch_id;
        const auto known = before.find(peer.instance);
        if (known != before.end() && known->second == peer.launch_id) continue;
        Instance login;
        login.name = peer.instance;
        login.address = peer.address;
        login.access = GuestAccess::ssh;
        login.ssh = peer.ssh;
        state.ssh->prepare(login, peer.launch_id);
      }
      for (const auto& [name, launch_id] : before) {
        if (!state.launch_ids.contains(name)) state.ssh->forget(name);
      }
      const std::lock_guard lock(mutex_);
      state_.launch_ids = std::move(state.launch_ids);
    });
  }

  void close() override {
    const std::lock_guard lock(mutex_);
    if (state_.router) state_.router->holder().kill();
    state_.closed = true;
  }
  bool is_open() override {
    const std::lock_guard lock(mutex_);
    // Recreating a bridge silently detaches its ports. The leader then opens a new gateway.
    const auto is_attached = [](const auto& port) {
      return has_interface_entry(port.second, "master");
    };
    return state_.router && !state_.closed && state_.router->is_running() &&
           std::ranges::all_of(state_.watched_ports, is_attached);
  }
  GuestChannel& guests() override { return *this; }

 private:
  struct State {
    std::shared_ptr<Router> router{};
    std::shared_ptr<SshGuests> ssh{};
    std::map<InstanceName, std::string> launch_ids{};
    std::map<std::string, std::string> watched_ports{};  // By bridge.
    bool closed = false;
  };

  void watch_ports(std::map<std::string, std::string> ports) {
    const std::lock_guard lock(mutex_);
    state_.watched_ports = std::move(ports);
  }

  [[nodiscard]] State current() {
    const std::lock_guard lock(mutex_);
    return state_;
  }
  // The old state is destroyed without the lock, because that waits for its processes.
  void replace(State state) {
    const std::lock_guard lock(mutex_);
    std::swap(state_, state);
  }

  // Calls `work` with the SSH logins and the launch ID of a peer.
  template <class Work>
  Outcome with_guest(const InstanceName& name, Work work) {
    std::unique_lock lock(mutex_);
    const auto found = state_.launch_ids.find(name);
    if (state_.closed || found == state_.launch_ids.end()) {
      return {FailureKind::not_found, name.value + " is not connected to this gateway"};
    }
    const std::string launch_id = found->second;
    const std::shared_ptr<SshGuests> ssh = state_.ssh;
    lock.unlock();
    return guarded([&] { work(*ssh, launch_id); });
  }

  Outcome ping(const InstanceName& name) override {
    return with_guest(name, [&](SshGuests& ssh, const std::string& id) { ssh.ping(name, id); });
  }
  Outcome start_command(const InstanceName& name, const GuestCommand& command,
                        GuestHandle& handle) override {
    return with_guest(name, [&](SshGuests& ssh, const std::string& id) {
      handle = ssh.start(name, id, command);
    });
  }
  GuestProgress command_progress(const InstanceName& name, const GuestHandle& handle) override {
    GuestProgress progress;
    const Outcome outcome = with_guest(
        name, [&](SshGuests& ssh, const std::string&) { progress = ssh.progress(name, handle); });
    if (!outcome.ok()) progress.outcome = outcome;
    return progress;
  }
  // A cloud instance is never paused.
  Outcome set_clock(const InstanceName&) override { return {}; }

  const HostNetworks networks_;
  const std::string directory_;
  std::mutex mutex_;
  State state_;
};

}  // namespace

std::unique_ptr<GatewayDriver> make_gateway(HostNetworks networks, std::string directory) {
  return std::make_unique<Gateway>(std::move(networks), std::move(directory));
}

}  // namespace cierzo::wireguard
