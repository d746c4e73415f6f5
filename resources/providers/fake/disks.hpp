// The disks of a fake host: overlays, the retention area and external storage. FakeProvider's mutex
// protects them.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "resources/storage/driver.hpp"

namespace cierzo {

struct FakeDisks {
  // The size of the file system, and the space that each retained disk takes.
  static constexpr std::uint64_t disk_space_bytes = 100ULL << 30, retained_bytes = 1ULL << 30;

  struct Overlay {
    std::string image;
    std::uint64_t number = 0;  // No two that were ever made on this host have the same.
    bool fresh = false;        // Made in place of another one.
    DiskUse use{};
    bool stateful = false;
    std::vector<std::uint64_t> data{};
    std::size_t unflushed = 0;  // A power cut loses this many writes at the end of `data`.
    std::string id{};           // It stays the same in a migration and in a replica.
    bool was_replica = false;

    void write(std::uint64_t write, bool flush) {
      data.push_back(write);
      unflushed = flush ? 0 : unflushed + 1;
    }
    [[nodiscard]] DiskSample sample() const;
    void lose_unflushed() { data.resize(data.size() - std::exchange(unflushed, 0)); }
  };
  struct Retained {
    RetainedDisk listed;
    Overlay overlay;
    bool image_changed = false;
  };

  [[nodiscard]] DiskInventory list() const;
  [[nodiscard]] Outcome prepare(const StartVm& start);
  void note_use(const InstanceName& name, const Incarnation& incarnation);
  void remove(const InstanceName& name, Disposal disposal, const RetentionReason& reason);
  [[nodiscard]] Outcome restore(const InstanceName& name, const RestoreDisk& restore);
  [[nodiscard]] Outcome purge(const InstanceName& instance, const std::string& id);
  void set_aside(const InstanceName& name, bool stateful, const RetentionReason& reason,
                 bool image_changed);
  [[nodiscard]] std::int64_t wall_time() const;

  const std::function<Time()>& now;
  std::uint64_t& changes;  // FakeProvider::changes()
  std::map<InstanceName, Overlay> overlays{};
  std::vector<Retained> retained{};   // The oldest is first.
  std::set<InstanceName> expected{};  // Migrations to this host whose VM has not run here yet.
  StorageIdentities identities{};
  std::uint64_t free_bytes = disk_space_bytes, made = 0;
  RetentionAges retention_ages{};
  std::int64_t clock_error = 0;  // Seconds that wall_time() is ahead.
  bool full = false;
  PoolAccess pool_access = PoolAccess::none;
};

}  // namespace cierzo
