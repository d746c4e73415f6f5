// Snapshots of disks, an optional capability of a compute driver. (docs/design/SNAPSHOTS.md)
//
// The calls that take or export a snapshot run on the thread of a task, block for as long as the
// work takes, and throw Refused. Taking a snapshot fails if the disk already has one with that ID,
// so that an ID never stands for two instants. drivers.hpp has the rules for the other calls.
#pragma once
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "resources/model/storage/snapshot.hpp"
#include "resources/model/storage/snapshot_transfer.hpp"
#include "resources/providers/backup.hpp"
#include "resources/providers/compute.hpp"

namespace cierzo {

// A request to take a snapshot of one instance's root disk and volumes.
struct SnapshotOrder {
  Instance instance;
  std::string id;
  // Whether the instance is expected to have a VM on this host. The driver refuses the order if
  // that is wrong.
  bool running = false;
  BackupScripts scripts{};
  std::string directory{};  // From BackupDriver::make_work_directory().
  // The generations of the replicas that take the snapshot too. `signal_replicas` makes them begin,
  // and `await_replicas` returns once they have it. The guest cannot write in between.
  std::set<std::uint64_t> replicas{};
  std::function<void()> signal_replicas = [] {}, await_replicas = [] {};
};

// A request to copy disks to raw files, for a clone.
struct ExportOrder {
  InstanceName instance;
  // The ID of the snapshot to read. An empty ID reads the present RBD disks, which no VM may have
  // open.
  std::string id;
  bool pooled = false;        // The disks are in the Ceph pool.
  std::uint64_t replica = 0;  // The generation of the replica to read, or 0 for the disk itself.
  VolumePaths targets{};      // The raw file to write for each volume.
};

class SnapshotDriver {
 public:
  SnapshotDriver() = default;
  SnapshotDriver(const SnapshotDriver&) = delete;
  SnapshotDriver& operator=(const SnapshotDriver&) = delete;
  virtual ~SnapshotDriver() = default;

  // Takes the snapshot, with the scripts, the freeze and the guarantees of BackupDriver::capture().
  // Returns false if the guest was running and could not be frozen.
  [[nodiscard]] virtual bool create(const SnapshotOrder& order, TaskControl& control) = 0;
  // Takes the snapshot on this host's replica. It prepares the replica, calls `await_instant`, and
  // takes the snapshot as soon as that returns. `running` means that the instance has a VM, whose
  // writes wait meanwhile.
  virtual void create_on_replica(const InstanceName& name, std::uint64_t generation,
                                 const std::string& id, bool running,
                                 const std::function<void()>& await_instant) = 0;

  // Writes the disks to `order.targets`, and returns the written files. It skips the volumes that
  // this host does not have.
  [[nodiscard]] virtual VolumePaths export_disks(const ExportOrder& order,
                                                 TaskControl& control) = 0;

  // Answers another host's request from the instance's disk, which may be in use. Throws Refused.
  [[nodiscard]] virtual SnapshotBlocks read(const SnapshotRequest& request) = 0;

  [[nodiscard]] virtual Outcome remove(const InstanceName& name, const DeleteSnapshot& work) = 0;
  // Reverts the disk to a snapshot, which takes minutes for a large disk in the Ceph pool.
  [[nodiscard]] virtual Outcome roll_back(const InstanceName& name, const RollBackDisk& work) = 0;

  // Returns those of the poll's disks and replicas that have snapshots and can be read.
  [[nodiscard]] virtual std::vector<SnapshotHolder> list(const HostPoll& poll) = 0;
};

}  // namespace cierzo
