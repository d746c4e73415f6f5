// The directory where a host keeps superseded disks: DISKS/retained/INSTANCE.ID/, with the disk as
// disk.qcow2, its owner file, its external snapshots, and its volumes as volumes/VOLUME.qcow2.
//
// Each storage class has one of its own, so a disk enters and leaves it by one rename. That rename
// is the commit point: a directory without disk.qcow2 is the remains of an interrupted step.
// Volumes have a hard link in both places during that rename.
//
// All functions throw Refused. They may run on several threads, but on one per instance.
#pragma once
#include <filesystem>
#include <functional>
#include <string>
#include <vector>

#include "resources/model/storage/disk.hpp"
#include "resources/storage/local/owner_file.hpp"
#include "resources/storage/local/storage_classes.hpp"
#include "resources/storage/local/volume_files.hpp"
#include "resources/storage/retention.hpp"

namespace cierzo {

// The files of a disk that is in use.
struct DiskFiles {
  std::string overlay;
  std::string volumes{};  // The directory of the volumes.
};

class RetentionArea {
 public:
  // `classes` must outlive this object. Only the available ones are used.
  explicit RetentionArea(const StorageClasses& classes) : classes_(classes) {}

  // Ordered by the time of retention, the oldest first. A disk whose owner file cannot be read is
  // left out, and added to `unreadable`.
  [[nodiscard]] std::vector<RetainedDisk> list(UnreadableFiles* unreadable = nullptr) const;
  // Refuses if list() leaves out a disk of the instance.
  void require_readable(const InstanceName& instance) const;

  // Returns what store_ages() has written, as far as it can be read.
  [[nodiscard]] RetentionAges ages() const;
  void store_ages(const RetentionAges& ages) const;

  // Moves the disk in, and links its volumes; the caller removes them or calls
  // unlink_volumes_in_use(). `owner.reason` says why; the time is set here.
  void add(const InstanceName& instance, const DiskFiles& files, DiskOwner owner) const;
  // Moves in a directory that has the form of a retained disk. The ID has 8 hexadecimal digits.
  void adopt(const InstanceName& instance, const std::string& id, const std::string& directory,
             const std::string& reason) const;
  // Links volumes into a directory of their own, with an empty file in place of the root disk.
  void add_volumes(const InstanceName& instance, const VolumePaths& volumes, DiskOwner owner) const;
  // Removes the links to volumes that remain in use, so that no retained disk shares a file.
  void unlink_volumes_in_use(const InstanceName& instance, const VolumePaths& in_use) const;
  // Moves a disk out. Its volumes replace those of the same name. Precondition: there is no file at
  // `to.overlay`.
  void take(const InstanceName& instance, const std::string& id, const DiskFiles& to) const;
  void purge(const InstanceName& instance, const std::string& id) const;

  // Like take() and purge(), these refuse with `not_found` when there is no such disk.
  [[nodiscard]] DiskOwner owner(const InstanceName& instance, const std::string& id) const;
  [[nodiscard]] std::string disk_path(const InstanceName& instance, const std::string& id) const;
  [[nodiscard]] VolumePaths volumes(const InstanceName& instance, const std::string& id) const;

  // Deletes the remains of interrupted steps. Precondition: no other call is in progress.
  static void clear_unfinished(const std::string& disks_directory);

 private:
  // Creates a directory with an owner file. `fill` adds the rest, and disk.qcow2 last.
  void make_entry(const InstanceName& instance, DiskOwner owner,
                  const std::function<void(const std::filesystem::path&)>& fill) const;
  [[nodiscard]] std::string find(const InstanceName& instance, const std::string& id) const;

  const StorageClasses& classes_;
};

// Seconds since 1970: the clock of RetainedDisk::retained_at.
[[nodiscard]] std::int64_t retention_clock();

}  // namespace cierzo
