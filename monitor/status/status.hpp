// The status of resources and instances, as `agentctl status`, events and metrics show it. It is
// derived from the same cluster state and plan that the leader acts on. Pure.
#pragma once
#include <array>
#include <optional>
#include <string>
#include <vector>

#include "monitor/status/cloud_status.hpp"
#include "monitor/status/interface_status.hpp"
#include "resources/model/cluster_state.hpp"
#include "resources/model/reason.hpp"
#include "resources/reconciler/plan.hpp"

namespace cierzo {

enum class InstanceState {
  absent,   // The instance's resource is being deleted, and it has no VM.
  pending,  // The instance is to run, but has no VM: it waits for its start or its failover.
  starting,
  booting,
  configuring,
  running,
  rescue,  // The instance's VM runs from a rescue CD.
  draining,
  paused,
  stopping,
  stopped,  // The instance or its resource is stopped, and it has no VM.
  failed,
  unknown
};

// `failed`: something is wrong and no instance serves. `degraded`: the other instances serve, or a
// replicated disk cannot get a replica. A resource is `running` only while its disks are in sync.
// Instances that a user has stopped do not count, and a resource that has no others is `stopped`.
enum class ResourceState { running, converging, degraded, stopped, failed };

// The enumerators' names in their order. They are also the words in JSON and in metrics.
inline constexpr std::array instance_state_names = {
    "absent",   "pending", "starting", "booting", "configuring", "running", "rescue",
    "draining", "paused",  "stopping", "stopped", "failed",      "unknown"};
inline constexpr std::array resource_state_names = {"running", "converging", "degraded", "stopped",
                                                    "failed"};
inline constexpr std::array health_names = {"unknown", "passing", "failing", "flapping"};

[[nodiscard]] std::string to_string(InstanceState state);
[[nodiscard]] std::string to_string(ResourceState state);
[[nodiscard]] std::string to_string(Health health);

// True when a health check fails or flaps.
[[nodiscard]] constexpr bool is_unhealthy(Health health) {
  return health == Health::failing || health == Health::flapping;
}

// True when an instance has the state that its resource, or a user's stop, declares for it.
[[nodiscard]] constexpr bool is_as_declared(InstanceState state, Ensure resource) {
  return state == InstanceState::stopped ||
         state == (resource == Ensure::running ? InstanceState::running : InstanceState::absent);
}

struct InstanceStatus {
  InstanceName name;
  std::vector<RoleName> roles;
  std::string address;
  std::optional<HostId> host{};
  InstanceState state = InstanceState::pending;
  Health health = Health::unknown;
  std::optional<Incarnation> incarnation{};
  Reason reason{};     // Why it is not simply running, or a remark. It may be empty.
  std::string load{};  // The load that its roles report, as "node=5 web=0". It may be empty.
  std::vector<CircuitBreaker> breakers{};      // The open ones, in the order of its roles.
  std::optional<DiskRedundancy> redundancy{};  // Set once it has a replicated disk.
  std::map<RoleName, MetricValues> metrics{};  // Only for roles that report some.
  std::optional<CloudPlace> cloud{};           // Set for a cloud instance, which has no `host`.
  // The user who owns this VM in a lab. It is empty outside labs, and for a surplus instance.
  std::string seat{};
  bool serves = false;     // The instance runs, and its health checks have passed.
  bool is_faulty = false;  // The instance has failed, or a lasting problem blocks it.
  std::vector<InterfaceStatus> interfaces{};
  std::optional<StandbyStatus> standby{};  // Set if it is to run with a standby.
  bool is_overdue = false;  // The instance has missed its declared state too long (overdue.hpp).
  bool is_empty_after_failover = false;  // A failover would restart it on an empty disk.
  // The instance's VM runs, and its guest agent has yet to respond.
  bool is_guest_booting = false;
  std::optional<HostId> bound_to{};  // While it has no VM: the host that it needs for its disk.
  std::string rescue_cd{};           // The rescue CD that its VM runs from; usually empty.
  std::string display_name{};        // Empty unless it differs from `name` (lone_vm.hpp).
};

// The size of a role that has several slots or does not use all of its slots. A slot is a place for
// one VM in the role.
struct RoleScale {
  RoleName role;
  int wanted = 0;    // The number of instances.
  int declared = 0;  // The manifest's number, which differs from `wanted` after scaling.
  int slots = 0;     // The number of addresses.
};

struct ResourceStatus {
  std::string type;
  ResourceName name;
  Ensure ensure = Ensure::running;
  ResourceState state = ResourceState::converging;
  // Why the resource is neither running nor stopped: the code of its first faulty instance, or else
  // of the first instance that has a reason.
  ReasonCode reason_code = ReasonCode::none;
  std::vector<InstanceStatus> instances;
  std::vector<RoleScale> scale;
  std::string quarantine{};  // The error for which the resource is quarantined, or empty.
  bool temporary = false;    // See Resource::temporary.
};

// Returns the status of every desired resource, in order, and then of the quarantined ones. `plan`
// must be plan(cluster).
[[nodiscard]] std::vector<ResourceStatus> status(const ClusterState& cluster, const Plan& plan);

}  // namespace cierzo
