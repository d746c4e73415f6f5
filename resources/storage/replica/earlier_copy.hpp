// Makes a new replica from a copy of the disk that the host already has.
// (rule 25.11: dirty bitmaps; rule 25.12: bitmap validity)
//
// A copy that a bitmap covers becomes the replica itself. Any other is only a seed: the replica
// begins as its duplicate, and a comparison finds what it lacks, so no seed can make it wrong.
// The functions block, and throw Refused.
#pragma once
#include <optional>
#include <string>

#include "resources/os/task_control.hpp"
#include "resources/storage/local/qcow2.hpp"
#include "resources/storage/replica/replica_directory.hpp"

namespace cierzo {

struct EarlierCopy {
  VolumePaths files;
  std::string disk_id;  // DiskLayout::id
  CopyHistory history{};
};

// True when the copy has the disk's lineage and volumes, and none of them is larger. The image
// must be the same too, unless a takeover has replaced the root disk.
[[nodiscard]] bool has_layout(const EarlierCopy& copy, const DiskLayout& layout,
                              const Image& image);

// True when a closed replica shows no sign of damage, so that the dirty bitmap of its base covers
// all its differences.
[[nodiscard]] bool is_intact(const ReplicaDirectory& replica);

// Moves the instance's disk into the empty directory of a replica, and lists the blocks that its
// own bitmap of that generation marks. Returns false, and changes nothing, if that is not valid.
[[nodiscard]] bool demote_disk(const Disks& disks, const InstanceName& name,
                               std::uint64_t generation, const ReplicaDirectory& to,
                               const ReplicaMarker& marker);

// Gives the useful files of the copy a second name in the replica's directory, so that they outlast
// the removal of the copy.
void link_seeds(const EarlierCopy& copy, const DiskLayout& layout, const Image& image,
                const ReplicaDirectory& replica);

// Replaces the replica's empty files by its seeds, or by duplicates of them if they have another
// name too. A seed that is damaged or too large is left out. It takes as long as the copying does.
// It notes the history for the volumes that have got their seed.
void fill_replica_from_seeds(const ReplicaDirectory& replica, CopyHistory history,
                             const TaskControl& control);

}  // namespace cierzo
