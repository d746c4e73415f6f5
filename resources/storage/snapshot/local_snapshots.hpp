// The snapshots of this host's disks and replicas, as far as they need no VM: they are internal
// snapshots of the qcow2 files. (docs/design/SNAPSHOTS.md)
//
// The methods block, and throw Refused. They may run on several threads, but only one at a time may
// change the disk of an instance or one of its replicas.
#pragma once
#include <functional>
#include <string>
#include <vector>

#include "resources/storage/driver.hpp"
#include "resources/storage/local/qcow2.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"
#include "resources/storage/replica/replica_directory.hpp"

namespace cierzo {

// Returns the holders among these local disks and replicas. One that cannot be read is left out.
// `directory_of` finds a replica.
[[nodiscard]] std::vector<SnapshotHolder> list_snapshot_holders(
    const Disks& disks, const DiskInventory& inventory, const std::vector<Replica>& replicas,
    const std::function<ReplicaDirectory(const Replica&)>& directory_of);

// Refuses unless the files can take this snapshot, and flushes them, so that the guest need not
// wait for that. They may be in use.
void prepare_snapshot(const VolumePaths& files, const std::string& id);

// Returns the files of the instance's disk. Refuses if there is none, or if an external snapshot
// has its latest writes.
[[nodiscard]] VolumePaths files_for_snapshot(const Disks& disks, const InstanceName& name);

// Returns the files of the instance that have the snapshot. Its retained disks supply the volumes
// for which its current disk has none.
[[nodiscard]] VolumePaths find_snapshot_files(const Disks& disks, const InstanceName& name,
                                              const std::string& id);

// ---- The instance's disk, while it has no VM

void snapshot_disk(const Disks& disks, const InstanceName& name, const std::string& id);
void delete_disk_snapshot(const Disks& disks, const InstanceName& name, const std::string& id);
void roll_back_disk(const Disks& disks, const InstanceName& name, const RollBackDisk& work);

// ---- A complete replica, whether its server runs or not

// `change` is for the replica's root disk. While the VM is `running`, a replica without a server
// may lack its latest writes, and is refused.
void snapshot_replica(const ReplicaDirectory& replica, const std::string& id, bool running,
                      SnapshotChange& change);
void delete_replica_snapshot(const ReplicaDirectory& replica, const std::string& id);

}  // namespace cierzo
