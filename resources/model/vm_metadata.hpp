// The facts that a hypervisor stores with each of Cierzo's VMs. They let a restarted agent
// recognize its VMs. Pure.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "resources/model/instance.hpp"

namespace cierzo {

// The packet filter of a VM whose main interface is pinned to its addresses.
struct PortFilter {
  std::string mac{}, address{};  // The source addresses that the VM may use.
  SeatIsolation isolation{};
  std::vector<std::string> further{};  // VmSettings::allowed_addresses. A seat has none.
  [[nodiscard]] bool isolates() const { return !isolation.allowed.empty(); }
  bool operator==(const PortFilter&) const = default;
};

// Returns none if Cierzo does not configure the guest's address, or the manifest opts out.
[[nodiscard]] inline std::optional<PortFilter> port_filter_of(const Instance& instance) {
  if (!instance.isolation.allowed.empty())
    return PortFilter{instance.mac, instance.address, instance.isolation};
  const std::vector<std::string>& further = instance.allowed_addresses;
  if (instance.network == NetworkBy::image || (!further.empty() && further[0] == any_address))
    return std::nullopt;
  return PortFilter{instance.mac, instance.address, {}, further};
}

struct VmMetadata {
  InstanceName instance;
  ResourceName resource;
  std::vector<RoleName> roles;
  Incarnation incarnation;
  VmSpec spec;
  OnIsolation on_isolation = OnIsolation::pause;
  Disk disk = Disk::local;
  bool new_disk = false;
  bool external_disks = false;  // fails_over_with_external_disks()
  // The VM's own settings, which the guest needs at each boot whatever is declared by then.
  std::uint64_t disk_bytes = 0;
  Volumes volumes{};
  std::string address{};  // Its IPv4 address when it was started.
  std::optional<PortFilter> port_filter{};
};

}  // namespace cierzo
