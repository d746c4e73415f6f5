#include "resources/storage/replica/replica_directory.hpp"

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <iomanip>
#include <sstream>

#include "resources/os/files.hpp"
#include "resources/storage/image_format.hpp"
#include "resources/storage/local/disk_check.hpp"
#include "resources/storage/local/qcow2.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"
#include "resources/storage/local/volume_files.hpp"
#include "resources/storage/replica/nbd_server.hpp"

namespace cierzo {
namespace {

constexpr const char* marker_file = "/replica";     // One line with the members in their order.
constexpr const char* closed_file = "/closed";      // The identity() when the server ended.
constexpr const char* in_order_file = "/in-order";  // Empty.
constexpr const char* progress_file = "/progress";  // A count, and the identity() at that count.
constexpr const char* history_file = "/history";

std::uint64_t progress_count(const std::string& text) {
  std::uint64_t count = 0;
  std::istringstream(text) >> count;
  return count;
}

}  // namespace

void require_plain_header(const std::string& volume, const std::string& path) {
  const auto links = read_qcow2_links(first_bytes(path, image_header_bytes));
  if (links && (links->has_data_file || (links->has_backing_file && !volume.empty())))
    refuse(FailureKind::unfit, path + " is damaged: its header names another file");
}

std::string ReplicaDirectory::file(const std::string& volume) const {
  return path + (volume.empty() ? "/disk.qcow2" : "/volumes/" + volume + ".qcow2");
}

VolumePaths ReplicaDirectory::files() const {
  VolumePaths found = volumes_in(path + "/volumes");
  found[""] = file("");
  return found;
}

std::string ReplicaDirectory::changes_path(const std::string& volume) const {
  return path + "/changes-" + nbd_export_name(volume);
}

// An unreadable marker must not count as missing, because a directory without one is replaced and
// deleted.
std::optional<ReplicaMarker> ReplicaDirectory::marker() const {
  const std::string name = path + marker_file;
  std::ifstream in(name);
  if (!in && (errno == ENOENT || errno == ENOTDIR)) return std::nullopt;
  if (!in) refuse_errno(name);
  ReplicaMarker read;
  unsigned method = 0;
  in >> read.resource >> read.port >> read.reserved_bytes >> method >> read.base >> read.reverts >>
      read.unverified >> read.complete;
  if (in.bad()) refuse("cannot read " + name);
  if (!in) refuse(name + " is damaged");  // store() never leaves a part of a marker.
  read.method = std::min(static_cast<SyncMethod>(method & 3), SyncMethod::comparison);
  return read;
}

void ReplicaDirectory::store(const ReplicaMarker& marker) const {
  std::ostringstream text;
  text << marker.resource << ' ' << marker.port << ' ' << marker.reserved_bytes << ' '
       << static_cast<unsigned>(marker.method) << ' ' << marker.base << ' ' << marker.reverts << ' '
       << marker.unverified << ' ' << marker.complete << '\n';
  write_whole_file(path + marker_file, text.str());
}

std::string ReplicaDirectory::identity() const {
  std::string text;
  for (const auto& [volume, file] : files()) {
    const std::string with_inode = file_identity(file);
    text += with_inode.substr(0, with_inode.rfind('-')) + "\n";
  }
  return text;
}

// The marks reach the disk long before the file that counts them, which is not synced. A power cut
// therefore seldom looks like a rollback, and then costs only a comparison.
void ReplicaDirectory::note_progress() const {
  const std::string noted = file_text(path + progress_file);
  if (noted.ends_with("\n" + identity())) return;
  const std::string count = std::to_string(progress_count(noted) + 1);
  for (const auto& [volume, file] : files()) {
    // The time of the last write is kept, because it shows an idle volume.
    const auto written = std::filesystem::last_write_time(file);
    write_mark(file, count);
    std::filesystem::last_write_time(file, written);
  }
  // Truncating the file would make some file systems write it at once.
  std::fstream out(path + progress_file,
                   noted.empty() ? std::ios::out : std::ios::in | std::ios::out);
  out << count << '\n' << identity();
}

void ReplicaDirectory::note_closed(bool in_order) const {
  if (!marker() || path_exists(path + closed_file)) return;
  repair_after_snapshot_change(files());
  // A full file system must not fail the step.
  (void)guarded([&] {
    if (in_order) std::ofstream{path + in_order_file};
    write_whole_file(path + closed_file, identity());
  });
}

void ReplicaDirectory::reopen() const {
  for (const char* name : {closed_file, in_order_file, progress_file}) remove_file(path + name);
}

bool ReplicaDirectory::was_closed_in_order() const {
  return path_exists(path + in_order_file) && path_exists(path + closed_file);
}

void ReplicaDirectory::require_unchanged() const {
  const std::string closed = file_text(path + closed_file);
  if (closed.empty() || closed == identity()) return;
  refuse(FailureKind::unfit,
         "the replica was changed while it was closed; to use it anyway, remove " + path +
             closed_file);
}

void ReplicaDirectory::require_plain_headers() const {
  for (const auto& [volume, file] : files()) require_plain_header(volume, file);
}

bool ReplicaDirectory::is_rolled_back() const {
  const std::uint64_t count = progress_count(file_text(path + progress_file));
  return std::ranges::any_of(
      files(), [&](const auto& entry) { return progress_count(read_mark(entry.second)) < count; });
}

// The primary counts a flush only while its VM runs, and the replica has every write.
CopyHistory ReplicaDirectory::describe_as_earlier_copy() const {
  CopyHistory found;
  (void)guarded([&] {
    require_unchanged();
    const ReplicaMarker noted = marker().value_or(ReplicaMarker{});
    if (!noted.complete || is_rolled_back()) return;
    found = {.generation = noted.base, .has_crashed = !was_closed_in_order()};
    const auto flushed = std::filesystem::last_write_time(path + "/" + flush_count_name);
    for (const auto& [volume, file] : files()) {
      found.volumes.insert(volume);
      if (std::filesystem::last_write_time(file) < flushed) found.idle.insert(volume);
    }
  });
  return found;
}

CopyHistory ReplicaDirectory::history() const {
  std::istringstream in(file_text(path + history_file));
  CopyHistory read;
  in >> read.generation >> read.has_crashed;
  bool is_idle = false;
  for (std::string volume; in >> std::quoted(volume) >> is_idle;) {
    read.volumes.insert(volume);
    if (is_idle) read.idle.insert(volume);
  }
  return read;
}

void ReplicaDirectory::note_history(const CopyHistory& history) const {
  std::ofstream out(path + history_file);
  out << history.generation << ' ' << history.has_crashed << '\n';
  for (const std::string& volume : history.volumes)
    out << std::quoted(volume) << ' ' << history.idle.contains(volume) << '\n';
}

void ReplicaDirectory::remove() const {
  stop_nbd_server(path);
  remove_file(path + marker_file);
  remove_tree(path);
}

}  // namespace cierzo
