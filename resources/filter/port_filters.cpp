#include "resources/filter/port_filters.hpp"

#include <algorithm>

namespace cierzo {
namespace {

bool is_same_link(const Interface& a, const Interface& b,
                  const std::vector<NetworkConfig>& networks) {
  const NetworkConfig *first = network_of(networks, a), *second = network_of(networks, b);
  return first && second && first->bridge == second->bridge &&
         vlan_of(a, *first) == vlan_of(b, *second);
}

// A guest sends from any of its addresses on a link through whichever interface its routes choose.
// On another link, the same address may be that of another system.
PortFilter filter_of(const Interface& own, const DeclaredInterfaces& declared,
                     const std::vector<NetworkConfig>& networks) {
  PortFilter filter{own.mac, own.addresses.empty() ? "" : own.addresses.front()};
  filter.uses_dhcp = own.addressing == Addressing::dhcp;
  for (const Interface& other : declared.all) {
    if (&other != &own && !is_same_link(own, other, networks)) continue;
    filter.further.insert(filter.further.end(), other.addresses.begin(), other.addresses.end());
    if (other.addressing == Addressing::dhcp) filter.leases.push_back(other.mac);
  }
  std::erase(filter.further, filter.address);
  const std::vector<std::string>& allowed = declared.allowed_addresses;
  filter.further.insert(filter.further.end(), allowed.begin(), allowed.end());
  if (const NetworkConfig* network = network_of(networks, own))
    filter.dhcp_servers = network->dhcp_servers;
  return filter;
}

}  // namespace

PortFilters port_filters(const std::optional<PortFilter>& short_form,
                         const DeclaredInterfaces& declared,
                         const std::vector<NetworkConfig>& networks) {
  PortFilters filters;
  if (short_form) {
    filters[0] = *short_form;
    if (const NetworkConfig* network = network_of(networks, short_form->address))
      filters[0].dhcp_servers = network->dhcp_servers;
  }
  if (std::ranges::count(declared.allowed_addresses, any_address) > 0) return filters;
  for (std::size_t i = 0; i < declared.all.size(); ++i) {
    const Addressing addressing = declared.all[i].addressing;
    if (addressing == Addressing::dhcp ||
        (addressing == Addressing::fixed && !declared.guest_configures)) {
      filters[static_cast<int>(i)] = filter_of(declared.all[i], declared, networks);
    }
  }
  return filters;
}

}  // namespace cierzo
