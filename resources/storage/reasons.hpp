// The texts for a disk with RetainedDisk::switched. They are for display only.
#pragma once
#include <string>
#include <string_view>

namespace cierzo {

inline constexpr std::string_view switched_disks = "the VM switched to another of its disks";

inline std::string switched_to_disk(const std::string& disk_id) {
  return std::string(switched_disks) + ", " + disk_id;
}

}  // namespace cierzo
