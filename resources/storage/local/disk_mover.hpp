// Moves a disk to another storage class, by way of DISKS/moving/ in that class. Errors and threads
// are as for Disks. (docs/design/STORAGE.md, "Storage classes")
#pragma once
#include <string>

#include "resources/storage/local/qcow2.hpp"

namespace cierzo {

class DiskMover {
 public:
  // `disks` must outlive this object.
  explicit DiskMover(const Disks& disks) : disks_(disks) {}

  // Copies for about `limit`, and switches to the copy if that is complete. It continues where the
  // last call has ended, unless the disk has changed. Precondition: the instance has no VM.
  void advance(const InstanceName& name, const MoveDisk& move,
               Duration limit = std::chrono::minutes(1)) const;
  // Deletes what the instance's moves have left in the available classes.
  void clear(const InstanceName& name) const;
  // Deletes the remains of all moves in one storage class that cannot be continued. Precondition:
  // no move is running.
  void clear_unfinished(const std::string& directory) const;
  // Returns how much of the instance's disk has been copied, from 0 to 100.
  [[nodiscard]] int percent(const InstanceName& name) const;

 private:
  void advance_retained(const InstanceName& name, const MoveDisk& move, Duration limit) const;
  void clear_staging(const std::filesystem::path& staging) const;

  const Disks& disks_;
};

}  // namespace cierzo
