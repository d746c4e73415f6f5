// Makes a running domain larger. Each function takes the new size, and leaves alone what has at
// least that size. They block while QEMU does, and throw Refused.
// (docs/design/INSTANCES.md, "Resizing")
#pragma once
#include <cstdint>
#include <string>

#include "resources/providers/libvirt/hypervisor.hpp"
#include "resources/providers/libvirt/replication/driver.hpp"
#include "resources/storage/driver.hpp"

namespace cierzo::libvirt {

void grow_memory(Hypervisor& hypervisor, const DomainFound& domain, std::uint64_t kib);
void grow_vcpus(Hypervisor& hypervisor, const DomainFound& domain, int count);

// The root disk has the empty name, and a size of 0 ends the promise of its space. It refuses while
// a backup or a snapshot uses the disks, or a replica is attached to them.
void grow_disk_in_use(Hypervisor& hypervisor, LibvirtReplication& replication,
                      StorageDriver& storage, const DomainFound& domain, const std::string& volume,
                      std::uint64_t bytes);

}  // namespace cierzo::libvirt
