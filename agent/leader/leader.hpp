// The leader's reconciliation loop for one term. It makes a plan whenever the catalog, a report or
// a host's state has changed, and passes the plan to the dispatcher and to the controllers.
//
//   catalog, reports, host states -> ClusterState -> plan() -> CommandDispatcher -> hosts
//                                                           -> controllers -> catalog, events
// Main loop only. Expansions and plans are computed on another thread; see
// planning/background_planning.hpp.
#pragma once
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/cluster/catalog_view.hpp"
#include "agent/cluster/shared_state.hpp"
#include "agent/leader/command_dispatcher.hpp"
#include "agent/leader/controller.hpp"
#include "agent/leader/dependencies.hpp"
#include "agent/leader/planning/premises.hpp"
#include "agent/leader/recent_history.hpp"
#include "agent/proto/messages.hpp"
#include "agent/runtime/lifetime.hpp"
#include "agent/runtime/safe_mode.hpp"
#include "monitor/autoscale/role_status.hpp"
#include "monitor/inventory/cluster_clock.hpp"
#include "monitor/inventory/inventory.hpp"
#include "monitor/notifications/target.hpp"
#include "monitor/status/status.hpp"
#include "resources/reconciler/mass_failure.hpp"
#include "resources/reconciler/plan.hpp"
#include "resources/storage/conflicts.hpp"

namespace cierzo {

class BackupCoordinator;
class EventRecorder;
class JobCoordinator;
class MaintenanceController;
class StorageController;
struct PlanRound;

struct LeaderConfig {
  Mutations mutations{};  // For tests only; see ClusterState.
  std::string cluster_id{};
  // The safe mode of this agent, which outlasts the term.
  std::shared_ptr<SafeMode> safe_mode = std::make_shared<SafeMode>();
  // The values of the settings that the catalog does not have.
  ClusterPolicy policy_defaults{};
  // False if the VMs have no guest OS. They never finish booting then, so the limit on concurrent
  // starts per host is not applied.
  bool has_guests = false;
};

class Leader {
 public:
  Leader(Term term, const LeaderConfig& config, const LeaderDependencies& dependencies);
  Leader(const Leader&) = delete;
  Leader& operator=(const Leader&) = delete;

  // Whether a controller is called while the agent is in safe mode. A skipped controller still gets
  // the calls catalog_changed() and fill_cluster_state(). (rule 32: safe mode)
  enum class InSafeMode { skipped, runs };
  // Appends a controller, which the leader owns from now on. Call it before start().
  template <class Kind>
  Kind* add(std::unique_ptr<Kind> controller, InSafeMode mode = InSafeMode::skipped) {
    return add_optional({}, std::move(controller), mode);
  }
  // Appends a controller that a failover does not need. If it throws or crashes the agent, only
  // this controller is suspended for a while. A suspended controller still gets the calls
  // catalog_changed() and fill_cluster_state(), unless one of those two has failed.
  // `find_dependents` is null if plans and requests are safe without the controller's records.
  template <class Kind>
  Kind* add_optional(const std::string& name, std::unique_ptr<Kind> controller,
                     InSafeMode mode = InSafeMode::skipped,
                     FindDependents find_dependents = nullptr) {
    Kind* added = controller.get();
    controllers_.push_back({std::move(controller), mode,
                            name.empty() ? "" : controller_subject(name),
                            "the records of " + controller_subject(name), find_dependents});
    return added;
  }
  // Suspends the optional controller whose catalog_changed() or fill_cluster_state() has crashed
  // the last agent. `crashed` is the subject of that agent's crash note. Call it before start().
  void suspend_crashed_reader(const std::string& crashed);
  // Returns the name of a suspended controller whose records are missing although requests for
  // changes depend on them. It is empty if there is no such controller.
  [[nodiscard]] std::string controller_without_records() const;
  // Returns the errors of the optional controllers that keep failing, by name.
  [[nodiscard]] std::map<std::string, std::string> failing_controllers() const;

