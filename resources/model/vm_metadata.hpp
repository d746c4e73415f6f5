// The facts that a hypervisor stores with each of Cierzo's VMs. They let a restarted agent
// recognize its VMs. Pure.
#pragma once
#include <string>
#include <vector>

#include "resources/model/instance.hpp"

namespace cierzo {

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
};

}  // namespace cierzo
