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
#include "agent/proto/peer_sender.hpp"
#include "agent/runtime/lifetime.hpp"
#include "agent/runtime/log_sink.hpp"
#include "agent/store/store.hpp"
#include "agent/worker/action_runner.hpp"
#include "agent/worker/image_transfer.hpp"
#include "agent/worker/instance_state.hpp"
#include "agent/worker/migrator.hpp"
#include "agent/worker/storage_monitor.hpp"
#include "election/leases/command_fencing.hpp"
#include "monitor/events/event_sink.hpp"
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
  election::Mutations mutations{};    // For tests only.
  MigrationTunnel* tunnel = nullptr;  // Without it there is no live migration.
  std::string name{};                 // Of this host.
  RetentionPolicy retention{};
};

// What a worker needs of its agent.
class WorkerOwner {
 public:
  virtual ~WorkerOwner() = default;

  // Returns the term and the state of the host lease, by a fresh clock. The worker adds the rest.
  [[nodiscard]] virtual election::CommandContext host_lease() const = 0;
  // Worker::report() has changed.
  virtual void report_changed() = 0;
};

// All of these outlive the worker.
struct WorkerDependencies {
  Executor& executor;
  HostDrivers drivers;
  Guard& guard;
  Store& store;  // Records each command before it begins. (rule 17)
  PeerSender& peers;
  EventSink& events;
  LogSink& log;
  WorkerOwner& owner;
};

class Worker final : private MigratorOwner {
 public:
  Worker(const WorkerDependencies& dependencies, WorkerConfig config);
  ~Worker() override;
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

  // Returns the current report. Its times are ages.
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

  void report_soon() override;
  void poll_soon() override;
  [[nodiscard]] std::string arrival_problem(const InstanceName& name) const override;
  void arrival_expected(const InstanceName& name) override;

  void process_died(const InstanceName& name, const Incarnation& incarnation);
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
  [[nodiscard]] election::CommandContext context() const;

  const WorkerDependencies deps_;
  WorkerConfig config_;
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
  bool polled_ = false, hypervisor_answers_ = false, disks_unreadable_ = false;
  bool disks_polled_ = false;  // Of a host that was booted: all there can be. (WorkerConfig)
  std::string hypervisor_error_ = "not polled yet";
  std::optional<std::string> told_;  // The error that a person was told last; empty: none any more.
  bool poll_wanted_ = false, poll_running_ = false, changed_pending_ = false;
  unsigned polls_ = 0, poll_turns_ = 0;
  Time changed_at_{};  // The last call of report_changed().
  Lifetime lifetime_;
};

}  // namespace cierzo
