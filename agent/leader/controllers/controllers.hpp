// The factories of the controllers that need no header of their own. See controller.hpp.
#pragma once
#include <functional>
#include <memory>
#include <string>

#include "agent/cluster/catalog_view.hpp"
#include "agent/cluster/catalog_writer.hpp"
#include "agent/cluster/settings.hpp"
#include "agent/config/config.hpp"
#include "agent/leader/controller.hpp"
#include "agent/leader/controllers/autoscale_host.hpp"
#include "election/node.hpp"
#include "monitor/events/event_sink.hpp"
#include "resources/cloud/driver.hpp"
#include "resources/common/executor.hpp"
#include "resources/model/host_fault.hpp"

namespace cierzo {

class Leader;
struct BootRecord;
namespace notify {
struct Observation;
struct Outlet;
}  // namespace notify

// The catalog key of the hosts' boot IDs, which reveal a full-cluster outage.
inline constexpr const char* boots_key = "boots";

// What notifications need from the leader's host.
struct NotifyHost {
  const notify::Outlet* outlet = nullptr;  // Delivers the notifications. If null, none are sent.
  // Collects the cluster's present problems, and passes them to its callback. See
  // observe_problems().
  std::function<void(const std::function<void(const notify::Observation*)>&)> observe{};
};

// What cloud overflow needs from the leader's host.
struct CloudHost {
  CloudDrivers drivers{};
  std::function<std::string()> random_id{};  // AgentProcess::random_id()
  std::function<std::int64_t()> wall_seconds = cierzo::wall_seconds;
};

// The parts of the agent that a controller can use. The context lives as long as the agent.
struct ControllerContext {
  Executor& executor;
  const Config& config;
  const election::Node& node;
  ReplicatedCatalogWriter& catalog;
  EventSink& events;
  std::string boot;     // The ID of this boot of the host.
  std::string process;  // The ID of this run of the agent.
  CloudHost cloud{};
  NotifyHost notify{};
  // The faults of the network between hosts (PathMonitor).
  const HostFaults* path_faults = nullptr;

