#include "resources/storage/snapshot/qcow2_snapshots.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <utility>
#include <vector>

#include "resources/model/storage/snapshot.hpp"
#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/os/unique_fd.hpp"
#include "resources/storage/local/disk_check.hpp"
#include "resources/storage/local/disk_format.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"
#include "resources/storage/local/volume_files.hpp"

namespace cierzo {
namespace {

// The layout is that of docs/interop/qcow2.txt in QEMU, with the cluster size of our disks.
constexpr std::uint64_t qcow2_cluster_bits = 16, qcow2_cluster_bytes = 1 << qcow2_cluster_bits;
constexpr std::uint64_t l2_entries = qcow2_cluster_bytes / 8;
constexpr std::uint64_t l1_size_max = 4 << 20, snapshot_count_max = 65536;  // QEMU's limits.
constexpr std::uint64_t not_shared_flag = 1ULL << 63, compressed_flag = 1ULL << 62, zero_flag = 1;
constexpr std::size_t qcow2_header_bytes = 80, snapshot_entry_bytes = 40;
constexpr int listing_attempts = 3;

constexpr std::uint64_t discard_steps_max = 200'000'000;  // Freed clusters times their fragments.

constexpr std::uint64_t marked_bytes_max = 1 << 30;  // For one command of qemu-io.
constexpr std::size_t marked_ranges_max = 500'000;   // Marking them takes about 10 s.
constexpr auto marking_limit = std::chrono::minutes(5);

std::uint64_t big_endian(const std::string& bytes, std::size_t offset, std::size_t count) {
  std::uint64_t number = 0;
  for (std::size_t i = 0; i < count; ++i)
    number = number << 8 | static_cast<unsigned char>(bytes.at(offset + i));
  return number;
}

// The present state of a file, or one of its snapshots.
struct Qcow2State {
  std::uint64_t l1_offset = 0, l1_size = 0, disk_bytes = 0;
  std::uint64_t position = 0;  // In the table of snapshots, to which QEMU appends.
};

class Qcow2Reader {
 public:
  explicit Qcow2Reader(const std::string& path)
      : path_(path), file_(::open(path.c_str(), O_RDONLY | O_CLOEXEC)) {
    if (!file_) refuse_errno(path);
    header_ = read(0, qcow2_header_bytes);
  }

  [[nodiscard]] Qcow2State present() const {
    return {big_endian(header_, 40, 8), big_endian(header_, 36, 4), big_endian(header_, 24, 8)};
  }

  // Returns none if the table was replaced while it was read.
  [[nodiscard]] std::optional<std::map<std::string, Qcow2State>> snapshots() const {
    std::map<std::string, Qcow2State> found;
    const std::uint64_t count = format_of(path_) == "qcow2" ? big_endian(header_, 60, 4) : 0;
    std::uint64_t at = big_endian(header_, 64, 8);
    for (std::uint64_t i = 0; i < std::min(count, snapshot_count_max); ++i) {
      const std::string entry = read(at, snapshot_entry_bytes + 16);
      const std::uint64_t extra = big_endian(entry, 36, 4), name_bytes = big_endian(entry, 14, 2);
      const std::uint64_t name_at = at + snapshot_entry_bytes + extra + big_endian(entry, 12, 2);
      found[read(name_at, name_bytes)] = {big_endian(entry, 0, 8), big_endian(entry, 8, 4),
                                          extra < 16 ? 0 : big_endian(entry, 48, 8), i};
      at = (name_at + name_bytes + 7) / 8 * 8;
    }
    if (count > 0 && read(0, qcow2_header_bytes) != header_) return std::nullopt;
    return found;
  }

  // Returns `wanted` entries of a table that has `size`. Those that it lacks are 0.
  [[nodiscard]] std::vector<std::uint64_t> table(std::uint64_t offset, std::uint64_t size,
                                                 std::uint64_t wanted) const {
    std::vector<std::uint64_t> entries(wanted);
    const std::string bytes = read(offset, offset == 0 ? 0 : 8 * std::min(size, wanted));
    for (std::size_t i = 0; i < bytes.size() / 8; ++i)
      entries[i] = big_endian(bytes, 8 * i, 8) & ~not_shared_flag;
    return entries;
  }

  // Like QEMU, it reads zeros beyond the end of the file. QEMU bypasses the page cache, which may
  // therefore have older content.
  [[nodiscard]] std::string read(std::uint64_t offset, std::size_t count) const {
    std::string bytes(count, '\0');
    if (count >= qcow2_cluster_bytes) {
      ::posix_fadvise(file_.get(), static_cast<off_t>(offset), static_cast<off_t>(count),
                      POSIX_FADV_DONTNEED);
    }
    if (::pread(file_.get(), bytes.data(), count, static_cast<off_t>(offset)) < 0)
      refuse_errno(path_);
    return bytes;
  }

