// The persistent dirty bitmaps and the internal snapshots of a qcow2 file that no process writes
// to. The functions block, and throw Refused.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>

#include "resources/common/ids.hpp"

namespace cierzo {

struct Qcow2Metadata {
  // By name. A bitmap is valid if it has recorded every write: QEMU has closed the file in order.
  std::map<std::string, bool> bitmaps;
  std::set<std::string> snapshots;
};
// With `may_be_open`, a process may write to the file, and only its snapshots are reliable.
[[nodiscard]] Qcow2Metadata read_metadata_of(const std::string& path, bool may_be_open = false);

// The name of the bitmap that covers the differences from the copy of that generation.
// (rule 25.11: dirty bitmaps)
[[nodiscard]] inline std::string replica_bitmap(std::uint64_t generation) {
  return "cz-" + std::to_string(generation);
}

inline constexpr const char* backup_bitmap_prefix = "cierzo-backup-";
// The name of the bitmap with the writes since the backup with that mark (docs/design/BACKUPS.md).
// It includes the volume, so that the file of one volume cannot pass for that of another.
[[nodiscard]] inline std::string backup_bitmap(const std::string& mark, const std::string& volume) {
  return backup_bitmap_prefix + mark + (volume.empty() ? "" : "-" + volume);
}

// Adds an empty bitmap that records the writes from now on.
void add_bitmap(const std::string& path, const std::string& name);
// Removes all bitmaps, even damaged ones. It costs one read if there is none.
void remove_bitmaps(const std::string& path);
// Removes the backup bitmaps that a crash has left invalid, because QEMU cannot resize a disk with
// one. If a damaged bitmap keeps QEMU from opening the file, all are given up. Other errors are
// ignored.
void remove_invalid_backup_bitmaps(const std::string& path);
// Makes QEMU ignore all bitmaps, which leaks their clusters, and changes nothing else. Returns
// false if there were none.
bool make_qemu_ignore_bitmaps(const std::string& path);
// Must precede `qemu-img check -r`, which would otherwise erase the file's snapshots (pitfall L23:
// repair erases snapshots). It removes all bitmaps, and refuses if QEMU cannot open the file for
// writing.
void prepare_for_repair(const std::string& path);

// False also for a file that cannot be read. It costs one read.
[[nodiscard]] bool has_internal_snapshots(const std::string& path);
// The next three take time in proportion to the file's metadata: 0.5 s for 100 GiB of data.
void create_snapshot(const std::string& path, const std::string& name);
// Gives the file the content of the snapshot. Precondition: it has no bitmaps.
void apply_snapshot(const std::string& path, const std::string& name);
// Succeeds when there is no such snapshot. The file reuses the space. `returns_space` gives it to
// the file system, which is quick only if can_return_space() says so.
void delete_snapshot(const std::string& path, const std::string& name, bool returns_space = false);

// The suffix of the file beside a root disk that stores the flush counts of its replicas.
inline constexpr const char* flush_counts_suffix = ".flushes";
inline constexpr const char* snapshot_change_suffix = ".changing";

// Marks a disk while its internal snapshots change. A crash in the middle leaves reference counts
// that are too high. That loses no data, but wastes space, and `qemu-img check` reports damage.
class SnapshotChange {
 public:
  // The mark is a file beside the root disk.
  explicit SnapshotChange(const std::string& root) : mark_(root + snapshot_change_suffix) {}
  SnapshotChange(const SnapshotChange&) = delete;
  SnapshotChange& operator=(const SnapshotChange&) = delete;
  ~SnapshotChange();

  // Writes the mark ahead, so that run() need not wait for the disk.
  void announce();
  // The mark stays if `change` throws. Refuses during another change or a repair of the disk.
  void run(const std::function<void()>& change);

 private:
  const std::string mark_;
  bool removes_mark_ = false;
};

// True during SnapshotChange::run() for that root disk, unless it has taken implausibly long.
[[nodiscard]] bool is_changing_snapshots(const std::string& root);

// Waits for a change of the disk's snapshots, and corrects the reference counts if one has left its
// mark. In `files`, the root disk has the empty name. After `limit`, it refuses with `timeout`,
// and the repair goes on. By default, a promotion has the rest of its 60 s to check the files.
void repair_after_snapshot_change(const std::map<std::string, std::string>& files,
                                  Duration limit = std::chrono::seconds(25));

}  // namespace cierzo
