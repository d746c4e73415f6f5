// Derives the backups of a repository from the tags of its snapshots, and decides which of them
// retention removes. The tags are a stored format (docs/design/BACKUPS.md). Pure.
#pragma once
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
  std::string lineage{};  // It changes when the resource starts again with empty disks.
};

// The snapshot that completes one part of a backup.
struct PartLabel {
  unsigned index = 0, count = 1;
  std::string instance{};  // Empty if the part has only images.
  std::uint64_t bytes = 0;
  bool frozen = true;
  std::vector<std::string> disks{};  // The snapshots of its disks; a prefix of each ID suffices.
};

[[nodiscard]] std::vector<std::string> disk_tags(const BackupLabel& backup);
[[nodiscard]] std::vector<std::string> part_tags(const BackupLabel& backup, const PartLabel& part);
[[nodiscard]] std::vector<std::string> verification_tags(const BackupLabel& backup, bool passed,
                                                         std::int64_t at);

struct StoredPart : PartLabel {
  StoredSnapshot snapshot{};
};

struct StoredBackup : BackupLabel {
  // Every part is there, with all of its disks. Nothing else counts as a backup.
  bool complete = false;
  std::map<unsigned, StoredPart> parts{};       // By index.
  std::int64_t verified_at = 0, failed_at = 0;  // The last verification with each result, or 0.
  std::vector<std::string> snapshots{};         // The IDs of all that belong to it.
};

// Returns the backups, also incomplete ones, the oldest first. Foreign snapshots are ignored.
[[nodiscard]] std::vector<StoredBackup> find_backups(const std::vector<StoredSnapshot>& snapshots);

struct PruneScope {
  std::string cluster, lineage;
  bool scheduled = false, all_clusters = false;
};

// False if the pruning must neither remove nor count the backup. A schedule prunes only what it
// has made itself from the current disks.
[[nodiscard]] bool is_in_scope(const StoredBackup& backup, const PruneScope& scope);

// Returns the backups that `keep` does not keep, and old incomplete ones. `backups` are
// those of one resource, the oldest first. The newest backup and the newest verified one are always
// kept. Periods are in UTC, and weeks begin on Monday.
[[nodiscard]] std::vector<StoredBackup> find_expired_backups(
    const std::vector<StoredBackup>& backups, const KeepCounts& keep);

}  // namespace cierzo