  // Expands the resources of `catalog` into instances on another thread, so that start() or
  // catalog_changed() need not do that on the main loop. Calls `then` afterward, unless the term
  // has ended. `crashed` names the expansion that crashed the last agent; see
  // expand_in_background().
  void expand_resources(const std::string& crashed, const election::Catalog& catalog,
                        std::function<void()> then);
  // Loads the catalog and schedules the first plan. It emits no events for what the catalog already
  // contains.
  void start(const election::Catalog& catalog);
  // Marks the term as ended, so that the leader stops acting. This is separate from the destructor,
  // because the lease may end while a method of this object is running.
  void end_term() { ended_ = true; }
  // Returns whether the term is still running and this host may act in it.
  // (rule 10: leader lease check)
  [[nodiscard]] bool is_active() const { return !ended_ && deps_.election.may_act(); }
  // Does the periodic work: detects stalled planning and overdue reports, and calls
  // Controller::tick().
  void tick();
  // Schedules a new plan. Calls that come before the plan begins are combined into one.
  void converge_soon();
  // Returns true if catalog writes seem to keep plans from taking effect, because several plans in
  // a row were discarded. API requests that write must then wait. They are let through again at
  // intervals, because they may not be the cause. (rule 30: outdated plans)
  [[nodiscard]] bool are_writes_blocking_plans() const {
    return discarded_plans_ % write_blocking_cycle >= discarded_plans_tolerated;
  }
  // Returns true while a quarantine is on its way into the catalog. Until then, cluster() still
  // contains the resource that is to blame, so nothing may plan with it. (rule 31: quarantine)
  [[nodiscard]] bool is_storing_quarantine() const { return !quarantining_.empty(); }
  // Allocates an incarnation for a VM that is started without a command, such as a cloud instance.
  // (rule 16: resume and incarnations)
  [[nodiscard]] Incarnation next_incarnation() { return dispatcher_.next_incarnation(); }
  // Returns what the next call of next_incarnation() will return.
  [[nodiscard]] Incarnation upcoming_incarnation() const {
    return dispatcher_.upcoming_incarnation();
  }

  // Updates the desired state from the catalog, informs the controllers, and schedules a plan. The
  // leader keeps a reference to `catalog`, as it does in start().
  void catalog_changed(const election::Catalog& catalog);
  // Stores a host's report and schedules a plan. A report of another term or of an earlier lease
  // epoch, or one that a newer report has overtaken, is ignored, since it does not show what older
  // commands may still do. (rule 16: resume and incarnations; rule 17: command fencing)
  void handle_report(const Report& report);
  // Records the result of a command. After a refusal, it requests a report and schedules a plan.
  void handle_command_result(HostId host, const CommandResult& result);
  // Handles a host's new state, and schedules a plan. The report of a lost host is discarded when
  // the host returns.
  void host_changed(HostId host, HostState state);
  // Handles the identity in a host's acknowledgment of a heartbeat: its boot ID, the ID of its
  // state directory, and the ID of its agent's run. If one of them differs from the last report,
  // that report is discarded and a new one is requested
  // (rule 14: lost and stopped hosts; rule 17: command fencing). Actions that were waiting for the
  // host's lease are planned again.
  void host_acknowledged(HostId host, const std::string& boot, const std::string& state_id,
                         const std::string& run);
  // Requests a report, unless the last one has this digest, answers all of the leader's questions
  // about images and disks, and confirms the SharedState. `digest` is that of the host's current
  // report, according to the host.
  void request_report_if_outdated(HostId host, const std::string& digest);
  // Asks the hosts about the disks and requirements that an API request declares. Returns true if
  // the caller should wait and call again, because an online host has not answered yet. It returns
  // false after 1.5 s at the latest.
  bool probe_storage(const HostQuestions& questions);