 private:
  std::string path_;
  UniqueFd file_;
  std::string header_;
};

void copy_bitmap(const std::string& name, const std::string& from, const std::string& to) {
  run_disk_tool({"qemu-img", "bitmap", "--add", "-g", "64k", "--merge", name, "-b",
                 without_image(from), "-F", "qcow2", "-f", "qcow2", "--", without_image(to), name},
                qemu_img_limit, "cannot copy the bitmap " + name);
}

// Copies the file's valid bitmaps to an empty disk, and returns their names. No program sets bits,
// but writes to that disk do.
std::vector<std::string> save_bitmaps(const std::string& path, const std::string& snapshot,
                                      const std::string& scratch) {
  std::vector<std::string> names;
  for (const auto& [name, is_valid] : read_metadata_of(path).bitmaps) {
    if (is_valid) names.push_back(name);
  }
  const auto changes = names.empty() ? std::nullopt : find_changes_since(path, snapshot);
  if (!changes || changes->size() > marked_ranges_max) return {};
  create_qcow2(scratch, nullptr, virtual_size(path), scratch);
  for (const std::string& name : names) copy_bitmap(name, path, scratch);
  std::string commands;
  for (const Extent& range : *changes) {
    for (std::uint64_t done = 0; done < range.length; done += marked_bytes_max) {
      commands += "write -q -z " + std::to_string(range.offset + done) + " " +
                  std::to_string(std::min(range.length - done, marked_bytes_max)) + "\n";
    }
  }
  run_disk_tool({"qemu-io", "-f", "qcow2", "-t", "unsafe", without_image(scratch)}, marking_limit,
                "cannot mark the changed blocks", commands);
  return names;
}

}  // namespace

std::set<std::string> list_snapshots(const std::string& path) {
  for (int attempt = 0; attempt < listing_attempts; ++attempt) {
    const auto snapshots = Qcow2Reader(path).snapshots();
    if (!snapshots) continue;
    std::set<std::string> names;
    for (const auto& entry : *snapshots) names.insert(entry.first);
    return names;
  }
  refuse("the snapshots of " + path + " keep changing");
}

// QEMU never overwrites a table or a cluster that a snapshot uses, so equal entries mean equal
// data.
std::optional<Extents> find_changes_since(const std::string& path, const std::string& snapshot) {
  const Qcow2Reader file(path);
  const Qcow2State now = file.present(), then = file.snapshots().value().at(snapshot);
  if (!has_standard_layout(path) || now.disk_bytes != then.disk_bytes || now.l1_size > l1_size_max)
    return std::nullopt;
  const auto tables_now = file.table(now.l1_offset, now.l1_size, now.l1_size);
  const auto tables_then = file.table(then.l1_offset, then.l1_size, now.l1_size);
  Extents changes;
  for (std::size_t i = 0; i < tables_now.size(); ++i) {
    if (tables_now[i] == tables_then[i]) continue;
    const auto clusters_now = file.table(tables_now[i], l2_entries, l2_entries);
    const auto clusters_then = file.table(tables_then[i], l2_entries, l2_entries);
    for (std::size_t j = 0; j < l2_entries; ++j) {
      const std::uint64_t offset = (i * l2_entries + j) * qcow2_cluster_bytes;
      if (clusters_now[j] != clusters_then[j] && offset < now.disk_bytes)
        append_extent(changes, {offset, std::min(qcow2_cluster_bytes, now.disk_bytes - offset)});
    }
  }
  return changes;
}

SnapshotBlocks read_snapshot_blocks(const std::string& path, const SnapshotRequest& request) {
  const Qcow2Reader file(path);
  const auto all = file.snapshots();
  const auto find = [&](const std::string& id) {
    if (!all || !all->contains(snapshot_tag(id)))
      refuse("the snapshots of " + path + " have changed");
    return all->at(snapshot_tag(id));
  };
  SnapshotBlocks found;
  if (request.snapshot.empty()) {
    for (const std::string& tag : list_snapshots(path)) {
      if (tag.starts_with(snapshot_tag_prefix))
        found.snapshots.push_back(tag.substr(snapshot_tag_prefix.size()));
    }
    std::ranges::sort(found.snapshots, {},
                      [&](const std::string& id) { return find(id).position; });
    found.file_bytes = allocated_size(path);
    return found;
  }
  require_standard_layout(path);
  const Qcow2State wanted = find(request.snapshot);
  const Qcow2State base = request.base.empty() ? Qcow2State{} : find(request.base);
  const std::uint64_t tables = std::min(std::max(wanted.l1_size, base.l1_size), l1_size_max);
  const auto wanted_tables = file.table(wanted.l1_offset, wanted.l1_size, tables);
  const auto base_tables = file.table(base.l1_offset, base.l1_size, tables);
  const std::uint64_t first = request.offset / qcow2_cluster_bytes;
  for (std::uint64_t i = first / l2_entries; i < tables; ++i) {
    if (wanted_tables[i] == base_tables[i]) continue;
    const auto clusters = file.table(wanted_tables[i], l2_entries, l2_entries);
    const auto base_clusters = file.table(base_tables[i], l2_entries, l2_entries);
    for (std::uint64_t j = i == first / l2_entries ? first % l2_entries : 0; j < l2_entries; ++j) {
      if (clusters[j] == base_clusters[j]) continue;
      const std::uint64_t offset = (i * l2_entries + j) * qcow2_cluster_bytes;
      if (found.stored.size() == stored_blocks_max ||
          found.zeroed.size() + found.unwritten.size() == listed_blocks_max) {
        found.next = offset;
        return found;
      }
      if ((clusters[j] & compressed_flag) != 0) refuse(path + " has compressed clusters");
      if ((clusters[j] & zero_flag) != 0) {
        found.zeroed.push_back(offset);
      } else if (clusters[j] == 0) {
        found.unwritten.push_back(offset);
      } else {
        found.stored.push_back(offset);
        found.data += file.read(clusters[j], qcow2_cluster_bytes);
      }
    }
  }
  return found;
}

// Clusters that another snapshot keeps are counted too.
bool can_return_space(const std::string& path, const std::string& snapshot) {
  bool is_quick = false;
  (void)guarded([&] {
    const Qcow2Reader file(path);
    const Qcow2State now = file.present(), then = file.snapshots().value().at(snapshot);
    if (!has_standard_layout(path) || then.l1_size > l1_size_max) return;
    const auto tables_now = file.table(now.l1_offset, now.l1_size, then.l1_size);
    const auto tables_then = file.table(then.l1_offset, then.l1_size, then.l1_size);
    std::uint64_t freed = 0, fragments = 0, next = 0;
    for (std::size_t i = 0; i < tables_then.size(); ++i) {
      if (tables_now[i] == tables_then[i]) continue;
      const auto clusters_now = file.table(tables_now[i], l2_entries, l2_entries);
      const auto clusters_then = file.table(tables_then[i], l2_entries, l2_entries);
      for (std::size_t j = 0; j < l2_entries; ++j) {
        const std::uint64_t cluster = clusters_then[j] >> qcow2_cluster_bits;
        if (cluster == 0 || cluster == clusters_now[j] >> qcow2_cluster_bits) continue;
        ++freed;
        if (std::exchange(next, cluster + 1) != cluster) ++fragments;
      }
      if (freed * fragments > discard_steps_max) return;
    }
    is_quick = true;
  });
  return is_quick;
}

// QEMU applies no snapshot to a file with bitmaps, so they wait in another file.
void roll_back_file(const std::string& path, const std::string& snapshot, bool keeps_bitmaps) {
  const std::string scratch = path + ".bitmaps";
  std::vector<std::string> saved;
  remove_file(scratch);
  if (keeps_bitmaps) (void)guarded([&] { saved = save_bitmaps(path, snapshot, scratch); });
  const Outcome applied = guarded([&] {
    remove_bitmaps(path);
    apply_snapshot(path, snapshot);
    const Outcome copied = guarded([&] {
      for (const std::string& name : saved) copy_bitmap(name, scratch, path);
    });
    if (!copied.ok()) remove_bitmaps(path);
  });
  remove_file(scratch);
  require_ok(applied);
}

// No lock is needed, because QEMU never overwrites what a snapshot uses. qemu-img reads as many
// bytes as the disk has now, whatever the size of the snapshot is.
void export_snapshot(const std::string& path, const std::string& snapshot, const std::string& to,
                     const TaskControl& control) {
  const auto require_size = [&] {
    const auto all = Qcow2Reader(path).snapshots();
    if (!all || !all->contains(snapshot)) refuse("the snapshots of " + path + " have changed");
    return all->at(snapshot).disk_bytes;
  };
  const std::uint64_t bytes = require_size();
  if (bytes > virtual_size(path))
    refuse("a rollback has made the disk smaller than the snapshot; start its VM once");
  write_whole_file(to, "");
  run_to_end({"qemu-img", "convert", "-U", "-l", "snapshot.name=" + snapshot, "-f", "qcow2", "-O",
              "raw", chain_name(read_chain(path)), to},
             control, std::filesystem::path(to).parent_path());
  std::filesystem::resize_file(to, require_size());
}

}  // namespace cierzo
