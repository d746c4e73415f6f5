#include "resources/providers/bridge/firewall_probe.hpp"

#include <fmt/core.h>
#include <linux/if_ether.h>
#include <linux/if_tun.h>
#include <netinet/in.h>
#include <netinet/ip.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <set>
#include <sstream>

#include "manifests/join.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/lookup.hpp"
#include "resources/filter/ruleset.hpp"
#include "resources/os/bridges.hpp"
#include "resources/os/files.hpp"
#include "resources/os/host_info.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/providers/bridge/frame_bytes.hpp"

namespace cierzo::bridge {
namespace {

constexpr const char* firewall_port_prefix = "czf";
constexpr int largest_tap_mtu = 65521;
// The bridge usually forwards a frame before write() returns.
constexpr std::chrono::milliseconds forwarding_time(100);
constexpr std::chrono::seconds chain_listing_limit(2);
// One open port suffices, because a firewall may admit only some services on purpose. A ping would
// prove nothing, because ufw forwards pings and drops all else.
constexpr std::array<std::uint16_t, 3> probed_tcp_ports{443, 80, 22};
constexpr std::uint16_t client_tcp_port = 49152;
constexpr std::size_t tcp_header_bytes = 20, tcp_sequence_offset = 4;

// A network without a CIDR is probed with addresses for documentation. (RFC 5737)
IpPrefix probed_prefix(const NetworkConfig& network) {
  return parse_cidr(network.cidr.empty() ? "192.0.2.0/24" : network.cidr).value();
}

// Returns an address that a VM could have, in case a firewall admits only those.
IpPrefix typical_vm_address(const NetworkConfig& network) {
  IpPrefix address = probed_prefix(network);
  const auto first = parse_address(network.range.substr(0, network.range.find('-')));
  if (first && address.contains(*first)) return *first;
  if (const int bit = address.length; bit < address.bits())
    address.bytes[static_cast<std::size_t>(bit / 8)] |= static_cast<unsigned char>(0x80 >> bit % 8);
  return address;
}

// Returns the EtherType and the packet of a TCP SYN. Its source is the address of the network
// itself, so that no real system gets a rejection, or is banned for what a firewall has logged.
std::string tcp_syn(const NetworkConfig& network, std::uint16_t port, std::uint32_t sequence) {
  const IpPrefix source = probed_prefix(network);
  const std::string addresses = bytes_of(source) + bytes_of(typical_vm_address(network));
  std::string tcp = bytes_of(client_tcp_port, 2) + bytes_of(port, 2) + bytes_of(sequence, 4) +
                    bytes_of(0, 4) + bytes_of(0x5002'ffff, 4) + bytes_of(0, 4);
  tcp.replace(16, 2,
              checksum_of(addresses + bytes_of(IPPROTO_TCP, 2) + bytes_of(tcp.size(), 2) + tcp));
  if (source.is_v6) {
    return bytes_of(ETH_P_IPV6, 2) + bytes_of(0x6000'0000, 4) + bytes_of(tcp.size(), 2) +
           bytes_of(IPPROTO_TCP, 1) + bytes_of(IPDEFTTL, 1) + addresses + tcp;
  }
  std::string ip = bytes_of(0x4500, 2) + bytes_of(20 + tcp.size(), 2) + bytes_of(0x4000, 4) +
                   bytes_of(IPDEFTTL, 1) + bytes_of(IPPROTO_TCP, 1) + bytes_of(0, 2) + addresses;
  ip.replace(10, 2, checksum_of(ip));
  return bytes_of(ETH_P_IP, 2) + ip + tcp;
}

// Empties the tap, and removes the sequence numbers of the SYNs in it from `missing`.
void receive_syns(const Tap& tap, std::set<std::uint64_t>& missing) {
  std::array<char, 128> frame{};
  for (ssize_t size; (size = ::read(tap.fd.get(), frame.data(), frame.size())) > 0;) {
    const std::string_view bytes(frame.data(), std::min(frame.size(), std::size_t(size)));
    if (bytes.size() < tcp_header_bytes) continue;
    missing.erase(number_at(bytes, bytes.size() - tcp_header_bytes + tcp_sequence_offset, 4));
  }
}

// Without an uplink, the clients are on the host or are routed by it. Without a default VLAN, the
// bridge itself drops the frames of a port that has no tag.
bool has_bridged_clients(const NetworkConfig& network) {
  const std::string& bridge = network.bridge;
  if (!is_linux_bridge(bridge) || find_uplinks(bridge).empty()) return false;
  const bool filters_vlans = read_interface_number(bridge, "bridge/vlan_filtering") == 1;
  if (network.vlan != 0) return filters_vlans;
  return !filters_vlans || read_interface_number(bridge, "bridge/default_pvid") != 0;
}

// A chain of nftables that is attached to a hook, and is not Cierzo's.
struct ForeignChain {
  std::string family{}, table{}, name{}, hook{};
};

std::vector<ForeignChain> list_foreign_chains() {
  std::istringstream words(
      run_program({"nft", "list", "chains"}, chain_listing_limit, {}, {.output_max = 1 << 20})
          .output);
  std::vector<ForeignChain> chains;
  ForeignChain chain;
  for (std::string word; words >> word;) {
    if (word == "table") words >> chain.family >> chain.table;
    if (word == "chain") words >> chain.name;
    if (word == "hook" && words >> chain.hook && chain.table != filter_table)
      chains.push_back(chain);
  }
  return chains;
}

// Returns the fault with the commands that exempt bridged packets from each firewall that sees
// them. The rule sets only choose this advice.
std::string describe_firewall(const NetworkConfig& network,
                              const std::vector<ForeignChain>& chains) {
  const std::string family = probed_prefix(network).is_v6 ? "ip6" : "ip";
  const bool has_ip_firewall =
      !file_text("/proc/thread-self/net/" + family + "_tables_names").empty() ||
      std::ranges::any_of(chains, [&](const ForeignChain& chain) {
        return (chain.family == family || chain.family == "inet") && chain.hook != "input" &&
               chain.hook != "output";
      });
  std::vector<std::string> commands;
  const std::string setting = "bridge-nf-call-" + family + "tables";
  if (has_ip_firewall && file_text("/proc/sys/net/bridge/" + setting).starts_with('1'))
    commands.push_back("sysctl -w net.bridge." + setting + "=0");
  const std::string option = "nf_call_" + family + "tables";
  if (has_ip_firewall && read_interface_number(network.bridge, ("bridge/" + option).c_str()) == 1)
    commands.push_back("ip link set " + network.bridge + " type bridge " + option + " 0");
  for (const ForeignChain& chain : chains) {
    if (chain.family != "bridge" || chain.hook != "forward") continue;
    commands.push_back(fmt::format(R"(nft '{0} iifname "cz*" accept; {0} oifname "cz*" accept')",
                                   "insert rule bridge " + chain.table + " " + chain.name));
  }
  return "a firewall drops the packets that the bridge " + network.bridge + " forwards to VMs (" +
         (commands.empty()
              ? "remove the rule, which one of these lists: nft list ruleset; ebtables-legacy-save"
              : "run on that host: " + manifests::join(commands, " && ")) +
         ")";
}

}  // namespace

bool is_conntrack_table_nearly_full() {
  const auto read = [](const std::string& name) {
    std::uint64_t number = 0;
    std::istringstream(file_text("/proc/sys/net/netfilter/nf_conntrack_" + name)) >> number;
    return number;
  };
  return read("count") > read("max") * 9 / 10;
}

FirewallProbe::Port FirewallProbe::open_port(const NetworkConfig& network) {
  // A bridge takes the lowest MTU of its ports, and must still follow a change of its uplink's.
  Port port{open_bridge_port(network.bridge, network.vlan, firewall_port_prefix),
            parse_mac(derive_mac(random_hex(32))).value()};
  set_mtu(port.tap, largest_tap_mtu);
  // The tap takes only frames for its address, so that a guest's flood cannot fill its queue.
  struct {
    std::uint16_t flags = 0, count = 1;
    char mac[ETH_ALEN]{};
  } filter;  // struct tun_filter
  bytes_of(port.mac, ETH_ALEN).copy(filter.mac, ETH_ALEN);
  if (::ioctl(port.tap.fd.get(), TUNSETTXFILTER, &filter) < 0) refuse_errno(port.tap.name);
  return port;
}

void FirewallProbe::update_paths(const std::vector<NetworkConfig>& networks) {
  std::map<PathKey, Path> before = std::exchange(paths_, {});
  for (const NetworkConfig& network : networks) {
    const PathKey key{network.bridge, network.vlan != 0};
    if (!network.probe || paths_.contains(key) || !has_bridged_clients(network)) continue;
    // Recreating a bridge detaches its ports.
    Path* known = find_value(before, key);
    if (known && has_interface_entry(known->client.tap.name, "master") &&
        has_interface_entry(known->vm.tap.name, "master")) {
      paths_.emplace(key, std::move(*known));
      continue;
    }
    (void)guarded([&] {
      paths_.emplace(key, Path{open_port(network), open_port(network), network.vlan});
    });
  }
}

bool FirewallProbe::send_connection_requests(const Path& path, const NetworkConfig& network,
                                             std::uint32_t sequence) {
  const auto send = [&](const Port& from, const std::string& rest) {
    const std::string frame = bytes_of(path.vm.mac, ETH_ALEN) + bytes_of(from.mac, ETH_ALEN) + rest;
    return ::write(from.tap.fd.get(), frame.data(), frame.size()) > 0;
  };
  // The bridge learns the VM's port from a frame to itself, so that no probe leaves the host.
  if (!send(path.vm, bytes_of(ETH_P_ARP, 2) + std::string(ETH_ZLEN - ETH_HLEN, '\0'))) return false;
  // The packets of clients arrive with their tag, and br_netfilter usually ignores those.
  const std::string tag =
      path.vlan == 0 ? "" : bytes_of(ETH_P_8021Q, 2) + bytes_of(std::uint64_t(path.vlan), 2);
  return std::ranges::all_of(probed_tcp_ports, [&](std::uint16_t port) {
    return send(path.client, tag + tcp_syn(network, port, sequence));
  });
}

std::map<std::string, std::string> FirewallProbe::probe(
    const std::vector<NetworkConfig>& networks) {
  update_paths(networks);
  std::set<std::uint64_t> probed, missing;  // Indexes of `networks`, which the SYNs carry.
  const auto receive = [&] {
    for (const auto& [key, path] : paths_) receive_syns(path.vm.tap, missing);
  };
  receive();  // The late frames of an earlier call prove nothing now.
  std::vector<pollfd> readable;
  for (std::uint32_t index = 0; index < networks.size(); ++index) {
    const NetworkConfig& network = networks[index];
    const Path* path = find_value(paths_, {network.bridge, network.vlan != 0});
    if (!network.probe || !path || !is_forwarding(path->client.tap.name) ||
        !is_forwarding(path->vm.tap.name) || !send_connection_requests(*path, network, index))
      continue;
    probed.insert(index);
    missing.insert(index);
    receive_syns(path->vm.tap, missing);
    if (missing.contains(index)) readable.push_back({path->vm.tap.fd.get(), POLLIN, 0});
  }
  const auto until = std::chrono::steady_clock::now() + forwarding_time;
  for (auto left = forwarding_time; !missing.empty() && left.count() > 0;
       left = std::chrono::ceil<decltype(left)>(until - std::chrono::steady_clock::now())) {
    ::poll(readable.data(), readable.size(), static_cast<int>(left.count()));
    receive();
  }
  const auto chains = missing.empty() ? std::vector<ForeignChain>{} : list_foreign_chains();
  std::map<std::string, std::string> results;
  for (const std::uint64_t index : probed) {
    results[networks[index].key()] =
        missing.contains(index) ? describe_firewall(networks[index], chains) : "";
  }
  return results;
}

}  // namespace cierzo::bridge
