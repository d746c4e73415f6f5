// Decides which retained disks a host deletes. Pure. (docs/design/STORAGE.md, "Retention")
#pragma once
#include <chrono>
#include <cstdint>
#include <optional>
#include <vector>

#include "resources/model/storage/disk.hpp"

namespace cierzo {

// The `retention` section of agentd.yaml.
struct RetentionPolicy {
  Duration period = std::chrono::hours(7 * 24);
  // Free space, in bytes, below which stateless disks are evicted. None: the default, which is a
  // tenth of the file system and at most 20 GiB.
  std::optional<std::uint64_t> min_free;
};

// True when less space is free than the policy asks for. A file system that could not be measured
// is not short of space.
[[nodiscard]] bool is_short_of_space(const RetentionPolicy& policy, const DiskSpace& space);

struct Eviction {
  RetainedDisk disk;
  bool expired = false;  // False: it is deleted early to free space.
};

// The disk to delete next, or none. Expired disks go first. While space is short, the oldest
// stateless disk follows. A stateful disk never goes early. `now` is in seconds since 1970.
[[nodiscard]] std::optional<Eviction> next_eviction(const std::vector<RetainedDisk>& disks,
                                                    const RetentionPolicy& policy,
                                                    const DiskSpace& space, std::int64_t now);

}  // namespace cierzo
