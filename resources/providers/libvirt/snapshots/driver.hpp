// The SnapshotDriver for libvirt and QEMU. QEMU itself changes the snapshots of the disks that a VM
// has open. libvirt's snapshots are not used, because a transient domain loses their metadata.
#pragma once
#include "resources/providers/libvirt/backup/capture.hpp"
#include "resources/providers/libvirt/replication/driver.hpp"
#include "resources/providers/snapshots.hpp"
#include "resources/storage/rbd/rbd_snapshots.hpp"

namespace cierzo::libvirt {

class LibvirtSnapshots final : public SnapshotDriver {
 public:
  // All arguments must outlive this object.
  LibvirtSnapshots(Hypervisor& hypervisor, const Disks& disks, rbd::RbdStorage& ceph,
                   LibvirtReplication& replication, Capturer& capturer)
      : hypervisor_(hypervisor),
        disks_(disks),
        pooled_(ceph),
        replication_(replication),
        capturer_(capturer) {}

  bool create(const SnapshotOrder& order, TaskControl& control) override;
  void create_on_replica(const InstanceName& name, std::uint64_t generation, const std::string& id,
                         bool running, const std::function<void()>& await_instant) override;
  VolumePaths export_disks(const ExportOrder& order, TaskControl& control) override;
  SnapshotBlocks read(const SnapshotRequest& request) override;
  Outcome remove(const InstanceName& name, const DeleteSnapshot& work) override;
  Outcome roll_back(const InstanceName& name, const RollBackDisk& work) override;
  std::vector<SnapshotHolder> list(const HostPoll& poll) override;

 private:
  [[nodiscard]] bool create_local(const SnapshotOrder& order, TaskControl& control);
  [[nodiscard]] bool create_pooled(const SnapshotOrder& order, TaskControl& control);
  void remove_from_vm(const DomainFound& vm, const std::string& id);

  Hypervisor& hypervisor_;
  const Disks& disks_;
  rbd::RbdSnapshots pooled_;
  LibvirtReplication& replication_;
  Capturer& capturer_;
};

}  // namespace cierzo::libvirt
