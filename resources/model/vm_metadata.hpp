// The facts that a hypervisor stores with each of Cierzo's VMs. They let a restarted agent
// recognize its VMs. Pure.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "resources/model/instance.hpp"

namespace cierzo {

// Everything that the packet filter of an isolated VM is made from.
struct PortFilter {
  std::string mac{}, address{};  // The only source addresses that the VM may use.
  SeatIsolation isolation{};
  bool operator==(const PortFilter&) const = default;
};

// Returns none if the instance is not isolated.
[[nodiscard]] inline std::optional<PortFilter> port_filter_of(const Instance& instance) {
  if (instance.isolation.allowed.empty()) return std::nullopt;
  return PortFilter{instance.mac, instance.address, instance.isolation};
}

struct VmMetadata {
  InstanceName instance;
  ResourceName resource;
  std::vector<RoleName> roles;
  Incarnation incarnation;
  std::string spec_digest;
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