  [[nodiscard]] const Desired& desired() const { return desired_; }
  [[nodiscard]] const std::vector<ApiToken>& tokens() const { return shared_.tokens; }
  // Returns the host's last report of this term, or null.
  [[nodiscard]] const Report* report_of(HostId host) const { return inventory_.report_of(host); }
  // True if the host has confirmed the current SharedState.
  [[nodiscard]] bool has_shared_state(HostId host) const {
    return value_or(newest_reports_, host).shared_digest == shared_digest_;
  }
  // True if the host is online, but has failed to confirm the current SharedState for some time.
  [[nodiscard]] bool misses_shared_state(HostId host) const;
  [[nodiscard]] PollError poll_error(HostId host) const { return inventory_.poll_error(host); }
  // Returns the instances that may have a VM or a disk on the host, according to its last report
  // and its unfinished commands.
  // (rule 14: lost and stopped hosts)
  [[nodiscard]] std::vector<InstanceName> possible_instances(HostId host) const;
  // Builds the current ClusterState from the catalog, the reports and the controllers.
  [[nodiscard]] ClusterState cluster() const;
  // Returns the input of the next plan. This equals cluster(), except that some resources are
  // treated as quarantined: all of them in safe mode, and those that depend on missing records.
  [[nodiscard]] ClusterState planner_input() const;
  [[nodiscard]] std::vector<NetworkState> network_states(
      HostId host, const std::vector<HostFacts>& hosts) const {
    return inventory_.network_states(host, hosts);
  }
  [[nodiscard]] std::string host_name(HostId host) const;
  // Returns the cluster's time in seconds since 1970 (ClusterClock). Nothing may expire by it until
  // knows_time() is true.
  [[nodiscard]] std::int64_t wall_seconds() const;
  [[nodiscard]] bool knows_time() const;
  [[nodiscard]] const ClusterClock& clock() const { return clock_; }
  // Returns whether the host cannot use KVM although another host can, as of the last plan.
  [[nodiscard]] bool lacks_kvm(HostId host) const {
    const HostView* view = find_by(cluster_.hosts, &HostView::id, host);
    return view != nullptr && view->lacks_kvm;
  }
  // Returns the state of mass-failure protection. (rule 19: mass-failure protection)
  [[nodiscard]] MassFailure mass_failure() const;
  // Returns the remaining maintenance time of the host, or of the cluster for HostId{}. Zero means
  // that there is no maintenance with a time limit.
  [[nodiscard]] Duration maintenance_left(HostId host) const;
  // Returns the number of unfinished commands, as of the last plan.
  [[nodiscard]] std::size_t commands_in_flight() const { return cluster_.in_flight.size(); }
  // Returns the clouds and their instances, as of the last plan.
  [[nodiscard]] const CloudState& clouds() const { return cluster_.cloud; }
  // Returns the undeclared VMs and disks that date from before a cluster recovery.
  // (rule 22: bootstrap and recovery)
  [[nodiscard]] const std::set<Kept>& kept_after_recovery() const;
  // Returns the state of the autoscaled roles. Only their controller changes it.
  [[nodiscard]] const AutoscaleStatuses& autoscaling() const { return autoscaling_; }
  [[nodiscard]] AutoscaleStatuses& autoscaling() { return autoscaling_; }
  // Returns the state of each notification target, by name. Only their controller changes it.
  [[nodiscard]] std::map<std::string, notify::DeliveryStatus>& deliveries() { return deliveries_; }
  // Returns the recent history. Only the controller that records it may change it.
  [[nodiscard]] const RecentHistory& recent_history() const { return recent_history_; }
  [[nodiscard]] RecentHistory& recent_history() { return recent_history_; }
  [[nodiscard]] Term term() const { return term_; }
  // Attaches these encoded failover records to all further commands. See Command::failovers.
  void attach_failovers(std::string bytes) { dispatcher_.attach_failovers(std::move(bytes)); }
  [[nodiscard]] JobCoordinator& jobs() const { return *jobs_; }
  [[nodiscard]] BackupCoordinator& backups() const;

 private:
  // Within each cycle of this many discarded plans, API requests may write only during the first
  // `discarded_plans_tolerated`. See are_writes_blocking_plans().
  static constexpr int write_blocking_cycle = 8;
  static constexpr int discarded_plans_tolerated = 3;

  // Identifies the newest report of a host, so that a delayed older one is recognized.
  struct NewestReport {
    std::string process;       // Report::process
    std::uint64_t number = 0;  // Report::number
    // The digest of the SharedState that the report confirms; none after forget_report(). It is
    // kept here because the inventory has no report of some hosts, such as a witness.
    std::optional<std::string> shared_digest{};
  };

  struct ControllerEntry {
    // True if the controller was added with add_optional().
    [[nodiscard]] bool is_optional() const { return !name.empty(); }

    std::unique_ptr<Controller> controller;
    InSafeMode in_safe_mode;
    std::string name;  // For logs and crash reports. Only an optional controller has one.
    // The subject of the WorkScope around catalog_changed() and fill_cluster_state().
    std::string reading_subject;
    FindDependents find_dependents;
    // One of those two calls has failed. The controller gets no calls until it has read the catalog
    // again, which it tries after its suspension.
    bool lacks_records = false;
    Time suspended_until{};
    int failures = 0;  // The number of consecutive failures.
    std::string error{};
  };

