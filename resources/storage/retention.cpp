#include "resources/storage/retention.hpp"

#include <algorithm>
#include <cstdlib>
#include <map>
#include <set>
#include <utility>

#include "resources/storage/space_judge.hpp"

namespace cierzo {
namespace {

// The spare copies of one instance, the oldest first.
using Spares = std::vector<const RetainedDisk*>;

// Returns the copy that follows another one most closely, and the newest only if it is one of two.
// A damaged VM is often restarted several times in a row, and only the first of those copies is
// good.
const RetainedDisk& least_useful(const Spares& spares) {
  const auto gap = [&](std::size_t i) {
    return spares[i]->retained_at - spares[i - 1]->retained_at;
  };
  constexpr std::int64_t one_series = 24 * 60 * 60;  // Seconds.
  if (spares.size() == 2 && gap(1) < one_series) return *spares[1];
  std::size_t least = 0;
  for (std::size_t i = 1; i + 1 < spares.size(); ++i) {
    if (least == 0 || gap(i) <= gap(least)) least = i;
  }
  return *spares[least];
}

std::optional<Eviction> next_spare(const std::vector<RetainedDisk>& disks, bool needs_space) {
  std::map<InstanceName, Spares> all;
  for (const RetainedDisk& disk : disks) {
    if (disk.spare) all[disk.instance].push_back(&disk);
  }
  const auto most =
      std::ranges::max_element(all, {}, [](auto& entry) { return entry.second.size(); });
  if (most == all.end()) return std::nullopt;
  const bool surplus = most->second.size() > spares_max;
  if (!surplus && !needs_space) return std::nullopt;
  return Eviction{least_useful(most->second), false, surplus};
}

// True for the disks of an import or a backup, on which no VM has run yet. Putting them into use
// can take longer than a short retention period.
bool awaits_first_use(const RetainedDisk& disk) {
  return disk.stateful && disk.switched && !disk.partial && !disk.pooled &&
         disk.last == Incarnation{};
}

// An RBD disk that is restored and retained again has the same ID.
std::string timer_key(const RetainedDisk& disk) {
  return disk.id + "@" + std::to_string(disk.retained_at);
}

}  // namespace

std::uint64_t spare_bytes(const std::vector<RetainedDisk>& disks,
                          const std::string& storage_class) {
  std::uint64_t bytes = 0;
  for (const RetainedDisk& disk : disks)
    bytes += disk.spare && disk.storage_class == storage_class ? disk.bytes : 0;
  return bytes;
}

bool is_short_of_space(const RetentionPolicy& policy, const DiskSpace& space) {
  constexpr std::uint64_t default_max = 20ULL << 30;
  return space.total > 0 &&
         space.free < policy.min_free.value_or(std::min(space.total / 10, default_max));
}

void RetentionTimers::update(std::vector<RetainedDisk>& disks, bool is_complete,
                             const RetentionAges& stored, std::int64_t wall_seconds, Time now) {
  using std::chrono::seconds;
  constexpr std::int64_t jitter = 10;  // Seconds. Each change of `expires_at` costs a report.
  const std::int64_t period = period_ / seconds(1);
  if (std::exchange(discards_stored_, false)) {
    timers_.clear();
    // An earlier time makes take_ages_to_store() due.
    stored_at_ = stored.empty() ? now : now - std::chrono::hours(1);
  } else if (!stored_at_) {
    stored_at_ = now;
    for (const auto& [key, age] : stored)
      timers_[key].began = now - seconds(std::clamp<std::int64_t>(age, 0, period));
  }
  std::set<std::string> listed;
  for (RetainedDisk& disk : disks) {
    const std::string key = *listed.insert(timer_key(disk)).first;
    Timer& timer = timers_.try_emplace(key, Timer{now}).first->second;
    constexpr std::int64_t week = 7 * 24 * 60 * 60;
    const std::int64_t kept = awaits_first_use(disk) ? std::max(period, week) : period;
    if (timer.expires_at == 0) timer.expires_at = disk.retained_at + kept;
    const std::int64_t end = wall_seconds + kept - (now - timer.began) / seconds(1);
    const bool is_early = timer.expires_at <= wall_seconds && wall_seconds < end;
    if (is_early || std::abs(timer.expires_at - end) > jitter) timer.expires_at = end;
    disk.expires_at = timer.expires_at;
  }
  if (is_complete)
    std::erase_if(timers_, [&](auto& entry) { return !listed.contains(entry.first); });
}

void RetentionTimers::withhold(const RetainedDisk& disk) {
  if (const auto timer = timers_.find(timer_key(disk)); timer != timers_.end())
    timer->second.is_withheld = true;
}

bool RetentionTimers::is_withheld(const RetainedDisk& disk) const {
  const auto timer = timers_.find(timer_key(disk));
  return timer != timers_.end() && timer->second.is_withheld;
}

void RetentionTimers::release(const RetainedDisk& disk) {
  if (is_withheld(disk)) timers_.erase(timer_key(disk));
}

std::optional<RetentionAges> RetentionTimers::take_ages_to_store(Time now) {
  const Duration every = std::min<Duration>(period_ / 20, std::chrono::minutes(10));
  if (timers_.empty() || now - *stored_at_ < every) return std::nullopt;
  stored_at_ = now;
  RetentionAges ages;
  for (const auto& [key, timer] : timers_)
    ages[key] = timer.is_withheld ? 0 : (now - timer.began) / std::chrono::seconds(1);
  return ages;
}

std::int64_t next_retention_time(const std::vector<RetainedDisk>& retained,
                                 const InstanceName& instance, std::int64_t now) {
  std::int64_t next = now;
  for (const RetainedDisk& disk : retained) {
    if (disk.instance == instance && disk.retained_at > now)
      next = std::max(next, disk.retained_at + 1);
  }
  return next;
}

std::optional<Eviction> next_eviction(const std::vector<RetainedDisk>& disks,
                                      const RetentionPolicy& policy, const DiskSpace& space,
                                      std::int64_t now) {
  const RetainedDisk* oldest = nullptr;
  for (const RetainedDisk& disk : disks) {
    if (disk.expires_at <= now) return Eviction{disk, true};
    if (disk.pooled) continue;  // A disk in the Ceph pool takes no space on this host.
    if (!disk.stateful && (!oldest || disk.retained_at < oldest->retained_at)) oldest = &disk;
  }
  const bool is_short = is_short_of_space(policy, space);
  // The space of spare copies is promised to other disks, even if `min_free` is zero.
  if (!oldest || !is_short)
    return next_spare(disks, is_short || space.free < low_headroom_threshold(space.total));
  return Eviction{*oldest, false};
}

}  // namespace cierzo
