// Finds out which storage is behind a path, so that hosts can compare their external disks.
// (docs/design/STORAGE.md, "External disks")
#pragma once
#include <string>
#include <vector>

namespace cierzo {

// A file with a random id that hosts create in the directory of an external disk. Hosts that see
// the same file, with the same inode number, see the same directory.
inline constexpr const char* storage_marker = ".cierzo-storage-id";

struct IdentityConfig {
  std::string images_directory;
  std::vector<std::string> shared;  // `storage.shared` of agentd.yaml.
  std::string sysfs = "/sys";
  bool mark = true;  // Create the marker where it is missing.
};

// Implements HostStorage::identify(). It throws nothing, and may run on any thread.
[[nodiscard]] std::string identify_storage(const std::string& source, const IdentityConfig& config);

// Implements HostStorage::allows_late_writes(). It throws nothing, and may run on any thread.
[[nodiscard]] bool allows_late_writes(const std::string& source, const IdentityConfig& config);

// The identity of the block device with this number, as "MAJOR:MINOR". A device is known across
// hosts by its WWID; partitions, loop devices and device-mapper volumes by what they are built on.
[[nodiscard]] std::string identify_block_device(const std::string& number,
                                                const IdentityConfig& config);

}  // namespace cierzo