  void update_images_wanted();
  // Encodes `shared_`. The hosts get it with their next ReportRequest.
  void publish_shared_state();
  void request_report(HostId host);
  void request_report_unless_current(HostId host, const std::string& digest);
  // Marks a host's report as outdated if the host has long failed to deliver a requested one.
  void mark_overdue_reports();
  void forget_report(HostId host);
  void fill_cluster_state(ClusterState& cluster) const;
  // Takes a snapshot and starts to compute a plan. finish_plan() receives the result, and calls
  // execute_plan() unless planning has failed or the snapshot is outdated.
  void converge();
  void finish_plan(PlanRound& round, const std::optional<InternalError>& error);
  void execute_plan(PlanRound& round);
  [[nodiscard]] std::vector<HostPremise> host_premises() const;
  // Calls each controller that is neither suspended nor skipped because of `in_safe_mode`.
  void call_controllers(const std::function<void(Controller&)>& call, bool in_safe_mode);
  void call_controller(ControllerEntry& entry, const std::function<void(Controller&)>& call);
  // Calls the controller's catalog_changed(), unless it is suspended for a failure of its reading.
  void pass_catalog_to(ControllerEntry& entry);
  // Suspends the controller whose fill_cluster_state() has thrown, if it is an optional one.
  void contain_input_error(const InternalError& error);
  [[nodiscard]] bool is_suspended(const ControllerEntry& entry) const {
    return entry.lacks_records || now() < entry.suspended_until;
  }
  [[nodiscard]] ControllerEntry& entry_of(const Controller& controller);
  void suspend_controller(ControllerEntry& entry, const std::string& error);
  // Suspends the controller, or quarantines the resource, that has crashed the reporting agent.
  void contain_crash(const Report& report);
  // Quarantines the resource that the error names, or enters safe mode if it names none.
  void contain_planning_error(const InternalError& error);
  void quarantine(const ResourceName& name, const QuarantineRecord& record);
  void enter_safe_mode(const std::string& reason);
  [[nodiscard]] bool is_in_safe_mode() const { return config_.safe_mode->is_on(now()); }
  // Sets the timer for the next plan, in case no change triggers one earlier.
  void requeue(const Plan& plan);
  [[nodiscard]] Time now() const { return deps_.executor.now(); }

  const Term term_;
  const LeaderConfig config_;
  const LeaderDependencies deps_;
  // The committed catalog. It is null before start(), and may be gone unless is_active().
  const election::Catalog* catalog_ = nullptr;
  Desired desired_;
  Inventory inventory_;
  ClusterClock clock_{now()};
  std::map<HostId, NewestReport> newest_reports_;  // Kept when the inventory forgets a report.
  std::map<HostId, std::string> host_names_;
  // Since when each online host has owed the leader a current report, and since when it has failed
  // to confirm the SharedState.
  std::map<HostId, Time> unreported_since_, unconfirmed_since_;
  // The absolute paths of the images that the hosts are asked about, sorted.
  std::vector<std::string> images_wanted_;
  // The UUIDs of the libvirt domains that resources were imported from, and that the hosts must
  // keep from starting. They are sorted.
  std::vector<std::string> originals_wanted_;
  SharedState shared_;
  ClusterPolicy policy_ = config_.policy_defaults;  // Follows shared_.settings.
  std::string shared_text_, shared_digest_;         // The encoding of shared_, and its digest.
  ClusterState cluster_;                            // The input of the last executed plan.
  CommandDispatcher dispatcher_;
  AutoscaleStatuses autoscaling_;
  std::map<std::string, notify::DeliveryStatus> deliveries_;
  RecentHistory recent_history_;
  std::vector<ControllerEntry> controllers_;
  // The controllers that the leader also calls directly. They are never null.
  MaintenanceController* maintenance_ = nullptr;
  StorageController* storage_ = nullptr;
  EventRecorder* recorder_ = nullptr;
  JobCoordinator* jobs_ = nullptr;
  bool ended_ = false;
  bool converge_pending_ = false;         // converge_soon() has set its timer.
  std::optional<PlanPremises> planning_;  // Set while a plan is being computed.
  bool is_replan_requested_ = false;      // Another plan was requested during that computation.
  bool planned_in_safe_mode_ = false;
  bool has_status_failed_ = false;  // Computing the status failed in the last plan.
  // The number of consecutive plans that were outdated when they were ready, or that could not
  // write their records because another catalog write was in progress.
  int discarded_plans_ = 0;
  // Since when the leader has been planning without executing a plan. tick() detects a stall by it.
  std::optional<Time> unplanned_since_;
  std::set<ResourceName> quarantining_;  // The resources whose quarantine is being stored.
  Time last_plan_began_{}, next_plan_not_before_{};
  unsigned last_requeue_number_ = 0;  // The timers of earlier calls of requeue() do nothing.
  Lifetime lifetime_;
};

}  // namespace cierzo
