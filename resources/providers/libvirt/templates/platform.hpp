// Asks libvirt for the platforms of this host and its VMs. Any thread may call.
#pragma once
#include <vector>

#include "resources/domain_xml/devices/platform.hpp"
#include "resources/providers/libvirt/domains.hpp"

namespace cierzo::libvirt {

// The result borrows the connection. Its calls never wait for a probe of QEMU.
[[nodiscard]] ModelFeatures model_features(const Connection& connection);

// Returns what is known without libvirt. `setting` is the configuration's `virtualization`.
[[nodiscard]] HostPlatform detect_platform(const std::string& setting);

// Adds what libvirt knows to the result of detect_platform(), and may wait for a probe of QEMU.
// After an error it returns `detected`.
[[nodiscard]] HostPlatform probe_platform(const Connection& connection,
                                          const HostPlatform& detected);

// Returns HostInventory::vm_platforms.
[[nodiscard]] std::vector<VmsOnPlatform> group_by_platform(const std::vector<DomainRow>& rows);

}  // namespace cierzo::libvirt
