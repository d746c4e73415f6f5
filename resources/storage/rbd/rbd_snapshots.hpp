// The snapshots of the disks in the Ceph pool. They are RBD snapshots, which the index lists too,
// so that a host learns of all of them with one call. (docs/design/SNAPSHOTS.md)
//
// The methods block, and throw Refused.
#pragma once
#include <string>
#include <vector>

#include "resources/storage/rbd/rbd_storage.hpp"

namespace cierzo::rbd {

class RbdSnapshots {
 public:
  // `storage` must outlive this object.
  explicit RbdSnapshots(RbdStorage& storage) : storage_(storage) {}

  // Returns the last known state at once.
  [[nodiscard]] std::vector<SnapshotHolder> list() const;

  // Lists a snapshot in the index before it is taken, so that no failure leaks it. Returns the
  // images that are to get it, by volume.
  [[nodiscard]] VolumePaths announce(const InstanceName& name, const std::string& id);
  // Announces and takes the snapshot of an instance without a VM.
  void create(const InstanceName& name, const std::string& id);
  void remove(const InstanceName& name, const std::string& id);
  // Returns the Pool::qemu_name() of the snapshot in each current or retained image that has it, by
  // volume. Without an ID, it returns those of the current images themselves.
  [[nodiscard]] VolumePaths find_sources(const InstanceName& name, const std::string& id);
  // Precondition: this host has no VM of the instance.
  void roll_back(const InstanceName& name, const RollBackDisk& work);

 private:
  [[nodiscard]] Index begin_rollback(const Index& before, const InstanceName& name,
                                     const RollBackDisk& work);

  RbdStorage& storage_;
};

}  // namespace cierzo::rbd
