// Live migration, an optional capability of a compute driver (rule 24: migration switchover). No
// call waits for the end of a migration. drivers.hpp has the rules for threads and errors.
#pragma once
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "resources/common/outcome.hpp"
#include "resources/model/action.hpp"
#include "resources/os/task_control.hpp"

namespace cierzo {

// The absolute paths of the local sockets that lead to the destination's hypervisor.
// (agent/worker/migration_tunnel.hpp)
struct MigrationSockets {
  std::string hypervisor;  // To its daemon.
  std::string memory;      // To its QEMU, for the memory.
  std::string disks;       // To its QEMU, for the disk (NBD).
};

// The offsets and lengths of parts of a disk, in bytes and in order.
using ChangedRanges = std::vector<std::pair<std::uint64_t, std::uint64_t>>;

// What a VM had written since its backups when it left the source. backup.hpp defines the terms.
struct DepartedDisks {
  struct Changes {
    std::string identity;  // `identity` and `bytes` are as in CapturedDisk.
    std::uint64_t bytes = 0;
    std::map<std::string, ChangedRanges> since{};  // By mark.
  };
  std::string mark;  // The destination records all later writes under it, or none at all.
  std::string disk_id;
  std::map<std::string, Changes> disks{};  // By volume.
};

struct MigrationProgress {
  Outcome outcome;  // After a failure the VM continues to run on the source.
  // The VM is certainly gone from the source, and complete and paused on the destination.
  bool finished = false;
  std::uint64_t bytes = 0, done = 0;  // Memory and disk together. Zero while unknown.
  // The guest cannot work: it is paused for the switchover, or its hypervisor waits for an answer.
  bool holds_vm = false;
  // The blocks that the VM had changed since its backups. Null until `finished`, and also
  // afterward if the source could not determine them.
  std::shared_ptr<const DepartedDisks> departed{};
};

class Migration {
 public:
  Migration() = default;
  Migration(const Migration&) = delete;
  Migration& operator=(const Migration&) = delete;
  virtual ~Migration() = default;

  // Prepares the destination for a VM like this one. It creates an empty disk of that size if the
  // disk is copied, and a durable record that the VM has yet to arrive. The record is removed by
  // ComputeDriver::renew() or with the disk. Refuses when there is a VM of that name, or a disk
  // without such a record. Sets `destination` to opaque text for the source's migrate(). A VM
  // with a replicated disk gets the files of the replica of that generation instead.
  // (rule 25.13: migration onto a replica)
  [[nodiscard]] virtual Outcome prepare_incoming_migration(const StartVm& like,
                                                           std::uint64_t disk_bytes,
                                                           std::uint64_t replica,
                                                           std::string& destination) = 0;
  // Gives the empty disk of that call these snapshots of the disk on the host `from`. It takes as
  // long as the copy does.
  [[nodiscard]] virtual Outcome copy_snapshots(const InstanceName& name, HostId from,
                                               const std::set<std::string>& ids,
                                               TaskControl& control) = 0;

  // The following calls are for the source.

  // Gets the size of the disk as the guest sees it. It is zero when the disk is not copied.
  [[nodiscard]] virtual Outcome disk_size(const InstanceName& name, std::uint64_t& bytes) = 0;
  // Starts the migration of the VM with this incarnation.
  [[nodiscard]] virtual Outcome migrate(const InstanceName& name, const Incarnation& incarnation,
                                        const MigrationSockets& sockets,
                                        const std::string& destination) = 0;
  // Reports on the last migration of that VM that this process started. Called every 100 ms.
  [[nodiscard]] virtual MigrationProgress progress(const InstanceName& name) = 0;
  // Aborts a migration, even one of an earlier process. It may be too late: see progress().
  virtual void abort(const InstanceName& name) = 0;
};

}  // namespace cierzo
