// Domains on their way to another host's libvirtd, and what both hosts need for it.
//
// The daemons do it between themselves (peer to peer), over sockets whose bytes the agents carry.
// Each of them knows what to do when the other, or the way, is gone: until the copy is whole the
// source goes on and the destination forgets it; afterwards it stays there, paused.
#pragma once
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "resources/providers/libvirt/domains.hpp"
#include "resources/providers/migration.hpp"
#include "resources/providers/storage_drivers.hpp"

namespace cierzo::libvirt {

struct LeavingDisk {
  std::string path;  // Of the file that has to be copied; empty: it is shared.
  std::string id;    // StorageDriver::disk_id()
};

class Migrations {
 public:
  Migrations() = default;
  Migrations(const Migrations&) = delete;
  Migrations& operator=(const Migrations&) = delete;
  ~Migrations();  // Waits some seconds for those under way.

  // Begins on a thread of its own. `copy`: the domain that leaves, found by this connection, which
  // is nobody else's; `there`: arrival_text() of the other host. Throws Refused.
  void begin(const Connection& connection, DomainFound copy, const MigrationSockets& way,
             const std::string& there, const LeavingDisk& disk);
  [[nodiscard]] MigrationProgress progress(Link& link, const InstanceName& name);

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
                   std::string directory)
      : hypervisor_(hypervisor),
        compute_(compute),
        storage_(storage),
        directory_(std::move(directory)) {}

  Outcome expect(const StartVm& like, std::uint64_t disk_bytes, std::string& destination) override;
  Outcome disk_size(const InstanceName& name, std::uint64_t& bytes) override;
  Outcome migrate(const InstanceName& name, const Incarnation& incarnation,
                  const MigrationSockets& sockets, const std::string& destination) override;
  MigrationProgress progress(const InstanceName& name) override;
  void abort(const InstanceName& name) override;

 private:
  Hypervisor& hypervisor_;
  LibvirtCompute& compute_;
  StorageDrivers& storage_;
  const std::string directory_;
};

// The id that its disk had on the host that it has come from. Throws Refused where less than all of
// it is here. (rule 24)
[[nodiscard]] std::string id_of_arrived_disk(const DomainFound& domain);

// Why no domain can leave or come to this host while it runs; empty: it can.
[[nodiscard]] std::string migration_problem(const Connection& connection);

}  // namespace cierzo::libvirt
