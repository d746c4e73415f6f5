// The root disks of a host's standbys, each in DISKS/standbys/INSTANCE/, where no rule for the
// instance's own disk sees it. Errors and threads are as for Disks. (docs/design/STANDBY.md)
#pragma once
#include <functional>
#include <map>
#include <string>

#include "resources/storage/driver.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo {

// The bitmap with all that a standby has written to a root disk that is to be replicated.
inline constexpr const char* standby_bitmap = "cz-standby";

class StandbyDisks {
 public:
  // `disks` must outlive this object.
  explicit StandbyDisks(const Disks& disks) : disks_(disks) {}

  // Creates the disk, and calls `open` while it has the path of the instance's root disk, because
  // a running VM cannot be told of another path. `open` gets the future paths of the volumes too,
  // and the future Disks::disk_id(). Refuses if the instance has a disk here. After any other
  // failure, remove() cleans up. `replica_id` is the ID of the disk that it is to continue, if any.
  void create(const StartStandby& start, const Image& image, const std::string& replica_id,
              const std::function<void(const RootDisk&, const std::string&)>& open) const;
  // Deletes what the instance's standby has left, if anything. Precondition: it does not run.
  void remove(const InstanceName& name) const;
  // Brings back the root disk with this Disks::disk_id(), if a takeover has separated it from its
  // volumes. Precondition: no VM has the disks open.
  void undo_takeover(const InstanceName& name, const std::string& disk_id) const;

  // Returns the incarnation of each standby that has a directory. It is zero if it is unknown.
  [[nodiscard]] std::map<InstanceName, Incarnation> list(
      UnreadableFiles* unreadable = nullptr) const;
  // The hypervisor's driver may keep further files in this directory.
  [[nodiscard]] std::string directory(const InstanceName& name) const;
  // The file exists from the end of create() until Disks::prepare() takes it.
  [[nodiscard]] std::string disk_path(const InstanceName& name) const;
  [[nodiscard]] DiskOwner owner_of(const InstanceName& name) const;

 private:
  const Disks& disks_;
};

}  // namespace cierzo
