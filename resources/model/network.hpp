// The networks that guests are attached to, as the cluster's configuration lists them. Pure.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace cierzo {

struct GuestNetwork {
  int prefix = 24;
  std::string gateway;           // Empty: none.
  std::vector<std::string> dns;  // Empty: the guest's own is left alone.
};

struct NetworkConfig {
  std::string name;
  std::string cidr;              // "10.77.0.0/16"
  std::string bridge;            // Of the host; interfaces of guests are put on it.
  std::string gateway;           // Empty: none.
  std::vector<std::string> dns;  // Empty: the guests' own is left alone.
};

struct Cidr {
  std::uint32_t address = 0;  // In host order, the bits behind the prefix cleared.
  int prefix = 0;
};

// Parses an address as parse_ipv4() does, a slash and a prefix of 0 to 32. None: it is malformed.
[[nodiscard]] std::optional<Cidr> read_cidr(std::string_view text);

// The network whose cidr holds the address, the narrowest where several do; nullptr: none, or the
// address is not one. The pointer is into `networks`.
[[nodiscard]] const NetworkConfig* network_of(const std::vector<NetworkConfig>& networks,
                                              std::string_view address);

// What a cluster knows of addresses: the networks of its guests, and those of its hosts by name.
struct ClusterAddresses {
  std::vector<NetworkConfig> networks;
  std::vector<std::string> cidrs;            // More networks, of which only this is known.
  std::map<std::string, std::string> hosts;  // IPv4 addresses to names
};

// Why no guest of this cluster may have the address: "is the address of host node1"; empty: it may.
// A cluster without networks leaves addresses to its templates.
[[nodiscard]] std::string address_error(const ClusterAddresses& cluster, std::string_view address);

// What to say where network_of() found none: "no network of this host holds 10.0.0.1; ...".
[[nodiscard]] std::string no_network(const std::string& address);

// What a guest is told of it. Precondition: its cidr is one.
[[nodiscard]] GuestNetwork guest_network(const NetworkConfig& network);

}  // namespace cierzo