  [[nodiscard]] Time now() const { return executor.now(); }
  // Returns the committed policy.
  [[nodiscard]] ClusterPolicy policy() const {
    return read_policy(stored_settings(node.committed()), config.policy_defaults);
  }
  // Returns the committed BootRecord under this key. It is empty if it is missing or unreadable.
  [[nodiscard]] BootRecord boot_record(const std::string& key) const;
  // Returns a callback for a write, which emits the event if the write is committed.
  [[nodiscard]] WriteDone emit_on_commit(const std::string& kind, const std::string& subject,
                                         const std::string& text) const {
    return [&sink = events, kind, subject, text](WriteOutcome outcome, const std::string&) {
      if (outcome == WriteOutcome::committed) sink.add(kind, subject, text);
    };
  }
};

// Stores the results of each plan, such as circuit breakers and outputs, and removes deleted
// resources from the catalog.
[[nodiscard]] std::unique_ptr<Controller> make_plan_results_controller(const Desired& desired,
                                                                       CatalogWriter& catalog);
// Tracks the shutdowns of hosts and of the cluster. It must be added before the stopped-hosts
// controller, which deletes the evidence that a host's agent was restarted.
// (rule 28: host shutdown)
[[nodiscard]] std::unique_ptr<Controller> make_shutdown_controller(const ControllerContext& context,
                                                                   Leader& leader);
// Ends the state "stopped" of hosts whose agents are running again.
// (rule 14: lost and stopped hosts)
[[nodiscard]] std::unique_ptr<Controller> make_stopped_hosts_controller(
    const ControllerContext& context);
// Detects a full-cluster outage, and grants the missing hosts a boot grace period.
[[nodiscard]] std::unique_ptr<Controller> make_outage_controller(const ControllerContext& context,
                                                                 const Leader& leader);
// Grants the missing hosts a grace period after a loss of quorum. `follows_quorum_loss` is true if
// this term follows such a loss. A period that the catalog already has continues, and is not
// prolonged. It must be added after the outage controller. (rule 33: failover delay)
[[nodiscard]] std::unique_ptr<Controller> make_quorum_grace_controller(
    const ControllerContext& context, const Leader& leader, bool follows_quorum_loss);
// Sets HostView::lost_at and the cluster's `failover_delay`. (rule 33: failover delay)
[[nodiscard]] std::unique_ptr<Controller> make_failover_delay_controller(
    const ControllerContext& context);
// Adds `faults`, the faults of the network between hosts, to ClusterState::host_faults. `faults`
// must outlive the controller.
[[nodiscard]] std::unique_ptr<Controller> make_path_faults_controller(const HostFaults& faults,
                                                                      Leader& leader);
// Adds a network fault to each host that cuts off a gateway VM. (network/gateway_vm.hpp)
[[nodiscard]] std::unique_ptr<Controller> make_gateway_vms_controller();
// Records which hosts are degraded (online, but with a fault), and passes them to the planner. It
// must be added after the shutdown controller.
[[nodiscard]] std::unique_ptr<Controller> make_degraded_hosts_controller(
    const ControllerContext& context);
// Makes voters of the hosts that joined with a token and asked for a vote (rule 23: membership
// changes). `not_before` holds the backoff after a failed attempt, which lasts beyond the term.
[[nodiscard]] std::unique_ptr<Controller> make_voter_promotion_controller(
    const ControllerContext& context, Time& not_before);
// Scales the roles that have `autoscale`, and keeps Leader::autoscaling() up to date.
[[nodiscard]] std::unique_ptr<Controller> make_autoscale_controller(
    const ControllerContext& context, Leader& leader, AutoscaleHost host);
// Launches and terminates cloud instances, and fills in ClusterState::cloud.
// (rule 26: cloud launches)
[[nodiscard]] std::unique_ptr<Controller> make_cloud_controller(const ControllerContext& context,
                                                                Leader& leader);
// Brings cloud instances back to the hosts. It must follow the cloud controller.
// (rule 26: cloud launches)
[[nodiscard]] std::unique_ptr<Controller> make_cloud_return_controller(
    const ControllerContext& context, Leader& leader);
// Sends problems and failovers to the notification targets, and keeps Leader::deliveries() current.
[[nodiscard]] std::unique_ptr<Controller> make_notification_controller(
    const ControllerContext& context, Leader& leader);
// Stores the hosts' platforms (their CPUs and machine types) in the catalog, and pins the machine
// versions of resources.
[[nodiscard]] std::unique_ptr<Controller> make_platform_controller(CatalogWriter& catalog);
// Stores the first guest networks of a new cluster.
[[nodiscard]] std::unique_ptr<Controller> make_initial_networks_controller(
    const ControllerContext& context);
// Finds the instances that have been out of their declared state for too long, and lists them in
// ClusterState::overdue.
[[nodiscard]] std::unique_ptr<Controller> make_overdue_controller();
// Fills in ClusterState::recovery_history and the other durations from which recovery times are
// predicted.
[[nodiscard]] std::unique_ptr<Controller> make_recovery_times_controller(
    const ControllerContext& context, const Leader& leader);
// Records the VMs of each host, since when a host is down, and the repairs of each instance, in
// Leader::recent_history().
[[nodiscard]] std::unique_ptr<Controller> make_recent_history_controller(
    const ControllerContext& context, Leader& leader);
// Forgets each deleted resource whose disks are gone.
[[nodiscard]] std::unique_ptr<Controller> make_deletions_controller(
    const ControllerContext& context, const Leader& leader);
// Records in the catalog which guests have stayed frozen, so that no later backup or snapshot
// freezes them. See Desired::stayed_frozen().
[[nodiscard]] std::unique_ptr<Controller> make_frozen_guests_controller(
    const ControllerContext& context, const Leader& leader);
// Stops the labs whose `expires` has passed by the cluster's time.
[[nodiscard]] std::unique_ptr<Controller> make_lab_expiry_controller(
    const ControllerContext& context, const Leader& leader);
// Replicates the roles that were declared with a single host, at their next restart.
[[nodiscard]] std::unique_ptr<Controller> make_default_replication_controller(
    const ControllerContext& context, const Leader& leader);
// Ends each quarantine after a growing delay, and once after the loss of a host.
// (rule 31: quarantine)
[[nodiscard]] std::unique_ptr<Controller> make_quarantine_retry_controller(
    const ControllerContext& context, const Leader& leader);

}  // namespace cierzo
