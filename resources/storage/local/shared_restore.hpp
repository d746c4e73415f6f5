// Restores a backup over a shared disk. Both the restored and the replaced file stay on the shared
// storage, as DISK.restored-ID and DISK.replaced-ID. The retention area has only an entry with an
// empty disk that points to them, so that the planner restores it like any other disk.
// All functions throw Refused.
#pragma once
#include <string>

#include "resources/storage/local/retention_area.hpp"

namespace cierzo {

[[nodiscard]] std::string restored_shared_path(const std::string& disk, const std::string& id);
// Makes `directory`, which is about to become a retained disk, point to the shared disk.
void point_to_shared_disk(const std::string& directory, const std::string& disk);

// Puts the restored file in place, and returns true. Returns false if the retained disk is an
// ordinary one. It refuses while a VM has the shared disk open. An interrupted call can be
// repeated.
bool restore_shared_disk(const RetentionArea& retention, const InstanceName& name,
                         const std::string& id);
// Deletes the restored file that the retained disk points to, if there is one.
void discard_restored_shared_disk(const RetentionArea& retention, const InstanceName& name,
                                  const std::string& id);

// Returns the file beside a shared disk that is its firmware volume. Its name is not that of an
// image, so no manifest of an operator can name it.
[[nodiscard]] std::string shared_firmware_path(const std::string& disk);
// Creates that file, unless it exists. Refuses if it has existed before.
void provide_shared_firmware(const std::string& disk);

}  // namespace cierzo
