#include "resources/schema/new_vm/free_addresses.hpp"

#include <algorithm>
#include <set>

#include "resources/common/ip_address.hpp"
#include "resources/desired/interfaces.hpp"
#include "resources/desired/role_overrides.hpp"
#include "resources/lab/seats.hpp"

namespace cierzo {
namespace {

void add_addresses(const Resource& resource, std::set<std::string>& addresses) {
  const auto add = [&](const std::vector<std::string>& more) {
    addresses.insert(more.begin(), more.end());
  };
  add(lab_addresses(resource));
  for (const auto& [mac, lease] : resource.leases) addresses.insert(lease.address);
  for (const auto& [role, slots] : all_slots(resource)) {
    for (const Slot& slot : slots) add(static_addresses(slot));
  }
  for (const auto& [role, spec] : resource.roles) {
    const VmSettings vm = vm_settings_of({role}, resource);
    for (const std::string& virtual_ip : vm.allowed_addresses) {
      if (const auto prefix = parse_prefix(virtual_ip)) addresses.insert(prefix->text());
    }
  }
}

}  // namespace

std::vector<std::string> free_addresses(const NetworkConfig& network,
                                        const ClusterAddresses& addresses,
                                        const ClusterState& cluster) {
  std::set<std::string> used;
  const auto use = [&](const std::vector<std::string>& taken) {
    used.insert(taken.begin(), taken.end());
  };
  for (const NetworkConfig& known : addresses.networks) {
    use(known.dns);
    use(known.dhcp_servers);
  }
  for (const HostView& host : cluster.hosts) use(host.filter.addresses);
  // The catalog does not describe the VMs that a recovery has kept.
  for (const Observed& seen : cluster.observed) used.insert(seen.reachability.address);
  for (const DesiredResource* declared : cluster.declared())
    add_addresses(*declared->resource, used);
  std::vector<std::string> found = range_addresses(network);
  std::erase_if(found, [&](const std::string& address) {
    return used.contains(address) || !address_error(addresses, address).empty() ||
           !why_address_is_unusable(parse_address(address).value()).empty();
  });
  std::set<std::string> needed_to_undelete;
  for (const auto& deletion : cluster.deletions)
    add_addresses(deletion->resource, needed_to_undelete);
  std::ranges::stable_partition(
      found, [&](const std::string& address) { return !needed_to_undelete.contains(address); });
  return found;
}

}  // namespace cierzo
