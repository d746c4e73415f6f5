// Performs the leader's commands on this host (rule 17: command fencing), monitors the local VMs
// and builds the host's report. Main loop only.
//
//   command -> validate -> persist -> action on the drivers -> poll -> report
//   VM event or timer -> poll -> report;   guest state, health checks -> report
#pragma once
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/config/policy.hpp"
#include "agent/guard/client/guard.hpp"
#include "agent/proto/messages.hpp"
#include "agent/proto/peer_sender.hpp"
#include "agent/runtime/lifetime.hpp"
#include "agent/runtime/log_sink.hpp"
#include "agent/store/store.hpp"
#include "agent/worker/action_runner.hpp"
#include "agent/worker/boot_monitor.hpp"
#include "agent/worker/checks/check_sender.hpp"
#include "agent/worker/cloud_gateway.hpp"
#include "agent/worker/disk/access_monitor.hpp"
#include "agent/worker/disk/disk_monitor.hpp"
#include "agent/worker/disk/space_monitor.hpp"
#include "agent/worker/hang_monitor.hpp"
#include "agent/worker/image_transfer.hpp"
#include "agent/worker/instance_state.hpp"
#include "agent/worker/migrator.hpp"
#include "agent/worker/network/claimed_addresses.hpp"
#include "agent/worker/network_monitor.hpp"
#include "agent/worker/replicator.hpp"
#include "agent/worker/standby/standby_monitor.hpp"
#include "agent/worker/storage_monitor.hpp"
#include "election/leases/command_fencing.hpp"
#include "monitor/events/event_sink.hpp"
#include "monitor/health/guest_monitor.hpp"
#include "monitor/inventory/report.hpp"
#include "resources/common/executor.hpp"
#include "resources/model/network/network.hpp"
#include "resources/providers/drivers.hpp"

namespace cierzo {

struct WorkerConfig {
  HostId self;
  // The IDs of this boot of the host, of the agent's state directory, and of this run of the agent.
  std::string boot, state_id, process;
  std::vector<NetworkConfig> networks;
  // The host has rebooted since the last run. VMs are transient, so none can be running, even if
  // the hypervisor does not respond. (rule 14: lost and stopped hosts)
  bool fresh_boot = false;
  Stamp high_water;  // The stored ID of the last accepted command.
  // The commands that an earlier process accepted and did not finish.
  std::vector<Command> unfinished;
  Mutations mutations{};              // For tests only.
  MigrationTunnel* tunnel = nullptr;  // Without it there is no live migration.
  std::string name{};                 // The name of this host.
  RetentionPolicy retention{};
  GatewayDriver* gateway = nullptr;  // Without it this host cannot be the cloud gateway.
  Duration hung_disk_timeout = default_hung_disk_timeout;
  // Returns whether this host is a witness, which runs no VMs. An empty function means that it is
  // not.
  std::function<bool()> is_witness{};
  bool has_guests = true;  // Config::has_guests()
};

// The parts of the agent that a worker needs.
class WorkerOwner {
 public:
  virtual ~WorkerOwner() = default;

