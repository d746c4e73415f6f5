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
  std::string gateway;           // May be empty.
  std::vector<std::string> dns;  // Empty keeps the guest's own setting.
};

struct NetworkConfig {
  std::string name;
  std::string cidr;              // "10.77.0.0/16"
  std::string bridge;            // The host's bridge for the guests' interfaces.
  std::string gateway;           // May be empty.
  std::vector<std::string> dns;  // Empty keeps the guests' own setting.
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
[[nodiscard]] GuestNetwork guest_network(const NetworkConfig& network);

}  // namespace cierzo
