// The storage driver of a fake host: overlays, the retention area and external storage. It follows
// the production rules (disk_rules.hpp). FakeProvider's mutex protects it.
#pragma once
#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "resources/storage/disk_rules.hpp"
#include "resources/storage/driver.hpp"

namespace cierzo {

// Reads a raw file that stands for a disk: the numbers of its writes as text.
[[nodiscard]] std::vector<std::uint64_t> read_fake_writes(const std::string& path);

struct FakeDisks final : StorageDriver {
  // The size of the file system, and the space that each retained disk takes.
  static constexpr std::uint64_t disk_space_bytes = 100ULL << 30, retained_bytes = 1ULL << 30;

  struct Volume {
    std::uint64_t bytes = 0;
    std::vector<std::uint64_t> data{};
  };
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
    std::map<std::string, Volume> volumes{};
    std::set<std::string> attached{};  // The volumes of its last VM.
    bool has_root = true;
    // Dirty bitmaps by generation: the position in `data` from which that copy may differ.
    std::map<std::uint64_t, std::size_t> bitmaps{};
    bool is_moved_away = false;  // Polls report it as a lost file of its VM.
    std::map<std::string, std::vector<std::uint64_t>> snapshots{};  // The `data` of each, by ID.
    std::string rolled_back{};                                      // As in SnapshotHolder.

    void write(std::uint64_t write, bool flush) {
      for (auto& [generation, first] : bitmaps) first = std::min(first, data.size());
      data.push_back(write);
      unflushed = flush ? 0 : unflushed + 1;
    }
    [[nodiscard]] DiskSample sample() const;
    void lose_unflushed() { data.resize(data.size() - std::exchange(unflushed, 0)); }
  };
  struct Retained {
    RetainedDisk listed;
    Overlay overlay;
    RetentionCause cause = RetentionCause::replaced;
  };

  FakeDisks(const std::function<Time()>& clock, std::uint64_t& counter, std::uint64_t image_size)
      : now(clock), changes(counter), image_bytes(image_size) {}

  Outcome purge(const InstanceName& instance, const std::string& id) override;
  std::string identify(const std::string& source, bool mark) override;
  // The devices of a SAN.
  bool allows_late_writes(const std::string& source) override {
    return source.starts_with("/shared/san/");
  }
  void list(DiskInventory& disks) const override;
  // All images have the same content, which is empty.
  Image find_image(const std::string&) const override { return {"/dev/null", "raw", {}}; }
  void prepare(const StartVm& start, const Image& image) override;
  RootDisk root_disk(const StartVm& start, const Image& image) const override;
  std::string disk_id(const InstanceName& name) const override;
  std::string make_seed(const InstanceName&, const std::map<std::string, std::string>&) override {
    return {};
  }
  void note_use(const InstanceName& name, const Incarnation& incarnation) override;
  void remove(const InstanceName& name, Disposal disposal, const RetentionReason& reason) override;
  void restore(const InstanceName& name, const RestoreDisk& restore) override;
  void move(const InstanceName& name, const MoveDisk& move) override;  // It takes two calls.
  std::string read_volume(const VolumeDisk&) const override { return {}; }
  BackupSource backup_source(const Instance&) const override { return {}; }
  void adopt(const Instance& instance, const std::string& id, const FetchedDisks& disks,
             const std::string& reason, const std::string& directory,
             TaskControl& control) override;
  std::uint64_t migrated_disk_size(const InstanceName& name) const override {
    return overlays.contains(name) ? image_bytes : 0;
  }
  std::string migrated_disk_path(const InstanceName& name) const override { return name.value; }
  void prepare_incoming_migration(const Instance& instance, const Image& image,
                                  std::uint64_t bytes) override;
  bool has_incoming_migration(const InstanceName& name) const override {
    return arriving.contains(name);
  }
  std::vector<InstanceName> list_incoming_migrations() const override {
    return {arriving.begin(), arriving.end()};
  }
  void finish_incoming_migration(const InstanceName& name, const std::string&) override {
    arriving.erase(name);
  }

  [[nodiscard]] std::int64_t wall_time() const;

  const std::function<Time()>& now;
  std::uint64_t& changes;  // FakeProvider::changes()
  const std::uint64_t image_bytes;
  std::map<InstanceName, Overlay> overlays{};
  std::vector<Retained> retained{};   // The oldest is first.
  std::set<InstanceName> arriving{};  // Migrations to this host whose VM has not run here yet.
  StorageIdentities identities{};
  std::uint64_t free_bytes = disk_space_bytes, made = 0;
  RetentionAges retention_ages{};
  std::int64_t clock_error = 0;  // Seconds that wall_time() is ahead.
  bool full = false;
  std::map<std::string, bool> mounted{{"", true}};  // By storage class.
  PoolAccess pool_access = PoolAccess::none;

 private:
  void require_mounted(const std::string& storage_class) const;
  [[nodiscard]] InstanceDisks describe(const InstanceName& name) const;
  [[nodiscard]] Overlay make_root(const InstanceName& name, const std::string& image,
                                  const Incarnation& incarnation);
  [[nodiscard]] Overlay take_retained(const InstanceName& name, const std::string& id);
  void set_aside(const InstanceName& name, bool stateful, const Supersession& why);
  void retain_volumes(const InstanceName& name, const std::set<std::string>& volumes,
                      const std::string& reason);
};

}  // namespace cierzo
