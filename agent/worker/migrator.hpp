// Runs live migrations, as the source and as the destination (rule 24: migration switchover). Main
// loop only.
//
//   source:       MigrateVm -> begin_outgoing() -> ExpectVm
//   destination:  Migration::prepare_incoming_migration(), copy_snapshots(),
//                 MigrationTunnel::admit() -> VmExpected
//   source:       MigrationTunnel::open() -> Migration::migrate() -> poll the progress
//
// The VM arrives paused, and the leader decides from both hosts' reports which VM continues. Either
// host may therefore fail at any point. QEMU and libvirt wait forever for a peer that is frozen, so
// the source closes the tunnel of a migration that holds up the VM or makes no progress.
#pragma once
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "agent/proto/messages.hpp"
#include "agent/proto/peer_sender.hpp"
#include "agent/runtime/lifetime.hpp"
#include "agent/worker/migration_tunnel.hpp"
#include "agent/worker/report_trigger.hpp"
#include "resources/common/executor.hpp"
#include "resources/providers/compute.hpp"
#include "resources/providers/migration.hpp"

namespace cierzo {

// The parts of the worker that a Migrator needs.
class MigratorOwner : public ReportTrigger {
 public:
  // Returns why this host cannot accept a VM of that name now, or an empty text when it can.
  [[nodiscard]] virtual std::string arrival_problem(const InstanceName& name) const = 0;
  // Called when this host has prepared for an incoming VM, which may arrive from now on.
  virtual void arrival_expected(const InstanceName& name) = 0;
};

class Migrator {
 public:
  using Done = std::function<void(Outcome)>;

  // Without a driver or a tunnel, no VM is live-migrated to or from this host.
  Migrator(Executor& executor, Migration* driver, MigrationTunnel* tunnel, PeerSender& peers,
           MigratorOwner& owner)
      : executor_(executor), driver_(driver), tunnel_(tunnel), peers_(peers), owner_(owner) {}
  Migrator(const Migrator&) = delete;
  Migrator& operator=(const Migrator&) = delete;
  ~Migrator();

  [[nodiscard]] bool is_supported() const { return driver_ != nullptr && tunnel_ != nullptr; }

  // ---- Source

  // Starts to migrate a VM away, and calls `done` when that has ended. `id` is the ID of the
  // command. `is_command_valid` is checked again when the destination is ready (rule 17: command
  // fencing). `is_canceled` is polled every second. A canceled migration does not count in
  // OutgoingMigration::failure.
  void begin_outgoing(Stamp id, const MigrateVm& migrate, std::function<bool()> is_command_valid,
                      std::function<bool()> is_canceled, Done done);
  void received(HostId from, const VmExpected& answer);
  // An optional callback for each backed-up VM that has migrated away. It gets the destination and
  // the changes of the VM's disks.
  using Departed =
      std::function<void(HostId, const InstanceName&, std::shared_ptr<const DepartedDisks>)>;
  Departed on_departure;
  // Aborts a migration whose VM the guard has paused, or that an earlier agent process began.
  void abandon_outgoing(const InstanceName& name);
  // Cancels the outgoing migrations, because the host's shutdown cannot wait any longer.
  void cancel_for_shutdown();
  // Returns the state of the instance's current or last outgoing migration, or null. Times are on
  // this host's clock.
  [[nodiscard]] const OutgoingMigration* find_outgoing(const InstanceName& name) const;
  // Drops the record of a finished migration.
  void forget_outgoing(const InstanceName& name);

  // ---- Destination

  // Records the leader's announcement of an incoming migration. Only an announced source is
  // admitted, and only once. If the source repeats its request, it gets the same answer.
  void expect_incoming(const Command& order);
  void received(HostId from, const ExpectVm& wanted);
  // Closes the tunnel of an incoming VM that the guard has paused, so that the source need not wait
  // for it.
  void reject_arrival(const InstanceName& name);
  // Closes the tunnels of incoming VMs that now run or will not arrive. Call it after each poll.
  void close_finished_tunnels(const HostPoll& poll);

 private:
  struct Outgoing {
    Stamp id;
    MigrateVm order;
    std::function<bool()> is_command_valid, is_canceled;
    Done done;
    std::optional<Time> asked;  // When the destination was first asked; empty once it has answered.
    Time progressed_at{};       // The time of the last progress.
    Time vm_worked_at{};        // The last time that the migration was seen not to hold up the VM.
    std::string given_up{};     // Why this host has closed the tunnel; usually empty.
  };
  // An incoming migration that the leader has announced.
  struct Announced {
    Stamp id;
    InstanceName name;
    bool asked = false;                   // The source has sent its ExpectVm.
    std::optional<VmExpected> answer{};   // Empty while the disk is being created.
    std::shared_ptr<TaskControl> copy{};  // Set once the copy of the snapshots has begun.
    Time asked_at{};                      // The last time that the source has asked.
  };
  void request_admission(const InstanceName& name, std::uint64_t disk_bytes);
  void open_tunnel(const InstanceName& name, const TunnelTicket& ticket, const std::string& there);
  void migrate(const InstanceName& name, const MigrationSockets& sockets, const std::string& there);
  void poll_progress(const InstanceName& name);
  void enforce_timeouts(const InstanceName& name);
  void take_progress(const InstanceName& name, const MigrationProgress& progress);
  void finish_outgoing(const InstanceName& name, const Outcome& outcome);
  void copy_snapshots(HostId from, const ExpectVm& wanted, std::function<void(Outcome)> done);
  void cancel_copy_unless_wanted(HostId from, Stamp id, const std::shared_ptr<TaskControl>& copy);
  void answer_source(HostId to, const VmExpected& answer);
  void abort_in_hypervisor(const InstanceName& name);
  // Wraps a callback so that it runs only while this object lives and the same migration runs.
  template <class Callback>
  auto while_current(const InstanceName& name, Callback callback);
  // These two wrap `then` with while_current().
  template <class Result>
  void call_driver(const InstanceName& name, std::function<Result()> work,
                   std::function<void(std::optional<Result>)> then);
  void run_after(const InstanceName& name, Duration delay, std::function<void()> then);

  Executor& executor_;
  Migration* const driver_;
  MigrationTunnel* const tunnel_;
  PeerSender& peers_;
  MigratorOwner& owner_;
  std::map<InstanceName, Outgoing> outgoing_;  // The outgoing migrations in progress.
  // The state of each outgoing migration, for find_outgoing(). It outlasts the migration.
  std::map<InstanceName, OutgoingMigration> reported_;
  // By source host, which migrates one VM at a time.
  std::map<HostId, Announced> announced_;
  // The incoming VMs whose tunnel is open. The value is true once a poll has listed the VM.
  std::map<InstanceName, bool> admitted_;
  Lifetime lifetime_;
};

}  // namespace cierzo
