// Live migration with libvirt.
//
// The two daemons migrate peer to peer, over sockets that the agents tunnel. If a daemon or the
// tunnel fails before the copy is complete, the source keeps the VM and the destination discards
// it. After that point the VM stays on the destination, paused.
#pragma once
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "resources/providers/libvirt/domains.hpp"
#include "resources/providers/migration.hpp"
#include "resources/providers/storage_drivers.hpp"

namespace cierzo {
class Disks;
class ReplicaStore;
}  // namespace cierzo

namespace cierzo::libvirt {

class Departure;

struct LeavingDisk {
  std::string path;            // The file to copy; empty for a shared disk.
  std::string id;              // StorageDriver::disk_id()
  bool is_replicated = false;  // The destination has the disk already, so none is copied.
  std::shared_ptr<Departure> departure{};  // Null unless backups track the disk.
};

class Migrations {
 public:
  Migrations() = default;
  Migrations(const Migrations&) = delete;
  Migrations& operator=(const Migrations&) = delete;
  ~Migrations();  // Waits a few seconds for running migrations.

  // Starts a migration on its own thread. No other thread may use the connection of `migrating`.
  // `destination` is the text from Migration::prepare_incoming_migration(). Throws Refused.
  void begin(DomainFound migrating, const MigrationSockets& sockets, const std::string& destination,
             const LeavingDisk& disk);
  [[nodiscard]] MigrationProgress progress(Link& link, const InstanceName& name);
  [[nodiscard]] bool is_running(const InstanceName& name);

 private:
  struct Run;
  std::mutex mutex_;
  std::map<std::string, std::shared_ptr<Run>> runs_;  // By domain.
};

class LibvirtCompute;
struct Hypervisor;

class LibvirtMigration : public Migration {
 public:
  // QEMU creates the sockets of arriving domains in `directory`.
  LibvirtMigration(Hypervisor& hypervisor, LibvirtCompute& compute, StorageDrivers& storage,
                   const Disks& disks, ReplicaStore& replicas, std::string directory)
      : hypervisor_(hypervisor),
        compute_(compute),
        storage_(storage),
        disks_(disks),
        replicas_(replicas),
        directory_(std::move(directory)) {}

  Outcome prepare_incoming_migration(const StartVm& like, std::uint64_t disk_bytes,
                                     std::uint64_t replica, std::string& destination) override;
  Outcome copy_snapshots(const InstanceName& name, HostId from, const std::set<std::string>& ids,
                         TaskControl& control) override;
  Outcome disk_size(const InstanceName& name, std::uint64_t& bytes) override;
  Outcome migrate(const InstanceName& name, const Incarnation& incarnation,
                  const MigrationSockets& sockets, const std::string& destination) override;
  MigrationProgress progress(const InstanceName& name) override;
  void abort(const InstanceName& name) override;

 private:
  Hypervisor& hypervisor_;
  LibvirtCompute& compute_;
  StorageDrivers& storage_;
  const Disks& disks_;
  ReplicaStore& replicas_;
  const std::string directory_;
};

// Returns the metadata that the source has given a migrated domain. Throws Refused if the migration
// is incomplete. (rule 24: migration switchover)
[[nodiscard]] std::string read_arrived_metadata(const DomainFound& domain);

// Creates a directory in which QEMU can create sockets. Throws Refused.
void provide_socket_directory(const std::string& path, const Connection& connection);

// Returns why this host does not support live migration, or "".
[[nodiscard]] std::string migration_problem(const Connection& connection);

}  // namespace cierzo::libvirt
