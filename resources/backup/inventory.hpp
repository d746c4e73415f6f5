// Derives the backups of a repository from the tags of its snapshots, and decides which of them
// retention removes. The tags are a stored format (docs/design/BACKUPS.md). Pure.
#pragma once
#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "resources/backup/policy.hpp"

namespace cierzo {

// A snapshot of restic.
struct StoredSnapshot {
  std::string id;
  std::vector<std::string> tags, paths;
};

// The tags that all snapshots of one backup share.
struct BackupLabel {
  std::string id, resource, cluster;
  std::int64_t time = 0;  // Seconds since 1970.
  bool manual = false;    // No schedule made it.
  std::string lineage{};  // The lineage changes when the resource starts again with empty disks.
  // The position among the backups of one cluster. They are ordered by it, because `time` may be
  // wrong.
  std::int64_t sequence = 0;
  unsigned clock_epoch = 0;     // The times of two backups are comparable only if this is equal.
  std::string origin{};         // The name of a host that made it, which tells clusters apart.
  std::string only_instance{};  // Set for a partial backup, which was made of one instance.
};

// Names a cluster for an administrator: "3fa9c1d2 (host node1)".
[[nodiscard]] inline std::string describe_cluster(const std::string& id,
                                                  const std::string& origin) {
  return id.substr(0, 8) + (origin.empty() ? "" : " (host " + origin + ")");
}

// The snapshot that completes one part of a backup.
struct PartLabel {
  unsigned index = 0, count = 1;
  std::string instance{};  // Empty if the part has only images.
  std::uint64_t bytes = 0;
  bool frozen = true;
  std::vector<std::string> disks{};    // The snapshots of its disks; a prefix of each ID suffices.
  std::vector<std::string> missing{};  // StoredBackup::missing. Only the first part has it.
};

inline constexpr const char* wrong_password_problem = "does not accept the password";

// The entries of StoredBackup::missing are one of these words and a name.
inline constexpr const char* missing_vm = "VM ";
inline constexpr const char* missing_disk = "disk ";
inline constexpr const char* missing_image = "image ";

// True if the entries of StoredBackup::missing name a VM.
[[nodiscard]] bool lacks_vm(const auto& missing) {
  return std::ranges::any_of(
      missing, [](const std::string& entry) { return entry.starts_with(missing_vm); });
}

// Returns when the last backup of a backup::History was made or, if that lacks VMs, the oldest of
// their last ones. The result is 0 if there is none.
[[nodiscard]] std::int64_t all_vms_saved_at(const auto& history) {
  std::int64_t oldest = history.last_at();
  for (const std::string& entry : history.missing()) {
    if (!entry.starts_with(missing_vm)) continue;
    const auto saved = std::ranges::find_if(
        history.saved(), [&](const auto& vm) { return missing_vm + vm.instance() == entry; });
    oldest = std::min(oldest, saved == history.saved().end() ? 0 : saved->at());
  }
  return oldest;
}

// Returns "it lacks the VM shop-db-2, the disk /dev/sdb". A long list is abridged.
[[nodiscard]] std::string describe_missing(const std::vector<std::string>& missing);

// `name` is "INSTANCE" or "INSTANCE.VOLUME", for whoever restores the disk without Cierzo.
[[nodiscard]] std::vector<std::string> disk_tags(const BackupLabel& backup,
                                                 const std::string& name);
[[nodiscard]] std::vector<std::string> part_tags(const BackupLabel& backup, const PartLabel& part);
[[nodiscard]] std::vector<std::string> verification_tags(const BackupLabel& backup, bool passed,
                                                         std::int64_t at);

struct StoredPart : PartLabel {
  StoredSnapshot snapshot{};
};

struct StoredBackup : BackupLabel {
  // True if the repository has every part with all of its disks. Only then is the backup usable.
  bool complete = false;
  std::map<unsigned, StoredPart> parts{};       // By index.
  std::int64_t verified_at = 0, failed_at = 0;  // The last verification with each result, or 0.
  std::vector<std::string> snapshots{};         // The IDs of all that belong to it.
  std::string owner{};  // The present name of `resource`, which may have been renamed since.
  // What the backup should have, but was made without. It is *whole* if this is empty. Users see
  // any other as incomplete, and do not see a backup that is not `complete` at all.
  std::vector<std::string> missing{};
};

// A former name of a resource. The backups that have it in their tags, and that the cluster made
// before the rename, belong to that resource.
struct BackupAlias {
  std::string name, cluster;
  std::int64_t until = 0;  // Above their BackupLabel::sequence, and below no later one.
  std::string owner{};
};

// Returns the backups, also incomplete ones, the oldest first. Those of one resource and
// cluster are in the order in which they were made, whatever their times say. Foreign snapshots are
// ignored.
[[nodiscard]] std::vector<StoredBackup> find_backups(const std::vector<StoredSnapshot>& snapshots,
                                                     const std::vector<BackupAlias>& aliases = {});

// True when the backup has the disks of the instance.
[[nodiscard]] bool has_instance(const StoredBackup& backup, const std::string& instance);

// Returns the backups that can be the newest one of the instance, or of the whole resource for an
// empty name. A partial backup counts only for its own instance.
[[nodiscard]] std::vector<StoredBackup> backups_of(std::vector<StoredBackup> backups,
                                                   const std::string& instance);

// Returns the candidates for a restore that names no backup: the newest complete one of `cluster`,
// or else that of each other cluster. `backups` are those of one resource, the oldest first.
[[nodiscard]] std::vector<StoredBackup> find_newest_backups(
    const std::vector<StoredBackup>& backups, const std::string& cluster);

struct PruneScope {
  std::string cluster, lineage;
  bool scheduled = false, all_clusters = false;
};

// False if the pruning must neither remove nor count the backup. A schedule prunes only what it
// has made itself from the current disks.
[[nodiscard]] bool is_in_scope(const StoredBackup& backup, const PruneScope& scope);

// Returns the backups that `keep` does not keep, and old incomplete ones. `backups` are
// those of one resource, the oldest first. The newest backup and the newest verified one are always
// kept. Periods are in UTC, and weeks begin on Monday. A period that a jump of the clock has begun
// is not counted. A partial backup is counted among the backups of its instance, and makes no
// backup expire that has other instances. No backup expires in favor of one that lacks more.
[[nodiscard]] std::vector<StoredBackup> find_expired_backups(
    const std::vector<StoredBackup>& backups, const KeepCounts& keep);

// Removes from `expired` the newest backup of each instance that would otherwise have none in
// `backups`, such as one that a scale-in has removed.
void spare_last_backups(const std::vector<StoredBackup>& backups,
                        std::vector<StoredBackup>& expired);

}  // namespace cierzo
