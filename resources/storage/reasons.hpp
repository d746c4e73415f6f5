// Texts for RetainedDisk::reason.
#pragma once
#include <string>
#include <string_view>

namespace cierzo {

// Owner files store this text and `disk restore` recognizes a replica by it, so it must not change.
inline constexpr const char* outdated_replica_reason = "an outdated replica";

// The texts for a disk with RetainedDisk::switched. They are for display only.
inline constexpr std::string_view switched_disks = "the VM switched to another of its disks";

inline std::string switched_to_disk(const std::string& disk_id) {
  return std::string(switched_disks) + ", " + disk_id;
}

}  // namespace cierzo
