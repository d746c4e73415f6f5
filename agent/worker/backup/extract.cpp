// Takes a file or a directory out of a disk in a backup, and hands it to the client in pieces.
#include <algorithm>
#include <filesystem>
#include <optional>

#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"
#include "agent/worker/backup/tasks.hpp"
#include "manifests/join.hpp"
#include "resources/backup/extract/guest_files.hpp"
#include "resources/backup/extract/mounted_disk.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

// The agent's main loop copies each piece, so a larger one would delay its other work.
constexpr std::size_t file_piece_bytes = 512 << 10;
constexpr std::size_t file_part_overhead_bytes = 128, file_hole_bytes_min = 4096;

class PieceWriter {
 public:
  explicit PieceWriter(RunningTask& running) : running_(running) {}

  void begin(const GuestEntry& entry) {
    api::FilePiece::Part& part = add_part();
    part.set_path(entry.path);
    part.set_directory(entry.is_directory);
    part.set_mode(entry.mode);
    part.set_modified(entry.modified);
    size_ += entry.path.size();
    if (!entry.is_directory) ++files;
  }

  void append(std::string_view data) {
    bytes += data.size();
    const bool is_hole = data.size() >= file_hole_bytes_min && is_all_zeros(data);
    api::FilePiece::Part* part = piece_.mutable_parts(piece_.parts_size() - 1);
    if (!is_hole && (part->zeros() > 0 || size_ >= file_piece_bytes)) {
      part = &add_part();
      part->set_continued(true);
    }
    if (is_hole) return part->set_zeros(part->zeros() + api::to_number(data.size()));
    part->mutable_data()->append(data);
    size_ += data.size();
  }

  void send(bool is_last) {
    piece_.set_last(is_last);
    running_.send_result(api::to_request_json(piece_), is_last);
    piece_.Clear();
    size_ = 0;
  }

  std::uint64_t files = 0, bytes = 0;

 private:
  api::FilePiece::Part& add_part() {
    if (size_ >= file_piece_bytes) send(false);
    size_ += file_part_overhead_bytes;
    return *piece_.add_parts();
  }

  RunningTask& running_;
  api::FilePiece piece_;
  std::size_t size_ = 0;
};

std::string choose_instance(const StoredBackup& stored, const std::string& wanted) {
  std::vector<std::string> names;
  for (const auto& [index, part] : stored.parts) {
    if (!part.instance.empty()) names.push_back(part.instance);
  }
  if (wanted.empty() && names.size() == 1) return names.front();
  if (std::ranges::count(names, wanted) > 0) return wanted;
  refuse("backup " + stored.id + " has the disks of " + manifests::join(names, ", ") +
         "; name one of them as INSTANCE:PATH");
}

// True if the normalized `path` is the directory or lies below it.
bool is_within(const std::string& path, const std::string& directory) {
  return directory == "/" || (path + "/").starts_with(directory + "/");
}

// Returns the disk that has the path, and makes the path relative to that disk's file system.
const backup::Manifest::Disk& choose_disk(const TaskContext& context, OpenBackup& opened,
                                          const std::string& instance, std::string& path) {
  const backup::Manifest& manifest = opened.manifest_of(instance);
  const auto find_disk = [&](const std::string& name) {
    return std::ranges::find(manifest.disks(), name, &backup::Manifest::Disk::volume);
  };
  std::string volume = context.task.extraction().volume();
  if (volume.empty()) {
    const DesiredResource desired = read_saved_desired(manifest.declaration());
    std::string mount;
    for (const auto& [name, declared] : require_instance(desired, instance).volumes) {
      if (declared.mount.empty() || find_disk(name) == manifest.disks().end()) continue;
      if (is_within(path, declared.mount)) {
        if (declared.mount.size() <= mount.size()) continue;
        volume = name;
        mount = declared.mount;
      } else if (is_within(declared.mount, path)) {
        context.control.warn("the volume " + name + " is left out; extract " + declared.mount +
                             " by itself");
      }
    }
    path = path == mount ? "/" : path.substr(mount.size());
  }
  const auto found = find_disk(volume);
  if (found != manifest.disks().end()) return *found;
  refuse("backup " + opened.stored().id + " does not have " + describe_disk(instance, volume));
}

}  // namespace

void extract_files(const TaskContext& context, RunningTask& running) {
  const backup::Extraction& wanted = context.task.extraction();
  const WorkDirectory directory(context.driver, context.task.id());
  OpenBackup opened(context);
  const std::string id = opened.stored().id;
  *context.result.add_backups() = to_listed(opened.stored());
  const std::string instance = choose_instance(opened.stored(), wanted.instance());
  std::string path = std::filesystem::path(wanted.path()).lexically_normal();
  if (path.size() > 1 && path.back() == '/') path.pop_back();
  const backup::Manifest::Disk& stored = choose_disk(context, opened, instance, path);
  const std::string what = describe_disk(instance, stored.volume());

  context.control.begin_step("opening " + what);
  ConfinedDisk disk{directory.path + "/disk.raw", directory.path + "/root"};
  make_private_directory(disk.root);
  std::optional<MountedDisk> mounted;
  const Outcome mount = guarded([&] {
    const LayeredDisk layers{"backup=" + id,
                             stored.snapshot(),
                             {stored.layers().begin(), stored.layers().end()},
                             stored.bytes()};
    disk.file = mounted.emplace(context.repository, layers, directory.path, context.control).file();
    disk.prefix = mounted->prefix();
  });
  if (!mount.ok()) {
    opened.fetch_raw_disk(instance, stored, disk.file);
    context.control.warn("the whole disk was fetched, because it could not be mounted (" +
                         mount.text + "); install the package fuse3");
  }

  PieceWriter writer(running);
  GuestFiles files;
  std::uint64_t skipped = 0;
  const Outcome outcome = guarded([&] {
    files = find_guest_files(disk, path, wanted.partition(), context.control);
    skipped = read_guest_files(disk, files,
                               {[&](const GuestEntry& entry) { writer.begin(entry); },
                                [&](std::string_view data) { writer.append(data); }},
                               context.control);
  });
  context.control.check();
  if (!outcome.ok()) {
    if (mounted) mounted->check();
    refuse(path + " in " + what + ": " + outcome.text);
  }
  writer.send(true);
  if (skipped > 0) {
    context.control.warn("links and special files are not extracted; skipped: " +
                         std::to_string(skipped));
  }
  context.result.set_message(
      "extracted " + counted(writer.files, "file") + " (" + format_bytes(writer.bytes) + ") from " +
      (files.partition == 0 ? "" : "partition " + std::to_string(files.partition) + " of ") + what +
      " in backup " + id);
}

}  // namespace cierzo
