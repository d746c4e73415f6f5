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
};

}  // namespace cierzo
