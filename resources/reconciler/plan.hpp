// The reconciler: a pure function from the observed and the desired state to the next actions. It
// keeps no state, so a new leader continues from the catalog and the hosts' reports alone.
#pragma once
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "resources/cloud/lifecycle.hpp"
#include "resources/model/cluster_state.hpp"
#include "resources/model/reason.hpp"

namespace cierzo {

// An instance that gets no action although it needs one.
struct Blocked {
  InstanceName instance;
  bool waiting = false;  // True if the cause ends by itself, false if the cluster lacks something.
  // "waits for database", "no host can take it: node1 has no image web.qcow2; ..."
  Reason reason;
};

// An undeclared VM or disk that is not removed. Usually it predates the cluster's recovery, and its
// resource has not been applied or deleted since. (rule 22: bootstrap and recovery)
struct Kept {
  InstanceName instance;
  HostId host;
  ResourceName resource;  // Empty for a disk that does not name its resource.
  // True for a stateful disk or a replica that this cluster has no record of. It is kept whether or
  // not there was a recovery.
  bool is_foreign = false;
  auto operator<=>(const Kept&) const = default;
};
// Explains why the VM or disk is kept and what to do, as the end of a sentence that starts with its
// name.
[[nodiscard]] std::string why_kept(const Kept& kept);

// An instance that is to leave its host, and how far that move has come. The cause is a drain, a
// host shutdown, a fault of the host, a user's request or ClusterState::move.
struct Leaving {
  // A `waiting` instance moves when its turn comes. A `blocked` one cannot move.
  enum class State { in_progress, waiting, blocked };
  InstanceName instance;
  HostId host;
  State state = State::waiting;
  bool loses_disk = false;  // The instance restarts on an empty disk.
  std::string reason{};     // Why the move waits or is blocked. Otherwise at most a remark.
  bool live = false;        // The VM is live-migrated.
  ReasonCode code = ReasonCode::evacuation;  // The code of `reason`.
  // True if the live migration has a destination and need not wait for another one. A VM that is
  // released from self-fencing is then first put under its guard again.
  // (rule 35.5: guarding again)
  bool has_turn = false;
  // True if the replicated disk has all its copies without the destination, so that a further copy
  // there replaces the one on `host`.
  bool replaces_copy = false;
  // Why the running VM is restarted instead of live-migrated; empty if no restart is expected.
  std::string why_restarted{};
};

// The redundancy of an instance with `disk_mode: replicated`, once it has a disk.
struct DiskRedundancy {
  InstanceName instance;
  // Never `none`. It is `in_sync` only if the disk has all of its `copies`.
  ReplicationState state = ReplicationState::degraded;
  HostId primary;
  HostId replica;                     // The first host of `in_sync`, else `target`, else zero.
  std::uint64_t bytes = 0, done = 0;  // The progress of a sync; zero while unknown.
  std::string reason;                 // What its next replica waits for; may be empty.
  bool blocked = false;               // It stays degraded until the cluster changes.
  int copies = 2;                     // ReplicationPolicy::copies
  std::vector<HostId> in_sync{};      // The replicas that can take over.
  HostId target{};                    // The host of the replica that is being synced, or zero.
  std::vector<HostId> unverified{};   // The hosts of `in_sync` that report Replica::unverified.
  ScrubRecord scrub{};
};

// The planner's decision to terminate a cloud instance.
struct Termination {
  // An `unhealthy` instance is replaced, but its replacement is not replaced in turn. A `silent`
  // one has never answered, or has ceased to. An `interrupted` one is about to be reclaimed by the
  // cloud.
  enum class Cause { unwanted, unhealthy, silent, interrupted };
  InstanceName instance;
  Cause cause = Cause::unwanted;
  std::string reason;
};

// The cloud instances to launch and to terminate. The leader stores these changes in the catalog
// before it calls a cloud. (rule 26: cloud launches)
struct CloudPlan {
  std::vector<LaunchOrder> launches;
  std::vector<Termination> terminations;
  // The instances that are terminated and disconnected from the gateway. Their launches can be
  // deleted from the catalog.
  std::vector<InstanceName> finished;
  bool gateway_ready = false;      // Nothing is launched without a gateway.
  std::string gateway_problem;     // Why no host can be the gateway; usually empty.
  GatewaySearch gateway_search{};  // For the next plan.
};

// The result of a user's request for one instance (InstanceRequest). A request can end before the
// instance serves again.
struct RequestOutcome {
  std::string error{};  // Empty if the request has taken effect.
  // The instance's failed starts so far. A rescue keeps this count to recognize a failure of its
  // own start.
  int failures = 0;
};

// The result of one run of the reconciler: the commands to send, the changes to store in the
// catalog, and the explanations for the status.
struct Plan {
  // The actions to send now, in order. An instance gets at most one, besides those for its standbys
  // and a user's reset of its hung QEMU. The leader assigns the new incarnations when it issues the
  // commands.
  std::vector<Action> actions;
  std::vector<Blocked> blocked;  // The instances that wait or are blocked, with the reasons.
  // The time of the next plan at the latest, when a backoff or a timeout ends.
  std::optional<Time> requeue_at;
  // Why mass-failure protection prevents failover; empty when it does not.
  // (rule 19: mass-failure protection)
  std::string mass_failure;
  // The circuit breakers to store in the catalog, and those to delete.
  std::vector<CircuitBreaker> opened;
  std::vector<CircuitBreakerKey> closed;
  // The roles' outputs to store in the catalog, and those to delete.
  std::vector<RoleOutputs> new_outputs;
  std::vector<RoleKey> obsolete_outputs;
  // Disk records to store; a blank one is deleted. An action that needs the hypervisor must not be
  // sent before the record of its instance is stored.
  std::vector<DiskRecord> disk_records;
  // The hosts to fence: lost ones whose VMs may still run, and unreachable ones that had no guard.
  // It is empty while too many hosts are unreachable.
  // (rule 14: lost and stopped hosts; rule 19: mass-failure protection)
  std::set<HostId> hosts_to_fence;
  // The undeclared VMs and disks that are not removed. Each is also in `blocked`, unless it is
  // foreign.
  std::vector<Kept> kept;
  std::vector<Leaving> leaving;
  std::vector<DiskRedundancy> redundancy;
  // True if the rebalancing move in ClusterState::move has ended or cannot begin, and is to be
  // deleted from the catalog.
  bool move_over = false;
  CloudPlan cloud;
  // The outcomes of the entries of JobDemands::requests that have ended.
  std::map<InstanceName, RequestOutcome> requests;
  // The changed DHCP leases. Each entry replaces Resource::leases in the catalog.
  std::map<ResourceName, Leases> new_leases{};
  std::map<ResourceName, Rollout> rollouts{};  // Each replaces Resource::rollout in the catalog.
  // The state of the standby of each instance that is to run and declares one.
  std::map<InstanceName, StandbyStatus> standbys{};
  // Release records to store or delete. They precede actions as `disk_records` do.
  // (rule 35: release from self-fencing)
  std::vector<ReleaseRecord> releases{};
  // The SetGuarding commands. They change nothing in a VM, so no status or event shows them.
  std::vector<Action> guarding{};
};

// Returns the next actions that bring the cluster closer to its desired state. The same state
// always gives the same plan. Nothing is done to an unknown instance, and no instance is started
// twice. A start is planned only when every host that may have the instance has reported or is
// lost. Once the cluster is in its desired state, the plan has no action.
// (rule 14: lost and stopped hosts; rule 15: inherited host leases)
[[nodiscard]] Plan plan(const ClusterState& cluster);

// Returns the entries that `agentctl retry` stores: a reset breaker for each role that has a
// breaker or counted failures. `only` selects one instance; an empty name selects all.
[[nodiscard]] std::vector<CircuitBreaker> breakers_to_reset(const ClusterState& cluster,
                                                            const ResourceName& resource,
                                                            const InstanceName& only);

}  // namespace cierzo
