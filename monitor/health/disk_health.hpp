// Judges the file system that has a host's disks. Pure. (docs/design/STORAGE.md, "Slow and hung
// disks")
#pragma once
#include <vector>

#include "resources/model/host.hpp"
#include "resources/model/host_fault.hpp"

namespace cierzo {

// Returns the online hosts whose disks are slow or hang, unless that is true of most hosts.
[[nodiscard]] HostFaults find_disk_faults(const std::vector<HostView>& hosts);

}  // namespace cierzo
