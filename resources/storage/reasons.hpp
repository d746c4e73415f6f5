// Reasons of retained disks that a program must recognize. Hosts store them with the disk.
#pragma once
#include <string>
#include <string_view>

namespace cierzo {

// Begins the reason of a disk that made way for an existing one, usually through `disk restore`.
// `disk restore` never chooses such a disk by itself, because a retry would undo the restore.
inline constexpr std::string_view switched_disks = "the VM switched to another of its disks";

inline std::string switched_to_disk(const std::string& disk_id) {
  return std::string(switched_disks) + ", " + disk_id;
}

}  // namespace cierzo
