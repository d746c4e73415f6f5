// Decides which retained disks a host deletes. Pure. (docs/design/STORAGE.md, "Retention")
#pragma once
#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "resources/model/storage/disk.hpp"

namespace cierzo {

// The cluster's setting `retention.period`, and `retention.min_free` of agentd.yaml.
struct RetentionPolicy {
  Duration period = std::chrono::hours(7 * 24);
  // Free space, in bytes, below which stateless disks are evicted. None: the default, which is a
  // tenth of the file system and at most 20 GiB.
  std::optional<std::uint64_t> min_free;
};

// True when less space is free than the policy asks for. A file system that could not be measured
// is not short of space.
[[nodiscard]] bool is_short_of_space(const RetentionPolicy& policy, const DiskSpace& space);

// The seconds for which a host has seen each retained disk, by a key without white space.
using RetentionAges = std::map<std::string, std::int64_t>;

// Measures the retention period on the monotonic clock, so that a wrong wall clock deletes nothing.
// The time in which the agent does not run is not counted.
class RetentionTimers {
 public:
  explicit RetentionTimers(Duration period) : period_(period) {}
  // The next update() applies the new period to the ages that the disks have reached.
  void set_period(Duration period) { period_ = period; }
  // Makes the next update() start all ages at zero, and have the stored ones overwritten.
  void discard_stored_ages() { discards_stored_ = true; }
  // Records that the leader keeps an expired disk. Its stored age is zero, because the reason can
  // end while the agent is down.
  void withhold(const RetainedDisk& disk);
  [[nodiscard]] bool is_withheld(const RetainedDisk& disk) const;
  // Makes the next update() start the age of a withheld disk at zero.
  void release(const RetainedDisk& disk);

  // Sets `expires_at` of all disks, on the clock of `wall_seconds`. The first call takes over the
  // ages in `stored`. Unless the list `is_complete`, the timers of the
  // missing disks are kept.
  void update(std::vector<RetainedDisk>& disks, bool is_complete, const RetentionAges& stored,
              std::int64_t wall_seconds, Time now);
  // Returns the ages for the next run of the agent if it is time to store them, and otherwise none.
  [[nodiscard]] std::optional<RetentionAges> take_ages_to_store(Time now);

 private:
  struct Timer {
    Time began{};
    std::int64_t expires_at = 0;
    bool is_withheld = false;
  };

  Duration period_;
  bool discards_stored_ = false;
  std::map<std::string, Timer> timers_;
  std::optional<Time> stored_at_;  // None before the first update.
};

// Returns `retained_at` for the instance's next disk: `now`, unless the clock has been set back
// behind one of `retained`. Restores and rollbacks choose the newest disk by it.
[[nodiscard]] std::int64_t next_retention_time(const std::vector<RetainedDisk>& retained,
                                               const InstanceName& instance, std::int64_t now);

// The most spare copies (RetainedDisk::spare) that a host keeps of one instance.
inline constexpr std::size_t spares_max = 3;

// The space of the spare copies. It counts as free, because they are deleted when it is needed.
[[nodiscard]] std::uint64_t spare_bytes(const std::vector<RetainedDisk>& disks,
                                        const std::string& storage_class = {});

struct Eviction {
  RetainedDisk disk;
  bool expired = false;  // False: it is deleted early to free space, unless it is surplus.
  // The disk's instance has more than `spares_max` spare copies on this host.
  bool surplus = false;
};

// The disk to delete next, or none. Expired disks and surplus spare copies go first. While space is
// short, the oldest stateless disk follows, and then the spare copies. No other stateful disk goes
// early. `disks` are ordered by age, the oldest first. `now` is in seconds since 1970.
[[nodiscard]] std::optional<Eviction> next_eviction(const std::vector<RetainedDisk>& disks,
                                                    const RetentionPolicy& policy,
                                                    const DiskSpace& space, std::int64_t now);

}  // namespace cierzo
