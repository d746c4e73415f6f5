// Finds the writable disks that an instance gets besides a local disk of its own, and sets their
// cache mode. Pure.
#pragma once
#include <vector>

#include "resources/model/instance.hpp"

namespace pugi {
class xml_node;
}  // namespace pugi

namespace cierzo {

// The image of `disk: shared`, then what the domain template attaches: disks, file systems, SCSI
// devices, NVDIMMs and drives on QEMU's command line. Read-only and transient disks are left out.
// A template that cannot be parsed has none; validation reports it.
[[nodiscard]] std::vector<ExternalDisk> find_external_disks(const Instance& instance);

// Makes QEMU bypass the host's page cache for the external disks, whatever the template says. Dirty
// pages outlive a killed QEMU, and a fenced host would later write them over its successor's data.
// The domain must have its root disk, and no volumes yet.
void use_direct_io(pugi::xml_node domain, Disk root_kind);

}  // namespace cierzo
