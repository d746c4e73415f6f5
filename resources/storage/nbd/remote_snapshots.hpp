// Copies the snapshots of another host's disk into new qcow2 files on this host. It writes the
// blocks of each snapshot in turn and takes that snapshot, so the copies share their blocks as the
// originals do. (docs/design/SNAPSHOTS.md, "Copies on other hosts")
//
// Thread-safe.
#pragma once
#include <condition_variable>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>

#include "resources/model/storage/snapshot_transfer.hpp"
#include "resources/os/task_control.hpp"
#include "resources/storage/disk_rules.hpp"

namespace cierzo {

class RemoteSnapshots {
 public:
  // Sends a request, which may be lost. It is called on the thread of copy(), and must not block.
  using Send = std::function<void(HostId, const SnapshotRequest&)>;

  // After a call with an empty function, the earlier one is no longer in use.
  void connect(Send send);
  void deliver(SnapshotBlocks response);

  // Gives the files those of the snapshots `ids` that the instance's disk on that host has. Each
  // file is left with the content of its newest one. Blocks, and throws Refused. Precondition: the
  // files have no data, and no process has them open.
  void copy(HostId from, const InstanceName& name, const std::set<std::string>& ids,
            const VolumePaths& files, TaskControl& control);

 private:
  [[nodiscard]] SnapshotBlocks ask(HostId from, SnapshotRequest request,
                                   const TaskControl& control);
  void write_changes(HostId from, SnapshotRequest request, const std::string& path,
                     TaskControl& control);

  std::mutex mutex_;
  std::condition_variable delivered_;
  Send send_;
  // The numbers begin at the time, so that no response to an earlier process matches.
  std::uint64_t last_number_ =
      static_cast<std::uint64_t>(std::chrono::system_clock::now().time_since_epoch().count());
  std::map<std::uint64_t, std::optional<SnapshotBlocks>> awaited_;  // By number.
};

}  // namespace cierzo
