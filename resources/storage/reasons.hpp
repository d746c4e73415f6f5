// Texts for RetainedDisk::reason. They are for display only.
#pragma once
#include <string>
#include <string_view>

#include "manifests/join.hpp"

namespace cierzo {

inline constexpr const char* outdated_replica_reason = "an outdated replica";

// The texts for a disk with RetainedDisk::switched.
inline constexpr std::string_view switched_disks = "the VM switched to another of its disks";

inline std::string switched_to_disk(const std::string& disk_id) {
  return std::string(switched_disks) + ", " + disk_id;
}

// The reason of volumes that are retained without their root disk. The map's keys are their names.
template <class Map>
[[nodiscard]] std::string only_volumes(const Map& volumes, const std::string& reason) {
  return (volumes.size() == 1 ? "only the volume " : "only the volumes ") +
         manifests::join(volumes, ", ", &Map::value_type::first) + ": " + reason;
}

}  // namespace cierzo
