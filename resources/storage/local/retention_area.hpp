// The directory where a host keeps superseded disks: DISKS/retained/INSTANCE.ID/, with the disk as
// disk.qcow2, its owner file, its UEFI variables and its external snapshots.
//
// It is on the file system of the disks, so a disk enters and leaves it by one rename. That rename
// is the commit point: a directory without disk.qcow2 is the remains of an interrupted step.
//
// All functions throw Refused. They may run on several threads, but on one per instance.
#pragma once
#include <string>
#include <vector>

#include "resources/model/disk.hpp"
#include "resources/storage/local/owner_file.hpp"

namespace cierzo {

// The files of a disk that is in use.
struct DiskFiles {
  std::string overlay, nvram;
};

class RetentionArea {
 public:
  explicit RetentionArea(const std::string& disks_directory);

  // Ordered by the time of retention, the oldest first.
  [[nodiscard]] std::vector<RetainedDisk> list() const;
  [[nodiscard]] DiskSpace space() const;

  // Moves the disk in. `owner.reason` says why; the time is set here.
  void add(const InstanceName& instance, const DiskFiles& files, DiskOwner owner) const;
  // Moves in a directory that has the form of a retained disk. The ID has 8 hexadecimal digits.
  void adopt(const InstanceName& instance, const std::string& id, const std::string& directory,
             const std::string& reason) const;
  // Moves a disk out. Precondition: there is no file at `to.overlay`.
  void take(const InstanceName& instance, const std::string& id, const DiskFiles& to) const;
  void purge(const InstanceName& instance, const std::string& id) const;

  // Like take() and purge(), these refuse with `not_found` when there is no such disk.
  [[nodiscard]] DiskOwner owner(const InstanceName& instance, const std::string& id) const;
  [[nodiscard]] std::string disk_path(const InstanceName& instance, const std::string& id) const;

  // Deletes the remains of interrupted steps. Precondition: no other call is in progress.
  void clear_unfinished() const;

 private:
  [[nodiscard]] std::string find(const InstanceName& instance, const std::string& id) const;

  std::string disks_, root_;
};

// Seconds since 1970: the clock of RetainedDisk::retained_at.
[[nodiscard]] std::int64_t retention_clock();

}  // namespace cierzo
