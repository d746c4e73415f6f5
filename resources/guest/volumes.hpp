// The shell code that sets up a VM's volumes in its guest. It is part of the scripts in
// scripts.hpp, and exits the script with a message when it fails. Pure.
// (docs/design/STORAGE.md, "Volumes")
#pragma once
#include <cstdint>
#include <string>

#include "resources/guest/hotplug.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

// The disks of a running VM, from its metadata. They may differ from those that are declared now.
struct GuestDisks {
  bool grows_root = false;  // The VM has a `disk_size`.
  Volumes volumes{};        // Only the mounted_volumes().
  Hotplug hotplug{};
};

[[nodiscard]] GuestDisks guest_disks_of(const VmMetadata& vm);

// Does the part of mount_volumes_snippet() that a standby can do without the volumes, and keeps its
// services from writing to the mount points. It is idempotent, but must not run twice at once.
[[nodiscard]] std::string prepare_mount_points_snippet(const GuestDisks& disks);

// Stops the services that use the mount points, and kills any other such process. It must run only
// in a standby that has not taken over.
[[nodiscard]] std::string vacate_mount_points_snippet(const GuestDisks& disks);

// Formats the volumes that are new, copies to them what their mount points contain, mounts all of
// them, and grows the file systems. It is idempotent, but must not run twice at once. If
// $taking_over is not empty, it waits for the volumes to appear. If $was_preparing is not empty,
// it first vacates the mount points.
[[nodiscard]] std::string mount_volumes_snippet(const GuestDisks& disks);

// Fails unless all the volumes are mounted.
[[nodiscard]] std::string require_volumes_snippet(const Volumes& volumes);

// Sets $may_have_data unless the guest finds that none of the volumes has a file system yet.
[[nodiscard]] std::string find_volume_data_snippet(const Volumes& volumes);

}  // namespace cierzo