  // Returns the term and the state of the host lease at this instant. The worker adds the rest.
  [[nodiscard]] virtual election::CommandContext host_lease() const = 0;
  // Called when Worker::report() may have changed.
  virtual void report_changed() = 0;
  // Chooses the link for an action that sends data to another host. Returns false while the action
  // must wait for that, which takes 2 s at most.
  [[nodiscard]] virtual bool choose_link(Action& /*action*/) { return true; }
};

// All of these outlive the worker.
struct WorkerDependencies {
  Executor& executor;
  HostDrivers drivers;
  Guard& guard;
  Store& store;  // Records each accepted command. (rule 17: command fencing)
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
  // Accepts and queues the command, or sends a refusal. A duplicate is ignored. A MigrateVm whose
  // destination is this host only announces the incoming VM.
  void handle_command(const Command& command);
  void handle_vm_event(const VmEvent& event);
  // Call when the guard has paused or resumed VMs, or its health has changed.
  void guard_changed();
  // Refuses all further commands, and closes the cloud gateway, because the agent is stopping.
  void prepare_for_agent_stop();
  // Sets the UUIDs of the libvirt domains that resources were imported from. The host keeps those
  // domains from starting, and reports their state.
  void set_imported_originals(std::vector<std::string> uuids);
  void set_networks(std::vector<NetworkConfig> networks) { config_.networks = std::move(networks); }
  // Applies the parts of the cluster's policy that each host carries out.
  void set_policy(const ClusterPolicy& policy) {
    storage_.set_retention_period(policy.retention_period);
    disk_.set_hung_timeout(policy.hung_disk_timeout);
  }
  // Sets the digest of the SharedState that this host has applied, which its reports then confirm.
  void set_shared_digest(std::string digest) { shared_digest_ = std::move(digest); }
  // Sets the size of the cluster, whose hosts share a budget of ARP broadcasts.
  void set_host_count(std::size_t count) { network_.set_host_count(count); }
  // These handle the messages of other hosts.
  [[nodiscard]] ImageCopier& copier() { return copier_; }
  [[nodiscard]] Migrator& migrator() { return migrator_; }
  [[nodiscard]] StorageMonitor& storage() { return storage_; }

  // True while the guest's volumes are not mounted yet, but are about to be. It becomes false after
  // a failed attempt to mount them, or if no attempt begins within `usual_boot_time`. Commands can
  // then run in the guest, so that an administrator can repair the volumes.
  [[nodiscard]] bool awaits_volumes(const InstanceName& name) const;
  // Returns the guest monitor of a running VM. Otherwise returns null and sets `why` to a phrase
  // that follows the instance's name, such as "is paused".
  [[nodiscard]] std::shared_ptr<GuestMonitor> find_guest_monitor(const InstanceName& name,
                                                                 std::string& why) const;

  [[nodiscard]] bool is_cloud_guest(const InstanceName& name) const {
    return gateway_.find(name) != nullptr;
  }

  // Returns the current report. Its times are ages.
  [[nodiscard]] Report report() const;
  // True if the host cannot kill its VMs although all its storage classes are hung, because this
  // run of the agent has never been able to list the VMs.
  [[nodiscard]] bool cannot_fence_hung_vms() const;
  // True if the host has VMs, and all of them have their disks in a hung storage class.
  [[nodiscard]] bool has_only_hung_vms() const;

 private:
  struct Queued {
    Command command;
    // The command is on disk, so it may begin (rule 17: command fencing). A FenceVm counts as
    // durable at once, because the store may be on the disk that hangs.
    bool durable = false;
    bool begun = false;
  };
  // An instance with its queues of commands.
  struct Local : LocalInstance {
    // Only the first command of each queue runs. Replicate and FenceVm have their own.
    std::deque<Queued> queue, replication_queue, fence_queue;
    std::shared_ptr<PendingCall> cpu_call = std::make_shared<PendingCall>();  // See ActionContext.
    std::deque<Queued>& queue_of(const Action& action) {
      if (std::holds_alternative<FenceVm>(action.work)) return fence_queue;
      return std::holds_alternative<Replicate>(action.work) ? replication_queue : queue;
    }
  };
  struct Ended {  // A finished command whose effect no poll has shown yet.
    Stamp id;
    unsigned after_poll = 0;  // The first poll that shows it; 0 for an earlier process's command.
  };

  void report_soon() override;
  void poll_soon() override;
  [[nodiscard]] std::string arrival_problem(const InstanceName& name) const override;
  void arrival_expected(const InstanceName& name) override;

