// Changes the CDs, links and I/O limits of a running domain.
// (docs/design/INSTANCES.md, "Live changes")
#pragma once
#include <string>

#include "resources/providers/libvirt/hypervisor.hpp"
#include "resources/storage/driver.hpp"

namespace cierzo::libvirt {

// Sets one entry of ResizeVm::settings, without writing the metadata. It is idempotent, blocks
// while QEMU does, and throws Refused.
void change_devices(Hypervisor& hypervisor, const StorageDriver& storage, const DomainFound& domain,
                    const std::string& key, const std::string& value);

}  // namespace cierzo::libvirt
