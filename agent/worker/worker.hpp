// A host's duties: obey commands (rule 17), look after what runs here, and report it. Main loop
// only.
//
//   command -> judged -> written down -> action on the drivers -> poll -> report
//   VM event, time -> poll -> report;   guest, checks -> report
#pragma once
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/guard/client/guard.hpp"
#include "agent/proto/messages.hpp"
#include "agent/worker/action_runner.hpp"
#include "agent/worker/image_transfer.hpp"
#include "agent/worker/instance_state.hpp"
#include "agent/worker/migrator.hpp"
#include "agent/worker/storage_monitor.hpp"
#include "election/leases/command_fencing.hpp"
#include "monitor/health/guest_monitor.hpp"
#include "monitor/inventory/report.hpp"
#include "resources/common/executor.hpp"
#include "resources/model/network.hpp"
#include "resources/providers/drivers.hpp"

namespace cierzo {

struct WorkerConfig {
  HostId self;
  std::string boot, state_id, process;
  std::vector<NetworkConfig> networks;
  // The host was booted since the state was last used: no VM of ours can run here, whatever the
  // hypervisor says later, since VMs are transient. (rule 14: a new boot id proves it)
  bool fresh_boot = false;
  Stamp high_water;  // As it was on disk.
  std::vector<Command>
      unfinished;  // The same: accepted by an earlier process, and cut short with it.
  election::Mutations mutations{};     // For tests only.
  MigrationTunnel* passage = nullptr;  // AgentDependencies::tunnel
  std::string name{};                  // Of this host.
  RetentionPolicy retention{};
};

// What the worker needs of the agent.
struct WorkerHooks {
  // Term heard and permit, by a fresh clock; boot, state_id and high_water are the worker's.
  std::function<election::CommandContext()> permit;
  // Writes mark and command in one transaction, then calls back. (rule 17: at receipt)
  std::function<void(const Command&, std::function<void()> done)> begin;
  // The command needs not be remembered any more.
  std::function<void(Stamp id)> end;
  std::function<void(const CommandResult&)> answer;
  // What is reported has changed; report() is new.
  std::function<void()> changed;
  std::function<void(const std::string&)> log;
  std::function<void(const std::string&)> warn;          // Somebody should look.
  std::function<bool(HostId, const PeerMessage&)> send;  // To another host.
  // Emits an event about a disk; may be empty.
  std::function<void(const InstanceName&, const std::string& message)> disk_event{};
};

class Worker {
 public:
  Worker(Executor& executor, const HostDrivers& drivers, Guard& guard, WorkerConfig config,
         WorkerHooks hooks);
  ~Worker();
  Worker(const Worker&) = delete;
  Worker& operator=(const Worker&) = delete;

  void start();
  void command(const Command& command);
  void event(const VmEvent& event);
  // The guard has stopped or continued some of them, or lives or does not live now.
  void guard_changed();
  // From now on every command is refused: the agent is about to stop.
  void retire() { retired_ = true; }
  // A leader wants to know whether this host has these images too: absolute paths.
  void ask_images(std::vector<std::string> paths);
  // What other hosts send and ask for.
  [[nodiscard]] ImageCopier& copier() { return copier_; }
  [[nodiscard]] Migrator& migrator() { return migrator_; }
  [[nodiscard]] StorageMonitor& storage() { return storage_; }

  // The guest of an instance whose machine runs here. Null: `why` says why not, as the end of
  // "myweb-server-1 ...".
  [[nodiscard]] std::shared_ptr<GuestMonitor> guest(const InstanceName& name,
                                                    std::string& why) const;

  // Of now: its times are ages. Term and permit are those of the hooks.
  [[nodiscard]] Report report() const;

 private:
  struct Queued {
    Command command;
    bool durable = false;  // Written down: it may begin. (rule 17)
    bool begun = false;
  };
  struct Local : LocalInstance {
    std::deque<Queued> queue;  // One job at a time: the first.
  };
  struct Ended {  // A command whose effect the next poll will show.
    Stamp id;
    unsigned after_poll = 0;  // 0: it is of an earlier process.
  };

  void process_died(const InstanceName& name, const Incarnation& incarnation);
  void poll_soon();
  void poll();
  void take_poll(std::optional<HostPoll> poll, unsigned number);
  void note_answer(const Outcome& outcome, unsigned poll);
  void take_vms(const HostPoll& poll);
  void note_run(const InstanceName& name, Local& local);
  void note_disk(const InstanceName& name, Local& local);
  void keep_watch(const InstanceName& name, Local& local);
  void run_next(const InstanceName& name);
  void action_ended(const InstanceName& name, const Command& command, const ActionResult& result);
  void end_command(Stamp id);
  void end_commands_shown_by(unsigned poll);
  void changed_soon();
  [[nodiscard]] CopierHooks copier_hooks();
  [[nodiscard]] MigratorHooks migrator_hooks();
  [[nodiscard]] election::CommandContext context() const;
  [[nodiscard]] election::CommandHeader header(const Command& command) const;

  Executor& executor_;
  const HostDrivers drivers_;
  Guard& guard_;
  WorkerConfig config_;
  WorkerHooks hooks_;
  Stamp high_water_;
  ImageCopier copier_;
  Migrator migrator_;
  StorageMonitor storage_;
  std::map<InstanceName, Local> locals_;
  std::map<Stamp, Action> unfinished_;
  std::vector<Ended> ended_;
  HostPoll last_poll_;
  // Sorted. What the leader wants to know, and what the last poll has looked for: until it has,
  // an image is unknown, not absent.
  std::vector<std::string> images_asked_, images_looked_for_;
  bool retired_ = false;
  bool polled_ = false, hypervisor_answers_ = false;
  bool disks_polled_ = false;  // Of a host that was booted: all there can be. (WorkerConfig)
  std::string hypervisor_error_ = "it was not asked yet";
  std::optional<std::string> told_;  // The error that a person was told last; empty: none any more.
  bool poll_wanted_ = false, poll_running_ = false, changed_pending_ = false;
  unsigned polls_ = 0, poll_turns_ = 0;
  Time changed_at_{};  // When `changed` was called last.
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace cierzo
