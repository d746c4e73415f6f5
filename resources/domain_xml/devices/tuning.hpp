// The defaults for speed, and the limits of a VM's disk and network use. A template's own setting
// takes precedence over a default, but not over a limit. Pure. (docs/design/SETTINGS.md)
#pragma once
#include "resources/domain_xml/domain.hpp"
#include "resources/domain_xml/nodes.hpp"

namespace cierzo {

inline constexpr const char* disk_limit_group = "cierzo";  // QEMU's throttle group of a VM's disks.

// True for a disk that gets the limits and the defaults for speed.
[[nodiscard]] bool is_tunable_disk(pugi::xml_node device);

// Replaces the limit of an interface in both directions. 0 removes it.
void limit_interface(pugi::xml_node interface, std::uint64_t bytes_per_second);

// Makes the vCPUs cores of one socket, unless that would prevent a live migration to a newer QEMU.
// The domain must have its final <vcpu>, <cpu> and machine type.
void set_cpu_topology(pugi::xml_node domain, const DomainInput& input);

// Sets direct I/O, the I/O thread and the limits. The domain must have its disks and SCSI
// controllers, but not yet the firmware volume.
void tune_disks(pugi::xml_node domain, const DomainInput& input);

// Makes QEMU's main thread serve all devices. The guest sees no difference.
void avoid_io_threads(pugi::xml_node devices);

// Sets the queues and the limits. The interfaces must be on their bridges.
void tune_interfaces(pugi::xml_node devices, const VmSettings& vm);

}  // namespace cierzo
