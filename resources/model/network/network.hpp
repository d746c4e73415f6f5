// The networks that guests are attached to, as the cluster's configuration lists them. Pure.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "resources/common/ids.hpp"
#include "resources/model/network/interface.hpp"

namespace cierzo {

inline constexpr long default_mtu = 1500;  // Every guest assumes it.

// The settings that a guest needs for one interface.
struct GuestAddress {
  std::string address{};
  int prefix = 24;
  std::string gateway{};  // May be empty.
};
struct GuestInterface {
  std::string mac{};
  Addressing addressing = Addressing::fixed;
  std::vector<GuestAddress> addresses{};
  std::vector<std::string> dns{};  // Empty keeps the guest's own setting.
  long mtu = default_mtu;          // The MTU of the host's bridge, in bytes.
};

// Returns the metric of the default routes of a guest's interface, so that an earlier interface
// wins. The step exceeds the metrics that guests choose themselves.
[[nodiscard]] constexpr std::size_t route_metric(std::size_t index) { return index * 2000; }

struct NetworkConfig {
  std::string name;
  std::string cidr;     // "10.77.0.0/16" or "fd00::/64"; empty if it has no static addresses.
  std::string bridge;   // The host's bridge for the guests' interfaces.
  std::string gateway;  // May be empty.
  std::vector<std::string> dns;  // Empty keeps the guests' own setting.
  bool probe = true;             // The host checks the VMs and the gateway with ARP probes.
  int vlan = 0;                  // The tag of its interfaces on the bridge; 0 means none.
  std::vector<std::string> dhcp_servers{};  // The IPv4 addresses that may answer its guests.
  std::string range{};      // The IPv4 addresses for new VMs, as "FIRST-LAST". May be empty.
  bool of_cluster = false;  // The network is set for the whole cluster, and not by each host.
  bool operator==(const NetworkConfig&) const = default;

  // Returns the key under which hosts report this network (NetworkState::cidr).
  [[nodiscard]] const std::string& key() const { return cidr.empty() ? name : cidr; }
};

// Returns the addresses of the network's `range` in order. Hosts and servers may have some of them.
[[nodiscard]] std::vector<std::string> range_addresses(const NetworkConfig& network);

// What identifies a host on the network, and so what no guest may use.
struct HostAddresses {
  // The addresses of the host's agent, without ports. They may be names.
  std::vector<std::string> configured{};
  std::vector<std::string> reported{};  // The IP and MAC addresses of its interfaces, if known.
  bool operator==(const HostAddresses&) const = default;
};
// The addresses that the manifest gives to an instance, and that no other VM may use.
struct InstanceAddresses {
  std::vector<Interface> interfaces{};  // interfaces_of()
  std::vector<std::string> allowed{};   // VmSettings::allowed_addresses
  bool operator==(const InstanceAddresses&) const = default;
};
using DeclaredAddresses = std::map<InstanceName, InstanceAddresses>;

struct ProtectedHosts {
  std::map<HostId, HostAddresses> hosts{};
  std::set<std::uint16_t> ports{};  // The TCP ports of their agents.
  DeclaredAddresses instances{};
  bool operator==(const ProtectedHosts&) const = default;
};

// The state of a host's packet filter.
struct FilterReport {
  std::string error{};  // Why the rules are not in force; empty if they are.
  // The instances that have lost packets to the filter lately, sorted.
  std::vector<InstanceName> dropping{};
  // The instances with an interface that the filter cannot see, sorted.
  std::vector<InstanceName> unfiltered{};
  std::vector<std::string> addresses{};  // HostAddresses::reported
  bool operator==(const FilterReport&) const = default;
};

struct BridgePort {  // The host's end of a VM's interface, and its bridge.
  std::string interface, bridge;
  std::string mac{};  // The MAC address of the guest's end.
  int vlan = 0;       // With a tag, Cierzo attaches it instead of libvirt. (resources/os/vlans.hpp)
  bool operator==(const BridgePort&) const = default;
};

// `unconfirmed`: it has yet to be probed, or has been silent only briefly. `not_probed`: there is
// no gateway, it is this host, or the bridge cannot be probed.
enum class GatewayState { not_probed, answers, unconfirmed, silent };

// The connection of one host to a guest network. (monitor/health/network_health.hpp)
struct NetworkState {
  std::string cidr;  // NetworkConfig::key()
  // Why clients cannot reach the host's VMs, such as "the uplink eth1 of the bridge br1 is down".
  std::string fault{};
  GatewayState gateway = GatewayState::not_probed;
  // A probe has failed recently, so failing health checks may be the network's fault.
  bool suspect = false;
  std::string name{};
  // Says that a firewall of the host drops bridged packets, and what to do. The leader makes it
  // the `fault` only if another host `forwards` them, because no VM could go anywhere otherwise.
  std::string firewall{};
  bool forwards = false;  // The recent probes for such a firewall have all passed.
  // The uplink or the gateway has failed for so long that waiting costs more than restarting a VM.
  bool has_failed_long = false;
  // The firewall has dropped packets for that long, on a host that used to forward them. The leader
  // clears it if another host has one too, because both may then admit the clients on purpose.
  bool has_new_firewall = false;
  // The conntrack table has been full while packets were dropped. A guest can cause that on one
  // host after another, so the leader does not make `firewall` the `fault`.
  bool conntrack_was_full = false;
  bool operator==(const NetworkState&) const = default;

