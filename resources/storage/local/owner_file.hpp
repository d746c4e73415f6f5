// The text file that marks a disk as Cierzo's and describes it. It is stored next to the disk, and
// moves into the retention area with it.
#pragma once
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "resources/common/ids.hpp"
#include "resources/model/storage/disk.hpp"
#include "resources/os/error.hpp"
#include "resources/os/host_info.hpp"

namespace cierzo {

struct DiskOwner {
  std::string id;     // Random; part of the instance id that cloud-init sees.
  std::string image;  // The base image, as the manifest named it. Empty: not known.
  // Maps the path of the base image to a sample of its content when the disk was created.
  std::map<std::string, std::string> samples;
  bool fresh = false;  // The disk was created in place of another disk.
  bool stateful = false;
  // The last VM that ran on it or, if `unused`, the VM that it was created for. Zero: unknown,
  // because the owner file is incomplete.
  Incarnation last;
  bool unused = false;
  // In the retention area only: when (seconds since 1970) and why it was superseded.
  std::int64_t retained_at = 0;
  std::string reason;
  bool switched = false;          // RetainedDisk::switched
  bool image_changed = false;     // A rollback to its image brings it back.
  bool sized = false;             // `disk_size` has promised it its full size.
  std::set<std::string> volumes;  // The volumes that were attached at its last start.
  bool volumes_only = false;      // A retained directory that has volumes and no root disk.
  bool spare = false;             // RetainedDisk::spare
  bool outdated_replica = false;  // RetainedDisk::outdated_replica
  // `rolled_back` and `is_rolling_back` are as in SnapshotHolder.
  std::string rolled_back{};
  bool is_rolling_back = false;
  std::set<std::string> thin{};  // The volumes that have no promise of space.
  bool operator==(const DiskOwner&) const = default;
};

[[nodiscard]] inline std::string new_disk_id() { return random_hex(16); }

// Both throw Refused. A file that is missing reads as a default value. Writing is atomic and
// durable.
[[nodiscard]] DiskOwner read_owner(const std::string& path);
void write_owner(const std::string& path, const InstanceName& instance, const DiskOwner& owner);

// Calls `read` for one entry of a list, so that an unreadable file does not fail the whole list.
// Returns false if the call fails, and adds its error to `unreadable` unless that is null.
template <class Call>
bool try_read_entry(const InstanceName& instance, UnreadableFiles* unreadable, Call read) {
  const Outcome outcome = guarded(std::move(read));
  if (!outcome.ok() && unreadable) unreadable->emplace(instance, outcome.text);
  return outcome.ok();
}

// Returns the paths of the first few disk files in the directory that have no owner file, sorted.
[[nodiscard]] std::vector<std::string> list_unowned_disks(const std::string& directory);

}  // namespace cierzo
