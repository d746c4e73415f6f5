// VMs on their way to another host while they run, both ends of it (rule 24). Main loop only.
//
//   MigrateVm -> begin() -> ExpectVm -> that host: Migration::expect(), MigrationTunnel::admit() ->
//   VmExpected
//             -> MigrationTunnel::open() -> Migration::migrate() -> asked how far it is, until it
//             has ended
//
// Nothing is decided here: what arrives stays paused, and what becomes of both copies follows from
// what the two hosts report. So either end may vanish at any point.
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

// What a Migrator needs of its worker.
class MigratorOwner : public ReportTrigger {
 public:
  // Returns why this host cannot accept a VM of that name now, or an empty text when it can.
  [[nodiscard]] virtual std::string arrival_problem(const InstanceName& name) const = 0;
  // The VM may arrive from now on.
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

  [[nodiscard]] bool able() const { return driver_ != nullptr && tunnel_ != nullptr; }

  // ---- The host that it leaves

  // `may_begin`: asked again when the other host is ready. (rule 17)
  void begin(Stamp id, const MigrateVm& migrate, std::function<bool()> may_begin, Done done);
  void received(HostId from, const VmExpected& answer);
  // Ends what cannot go on: its VM is paused by the guard, or an earlier process has begun it.
  void abandon(const InstanceName& name);
  // What is known of its leaving; times are of this host's clock. Nullptr: nothing.
  [[nodiscard]] const Leave* leave(const InstanceName& name) const;
  // It was started here anew, or is long gone.
  void forget(const InstanceName& name);

  // ---- The host that it comes to

  // The leader has told the other host to send it: that one is let in for it once, and is
  // given the same answer however often it asks.
  void announced(const Command& order);
  void received(HostId from, const ExpectVm& wanted);
  // After each poll: whoever has been let run here, or does not come any more, needs no tunnel.
  void tidy(const HostPoll& poll);

 private:
  struct Move {
    Stamp id;
    MigrateVm order;
    std::function<bool()> may_begin;
    Done done;
    std::optional<Time> asked;  // When the other host first was; none once it has answered.
    Time moved{};               // When it was seen to go on.
  };
  struct Announced {
    Stamp id;
    InstanceName name;
    bool asked = false;
    std::optional<VmExpected> answer{};  // None while its disk is made.
  };
  void ask(const InstanceName& name, std::uint64_t disk_bytes);
  void open(const InstanceName& name, const std::string& there);
  void migrate(const InstanceName& name, const MigrationSockets& way, const std::string& there);
  void watch(const InstanceName& name);
  void look(const InstanceName& name, const MigrationProgress& progress);
  void end(const InstanceName& name, const Outcome& outcome);
  void answer(HostId to, const VmExpected& answer);
  void abort(const InstanceName& name);
  // Wraps a callback so that it runs only while this object lives and the same migration runs.
  template <class Callback>
  auto while_current(const InstanceName& name, Callback callback);
  // These two wrap `then` with while_current().
  template <class Result>
  void call(const InstanceName& name, std::function<Result()> work,
            std::function<void(std::optional<Result>)> then);
  void later(const InstanceName& name, Duration delay, std::function<void()> then);

  Executor& executor_;
  Migration* const driver_;
  MigrationTunnel* const tunnel_;
  PeerSender& peers_;
  MigratorOwner& owner_;
  std::map<InstanceName, Move> moves_;
  std::map<InstanceName, Leave> leaves_;
  // By the host that it leaves, which sends one at a time.
  std::map<HostId, Announced> announced_;
  std::map<InstanceName, bool> admitted_;  // Seen by a poll?
  Lifetime lifetime_;
};

}  // namespace cierzo