  void process_died(const InstanceName& name, const Incarnation& incarnation);
  void fence_vm(const InstanceName& name, const FenceVm& fence,
                const std::function<void(Outcome)>& done);
  void poll();
  void handle_poll_result(std::optional<HostPoll> poll, unsigned number);
  // False while a command or an incoming VM may still need a hung storage class. See
  // DiskMonitor::suspend_hung_classes().
  [[nodiscard]] bool may_suspend_classes() const;
  void note_poll_outcome(const Outcome& outcome, unsigned poll);
  void update_vms_from_poll(const HostPoll& poll);
  void update_run_state(const InstanceName& name, Local& local);
  void warn_if_disk_deleted(const InstanceName& name, Local& local);
  // Starts, replaces or stops the instance's guest monitor, so that only a running VM has one.
  void update_monitor(const InstanceName& name, Local& local);
  [[nodiscard]] LocalInstance* find_local(const InstanceName& name);
  [[nodiscard]] CheckSender::Subject find_check_subject(const InstanceName& name) const;
  // Returns the cloud instance in whose guest the action works, or null.
  [[nodiscard]] LocalInstance* cloud_guest_of(const Action& action);
  void run_next_command(const InstanceName& name, std::deque<Queued>& queue);
  // Performs a user's reset out of order if the VM's process hangs, which blocks the queue.
  void unblock_reset(const Command& command);
  void action_ended(const InstanceName& name, const Command& command, const ActionResult& result);
  // Removes the command from `unfinished_`, and records its end in the store.
  void end_command(Stamp id);
  // Removes from `unfinished_` the finished commands whose effects the poll with this number shows.
  void end_commands_shown_by(unsigned poll);
  [[nodiscard]] election::CommandContext command_context() const;

  const WorkerDependencies deps_;
  WorkerConfig config_;
  Stamp high_water_;  // The ID of the last accepted command.
  ImageCopier copier_;
  Migrator migrator_;
  Replicator replicator_;
  StorageMonitor storage_;
  DiskMonitor disk_{deps_.executor, deps_.drivers.disk_watch, config_.hung_disk_timeout, *this,
                    deps_.log};
  SpaceMonitor space_{deps_.executor, deps_.drivers, *this,
                      std::bind_front(&Worker::find_local, this)};
  DiskAccessMonitor disk_access_{deps_.executor, deps_.drivers.compute};
  NetworkMonitor network_;
  ClaimedAddressReader claims_;
  ActivityReader activity_;
  CheckSender checks_;
  CloudGateway gateway_;
  HangMonitor hangs_;
  BootMonitor boots_{deps_.executor, deps_.drivers.console, network_, *this,
                     std::bind_front(&Worker::find_local, this)};
  StandbyMonitor standbys_;
  std::map<InstanceName, Local> locals_;
  // The accepted commands that the report lists as unfinished.
  std::map<Stamp, Action> unfinished_;
  std::vector<Ended> ended_;
  HostPoll last_poll_;
  std::vector<std::string> originals_asked_;  // From set_imported_originals().
  std::string shared_digest_;
  std::string failovers_;  // The failover records of the last command; see Command::failovers.
  bool is_stopping_ = false;
  bool polled_ = false;  // The hypervisor has answered a poll in this run of the agent.
  bool hypervisor_answers_ = false, disks_unreadable_ = false;  // As of the last poll.
  // After a boot, a poll has listed the disks without an answer from the hypervisor. That is a
  // complete inventory; see WorkerConfig::fresh_boot.
  bool disks_polled_ = false;
  std::string hypervisor_error_ = "not polled yet";
  // The hypervisor error that was logged last; empty after a recovery.
  std::optional<std::string> logged_error_;
  bool poll_wanted_ = false, poll_running_ = false, is_report_scheduled_ = false;
  // The number of the last poll, and that of the last poll timer. Earlier timers do nothing.
  unsigned polls_ = 0, last_poll_timer_ = 0;
  Time last_report_at_{};  // The last call of report_changed().
  Lifetime lifetime_;
};

}  // namespace cierzo
