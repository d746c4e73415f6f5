// The networks that guests are attached to, as the cluster's configuration lists them. Pure.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "resources/common/ids.hpp"

namespace cierzo {

inline constexpr long default_mtu = 1500;  // Every guest assumes it.

struct GuestNetwork {
  int prefix = 24;
  std::string gateway;           // May be empty.
  std::vector<std::string> dns;  // Empty keeps the guest's own setting.
  long mtu = default_mtu;        // That of the host's bridge, in bytes.
};

struct NetworkConfig {
  std::string name;
  std::string cidr;              // "10.77.0.0/16"
  std::string bridge;            // The host's bridge for the guests' interfaces.
  std::string gateway;           // May be empty.
  std::vector<std::string> dns;  // Empty keeps the guests' own setting.
  bool probe = true;             // The host checks the VMs and the gateway with ARP probes.
};

// What identifies a host on the network, and so what no guest may use.
struct HostAddresses {
  std::vector<std::string> configured{};  // Those of its agent, without ports. They may be names.
  std::vector<std::string> reported{};    // The IP and MAC addresses of its interfaces, if known.
  bool operator==(const HostAddresses&) const = default;
};
struct ProtectedHosts {
  std::map<HostId, HostAddresses> hosts{};
  std::set<std::uint16_t> ports{};  // The TCP ports of their agents.
  bool operator==(const ProtectedHosts&) const = default;
};

// The state of a host's packet filter.
struct FilterReport {
  std::string error{};                     // Why the rules are not in force; empty if they are.
  std::vector<InstanceName> dropping{};    // They have lost packets to it lately. Sorted.
  std::vector<InstanceName> unfiltered{};  // They have an interface that it cannot see. Sorted.
  std::vector<std::string> addresses{};    // HostAddresses::reported
  bool operator==(const FilterReport&) const = default;
};

struct BridgePort {  // The host's end of a VM's interface, and its bridge.
  std::string interface, bridge;
  std::string mac{};  // That of the guest's end.
};

// `unconfirmed`: it has yet to be probed, or has been silent only briefly. `not_probed`: there is
// no gateway, it is this host, or the bridge cannot be probed.
enum class GatewayState { not_probed, answers, unconfirmed, silent };

// The connection of one host to a guest network. (monitor/health/network_health.hpp)
struct NetworkState {
  std::string cidr;
  // Why clients cannot reach the host's VMs, such as "the uplink eth1 of the bridge br1 is down".
  std::string fault{};
  GatewayState gateway = GatewayState::not_probed;
  // A probe has failed recently, so failing health checks may be the network's fault.
  bool suspect = false;
  bool operator==(const NetworkState&) const = default;
};

// The result of a host's probes of one of its VMs. It is empty if nothing is wrong.
struct Reachability {
  std::string address{};  // The probed address. The rest is void if the VM is to have another.
  std::string fault{};    // Why the VM cannot be reached there, and what to do.
  bool suspect = false;   // A probe has failed recently, or is pending after a failed health check.
  bool booting = false;   // The guest may be booting, so `fault` counts only after its timeout.
  bool operator==(const Reachability&) const = default;
};

struct Cidr {
  std::uint32_t address = 0;  // In host byte order, with the host bits cleared.
  int prefix = 0;
};

// Parses "ADDRESS/PREFIX" with a prefix of 0 to 32. Returns none if the text is malformed.
[[nodiscard]] std::optional<Cidr> read_cidr(std::string_view text);

// Returns the narrowest element of `networks` that contains the address. Returns nullptr if there
// is none or the address is malformed.
[[nodiscard]] const NetworkConfig* network_of(const std::vector<NetworkConfig>& networks,
                                              std::string_view address);
[[nodiscard]] const std::string* cidr_of(const std::vector<std::string>& cidrs,
                                         std::string_view address);
// True if the address is in a network such as "10.0.0.0/24". False if either is malformed.
[[nodiscard]] inline bool in_network(std::string_view address, const std::string& cidr) {
  return cidr_of({cidr}, address) != nullptr;
}

// Like network_of(). The result has no fault if no element contains the address.
[[nodiscard]] const NetworkState& state_of_network(const std::vector<NetworkState>& states,
                                                   std::string_view address);

// Describes the move of a VM between two of the networks `cidrs`, such as "network 10.1.0.0/16 ->
// 10.2.0.0/16". It is empty if both addresses are in the same one, or if `from` is empty.
[[nodiscard]] std::string network_difference(const std::vector<std::string>& cidrs,
                                             std::string_view from, std::string_view to);

// The guest networks and the host addresses of a cluster.
struct ClusterAddresses {
  std::vector<NetworkConfig> networks;
  std::vector<std::string> cidrs;            // Further networks, known only by their CIDR.
  std::map<std::string, std::string> hosts;  // Maps IPv4 addresses to host names.
};

// Returns why no guest may have the address, such as "is the address of host node1"; empty if one
// may. Without configured networks, the domain templates decide.
[[nodiscard]] std::string address_error(const ClusterAddresses& cluster, std::string_view address);

// Returns the error message for an address for which network_of() finds no network.
[[nodiscard]] std::string no_network(const std::string& address);

// Returns the settings that a guest needs. The network's CIDR must be valid.
[[nodiscard]] GuestNetwork guest_network(const NetworkConfig& network, long mtu = default_mtu);

}  // namespace cierzo
