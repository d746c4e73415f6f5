#include "resources/storage/retention.hpp"

#include <algorithm>

namespace cierzo {

bool is_short_of_space(const RetentionPolicy& policy, const DiskSpace& space) {
  constexpr std::uint64_t default_max = 20ULL << 30;
  return space.total > 0 &&
         space.free < policy.min_free.value_or(std::min(space.total / 10, default_max));
}

std::optional<Eviction> next_eviction(const std::vector<RetainedDisk>& disks,
                                      const RetentionPolicy& policy, const DiskSpace& space,
                                      std::int64_t now) {
  const RetainedDisk* oldest = nullptr;
  for (const RetainedDisk& disk : disks) {
    if (disk.expires_at <= now) return Eviction{disk, true};
    if (disk.pooled) continue;  // It takes no space on this host.
    if (!disk.stateful && (!oldest || disk.retained_at < oldest->retained_at)) oldest = &disk;
  }
  if (!oldest || !is_short_of_space(policy, space)) return std::nullopt;
  return Eviction{*oldest, false};
}

}  // namespace cierzo