  // Returns why clients would not reach a VM on the host; empty if nothing is known.
  [[nodiscard]] const std::string& client_fault() const { return fault.empty() ? firewall : fault; }
  // True when the fault is certain and old enough to restart VMs on other hosts.
  [[nodiscard]] bool is_outage() const {
    return !fault.empty() && (fault == firewall ? has_new_firewall : has_failed_long);
  }
};

// The result of a host's probes of one of its VMs. It is empty if nothing is wrong.
struct Reachability {
  std::string address{};  // The probed address. The rest is void if the VM is to have another.
  std::string fault{};    // Why the VM cannot be reached there, and what to do.
  bool suspect = false;   // A probe has failed recently, or is pending after a failed health check.
  bool booting = false;   // The guest may be booting, so `fault` counts only after its timeout.
  bool operator==(const Reachability&) const = default;
};

// Returns the narrowest element of `networks` that contains the address. Returns nullptr if there
// is none or the address is malformed.
[[nodiscard]] const NetworkConfig* network_of(const std::vector<NetworkConfig>& networks,
                                              std::string_view address);
[[nodiscard]] const std::string* cidr_of(const std::vector<std::string>& cidrs,
                                         std::string_view address);
// Returns the network of an interface, or nullptr.
[[nodiscard]] const NetworkConfig* network_of(const std::vector<NetworkConfig>& networks,
                                              const Interface& interface);
// Returns the VLAN tag that the interface has in that network; 0 means none.
[[nodiscard]] inline int vlan_of(const Interface& interface, const NetworkConfig& network) {
  return interface.vlan != 0 ? interface.vlan : network.vlan;
}
// Returns why the networks of a host cannot serve the interface, as a phrase that follows the
// host's name; empty if they can.
[[nodiscard]] std::string interface_problem(const std::vector<NetworkConfig>& networks,
                                            const Interface& interface);

// True if the address is in a network such as "10.0.0.0/24". False if either is malformed.
[[nodiscard]] inline bool in_network(std::string_view address, const std::string& cidr) {
  return cidr_of({cidr}, address) != nullptr;
}

// Returns the state of the network of the address, or a worse one of the networks of `interfaces`.
// The result has no fault if no element matches.
[[nodiscard]] const NetworkState& state_of_network(const std::vector<NetworkState>& states,
                                                   std::string_view address,
                                                   const std::vector<Interface>& interfaces = {});

// Describes the move of a VM between two of the networks `cidrs`, such as "network 10.1.0.0/16 ->
// 10.2.0.0/16". It is empty if both addresses are in the same one, or if `from` is empty.
[[nodiscard]] std::string network_difference(const std::vector<std::string>& cidrs,
                                             std::string_view from, std::string_view to);

// The guest networks and the host addresses of a cluster.
struct ClusterAddresses {
  std::vector<NetworkConfig> networks;
  std::vector<std::string> cidrs;            // Further networks, known only by their CIDR.
  std::map<std::string, std::string> hosts;  // Maps IP addresses to host names.
};

// Returns why no guest may have the address, such as "is the address of host node1"; empty if one
// may. Without configured networks, the domain templates decide. A router may be a gateway.
[[nodiscard]] std::string address_error(const ClusterAddresses& cluster, std::string_view address,
                                        bool is_router = false);

// Returns the error message for an address for which network_of() finds no network.
[[nodiscard]] std::string describe_missing_network(const std::string& address);

// Returns the settings of a guest's interfaces on a host with these networks. An address without a
// network gets the defaults. `mtu_of` returns the MTU of a bridge, and may be empty.
[[nodiscard]] std::vector<GuestInterface> guest_interfaces(
    const std::vector<Interface>& interfaces, const std::vector<NetworkConfig>& networks,
    const std::function<long(const std::string&)>& mtu_of = {});

}  // namespace cierzo
