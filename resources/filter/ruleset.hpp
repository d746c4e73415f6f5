// The nftables rules that a host applies to its VMs and to the ports of its replicas. Pure.
// (docs/design/SECURITY.md, "Packet filter"; docs/design/RESOURCES.md, "Isolation")
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "resources/filter/unpinned_ports.hpp"

namespace cierzo {

inline constexpr const char* filter_table = "cierzo";  // In the families `bridge` and `inet`.
// The names of the bridge ports of cloud instances begin with it, on the gateway's host.
inline constexpr std::string_view cloud_port_prefix = "czg";
// A DHCP reply with another address than the port's lease does not reach the guest. It goes to this
// NFLOG group, with the name of the port as its prefix, and the agent relays it.
inline constexpr std::uint16_t dhcp_log_group = 7400;

// Returns the name of a VM's tap device, which is the same on every host. The interfaces of the
// manifest have the numbers from 0, and the last possible one is 99. The device of an isolated seat
// passes no packet unless the table has rules for it.
[[nodiscard]] std::string tap_name(const InstanceName& instance, int number, bool is_seat);
[[nodiscard]] bool is_filtered_tap(std::string_view name);
// The reverse of tap_name() for a VM that is no seat. Returns none for any other device.
[[nodiscard]] std::optional<int> tap_number(const InstanceName& instance, std::string_view name);

// Returns the name of the counter of the VM's forged and forbidden packets.
[[nodiscard]] std::string drop_counter_name(const InstanceName& instance);

struct FilterInput {
  std::map<InstanceName, PortFilters> vms{};
  std::set<InstanceName> trusted{};  // These instances may reach the hosts' ports, and serve DHCP.
  ProtectedHosts cluster{};
  std::vector<std::string> own_addresses{};         // The addresses of this host's interfaces.
  std::uint16_t first_port = 0, last_port = 0;      // The range of ports for this host's replicas.
  std::map<std::uint16_t, std::string> replicas{};  // An address of the primary's host, by port.
  std::vector<std::string> dhcp_servers{};          // The DHCP servers of all networks.
  Leases leases{};
  std::map<InstanceName, UnpinnedPorts> unpinned{};  // `vms` has each of these instances too.
  AddressesByLink declared{};  // The declared addresses on the link of each unpinned port.
  bool operator==(const FilterInput&) const = default;
};

// Returns the input for `nft -f`, which replaces both tables in one transaction. A malformed
// address is left out. If it is a VM's own, that VM is cut off. If the kernel still has the rules
// of `loaded`, the counters of the VMs that remain go on counting; otherwise all begin at zero.
[[nodiscard]] std::string filter_ruleset(const FilterInput& input,
                                         const std::optional<FilterInput>& loaded = {});

}  // namespace cierzo
