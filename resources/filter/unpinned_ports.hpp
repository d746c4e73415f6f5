// Decides which addresses a port that is not pinned may not use: those that are declared for other
// instances on its link. Pure. (docs/design/SECURITY.md, "Packet filter")
#pragma once
#include <compare>
#include <map>
#include <string>
#include <vector>

#include "resources/filter/port_filters.hpp"

namespace cierzo {

// A broadcast domain. A router forwards the addresses of one link to another, so each link
// protects only its own.
struct GuestLink {
  std::string bridge{};
  int vlan = 0;
  auto operator<=>(const GuestLink&) const = default;
};
using PortLinks = std::map<int, GuestLink>;  // By the number of the tap device.

// The ports of one VM that are not pinned.
struct UnpinnedPorts {
  PortLinks links{};
  std::vector<std::string> allowed{};  // The VM's own addresses, and those of `allowed_addresses`.
  bool may_forward = false;            // `allowed_addresses: any`
  bool operator==(const UnpinnedPorts&) const = default;
};

// Returns what the hosts must know of the instances. It is empty if all ports are certainly pinned,
// which spares large clusters the list.
[[nodiscard]] DeclaredAddresses addresses_to_protect(const std::vector<const Instance*>& instances);

// Returns the declared IP and MAC addresses of each link of a host with these networks.
using AddressesByLink = std::map<GuestLink, std::vector<std::string>>;
[[nodiscard]] AddressesByLink group_by_link(const DeclaredAddresses& declared,
                                            const std::vector<NetworkConfig>& networks);

// Returns the ports in `links` that `pinned` lacks. `started_with` has the addresses of the running
// VM, which keeps them until it restarts. `declared` is null for an unknown instance.
[[nodiscard]] UnpinnedPorts find_unpinned_ports(PortLinks links, const PortFilters& pinned,
                                                const InstanceAddresses& started_with,
                                                const InstanceAddresses* declared);

}  // namespace cierzo
