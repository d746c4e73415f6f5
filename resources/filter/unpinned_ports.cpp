#include "resources/filter/unpinned_ports.hpp"

#include <algorithm>
#include <utility>

namespace cierzo {
namespace {

// A template may add interfaces that the manifest does not list.
bool may_have_unpinned_port(const Instance* instance) {
  if (!instance->isolation.allowed.empty()) return false;
  const PortFilters pinned =
      port_filters(port_filter_of(*instance), declared_interfaces(*instance), {});
  return !instance->domain_template.empty() ||
         pinned.size() < std::max<std::size_t>(instance->interfaces.size(), 1);
}

void append_addresses(const Interface& interface, std::vector<std::string>& to) {
  to.append_range(interface.addresses);
  to.push_back(interface.mac);
}

}  // namespace

DeclaredAddresses addresses_to_protect(const std::vector<const Instance*>& instances) {
  DeclaredAddresses declared;
  if (std::ranges::none_of(instances, may_have_unpinned_port)) return declared;
  for (const Instance* instance : instances)
    declared[instance->name] = {interfaces_of(*instance), instance->allowed_addresses};
  return declared;
}

AddressesByLink group_by_link(const DeclaredAddresses& declared,
                              const std::vector<NetworkConfig>& networks) {
  AddressesByLink grouped;
  for (const auto& [name, instance] : declared) {
    for (const Interface& interface : instance.interfaces) {
      if (const NetworkConfig* network = network_of(networks, interface))
        append_addresses(interface, grouped[{network->bridge, vlan_of(interface, *network)}]);
    }
  }
  return grouped;
}

UnpinnedPorts find_unpinned_ports(PortLinks links, const PortFilters& pinned,
                                  const InstanceAddresses& started_with,
                                  const InstanceAddresses* declared) {
  std::erase_if(links, [&](const auto& port) { return pinned.contains(port.first); });
  UnpinnedPorts ports{.links = std::move(links)};
  for (const InstanceAddresses* own : {&started_with, declared}) {
    if (own == nullptr) continue;
    for (const Interface& interface : own->interfaces) append_addresses(interface, ports.allowed);
    ports.allowed.append_range(own->allowed);
  }
  ports.may_forward = std::erase(ports.allowed, any_address) > 0;
  std::ranges::sort(ports.allowed);
  ports.allowed.erase(std::ranges::unique(ports.allowed).begin(), ports.allowed.end());
  return ports;
}

}  // namespace cierzo
