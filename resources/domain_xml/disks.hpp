// Finds the writable disks that an instance gets besides a local disk of its own. Pure.
#pragma once
#include <vector>

#include "resources/model/instance.hpp"

namespace cierzo {

// The image of `disk: shared`, then what the domain template attaches: disks, file systems, SCSI
// devices, NVDIMMs and drives on QEMU's command line. Read-only and transient disks are left out.
// A template that cannot be parsed has none; validation reports it.
[[nodiscard]] std::vector<ExternalDisk> find_external_disks(const Instance& instance);

}  // namespace cierzo
