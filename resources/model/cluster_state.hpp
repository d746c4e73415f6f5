// The input of plan(): the desired resources, the observed VMs and the hosts.
#pragma once
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "resources/common/lookup.hpp"
#include "resources/common/mutation.hpp"
#include "resources/common/shared_container.hpp"
#include "resources/model/action.hpp"
#include "resources/model/cloud/launch.hpp"
#include "resources/model/host.hpp"
#include "resources/model/host_fault.hpp"
#include "resources/model/storage/deletion.hpp"

namespace cierzo {

struct PlanScope;
struct RecoveryHistory;

// A command that was sent and is not known to have finished. It counts as executed.
// (rule 17: command fencing)
struct InFlight {
  Action action;
  Stamp id;
};

// Stops the repairs of a role that none of them has made healthy. It applies until an administrator
// retries the role, or its VM or inputs change. It is in the catalog because a restarted agent
// loses its failure counts.
struct CircuitBreaker {
  InstanceName instance;
  RoleName role;
  Incarnation incarnation;
  std::string inputs;  // The digest of the inputs of its `start`.
  std::string reason;  // What has failed and how often.
  // A retry was requested. The breaker is deleted once the host has cleared its failure counts.
  bool reset = false;
  bool operator==(const CircuitBreaker&) const = default;
};
using CircuitBreakerKey = RoleKey;

// The digests that an instance's VM is compared with. make_desired() computes them once, because
// plans are far more frequent than changes.
struct DesiredDigests {
  std::string network_digest;              // The digest of its Configure.
  std::string checks_digest;               // The digest of its SetHealthChecks, or empty.
  std::vector<std::string> start_digests;  // The inputs of each role, parallel to Instance::roles.
  // The inputs of `join` without the incarnation, by the member's role and the role that runs it.
  std::map<std::pair<RoleName, RoleName>, std::string> join_digests;
  std::string standby_digest{};  // The digest of its PrepareStandby, or empty.
};

// A resource and a type from which an instance gets its scripts and their attributes.
struct ScriptSource {
  std::shared_ptr<const Resource> resource;
  std::shared_ptr<const Type> type;
};

// A resource with its derived instances and digests. Only make_desired() makes one, so its members
// agree.
struct DesiredResource {
  std::shared_ptr<const Resource> resource;  // Never null.
  // Never null. It is the version that `resource` names, but a role with `link: down` has no
  // scripts or health checks. Its `files` are complete.
  std::shared_ptr<const Type> type;
  SharedVector<Instance> instances;     // The cached result of expand().
  SharedVector<DesiredDigests> wanted;  // Parallel to `instances`.
  // The instances that were scaled in or removed from the manifest. None is also in `instances`.
  // Their VMs must be stopped.
  SharedMap<InstanceName, Instance> surplus;
  std::string hosts_file;              // The guests' /etc/hosts, including surplus instances.
  std::map<RoleKey, Outputs> outputs;  // From the catalog. Scripts get them as inputs.
  // The surplus instances that the warm pools keep booted and paused, the next one first.
  std::vector<InstanceName> warm{};
  // The object comes from make_quarantine_outline(), and so no VM can start from it.
  bool is_outline = false;
  SharedMap<InstanceName, ScriptSource> previous{};  // For the pending instances of a rollout.

  [[nodiscard]] ScriptSource script_source(const InstanceName& name) const {
    const auto found = previous.find(name);
    return found == previous.end() ? ScriptSource{resource, type} : found->second;
  }

  [[nodiscard]] std::vector<const Instance*> instances_and_surplus() const {
    std::vector<const Instance*> all;
    for (const Instance& instance : instances) all.push_back(&instance);
    for (const auto& [name, instance] : surplus) all.push_back(&instance);
    return all;
  }
};

// A resource that is not converged, because it has triggered a bug. (rule 31: quarantine)
struct Quarantined {
  DesiredResource desired;
  std::string error{};  // What has failed. It is empty if the leader is only in safe mode.
  bool is_inert =
      false;  // The steps for a quarantine have failed too, so it gets no actions at all.
};

// Set if the cluster was recovered from one host's catalog, which may lack the latest changes.
// (rule 22: bootstrap and recovery)
struct Recovered {
  Term first_term;                 // VMs of older terms predate the recovery.
  std::set<ResourceName> settled;  // The resources applied or deleted since the recovery.
};

// A move of one VM for rebalancing (rebalance.hpp). It applies only to this incarnation, so a VM
// that has to return to its host stays there.
struct Move {
  InstanceName instance;
  Incarnation copy;
  HostId from, to;
  bool operator==(const Move&) const = default;
};

// What a user has asked of one instance. It lasts as long as its job, and a restart or a reset goes
// on as a `start` once it has taken effect. (docs/design/INSTANCES.md)
struct InstanceRequest {
  enum class Kind { start, stop, restart, reset, migrate, drill };
  Kind kind = Kind::start;
  std::string id{}, user{};
  HostId to{};         // The host to start on or to migrate to. Zero lets the scheduler choose.
  bool force = false;  // A stop or a restart destroys the VM at once.
  HostId from{};       // For a migration and a drill: the host to leave.
  int failures = 0;    // For a migration or a rescue: the failed attempts before its own.
  std::string vm{};    // For a drill: the incarnation to kill, as text. Empty kills none.
  std::string rescue_cd{};  // For a restart: the ISO image to boot from once. May be empty.
};

// An outage in which the cluster lost quorum, such as a power cut. The missing hosts have not been
// seen since, and may still be booting.
struct FullOutage {
  std::set<HostId> missing;
  std::set<ResourceName> declared;  // The resources that existed at the time of the outage.
  Time until{};                     // The end of the boot grace period, on the leader's clock.
};

// The clouds and their instances. All of it is empty in a cluster without a cloud.
struct CloudState {
  // The next four members are from the catalog.
  std::map<std::string, Cloud> clouds;  // By name.
  std::optional<CloudIdentity> identity;
  std::map<InstanceName, CloudLaunch> launches;      // Including new ones that are being stored.
  std::map<std::string, std::int64_t> seconds_used;  // By cloud, for the former launches.
  // The next members are known only to this leader.
  std::map<std::pair<InstanceName, std::string>, LaunchHistory> history;  // By instance and cloud.
  std::map<InstanceName, std::string> launch_errors;  // Why the last call for a launch failed.
  std::map<std::string, std::string> cloud_errors;    // Why the last listing failed, by cloud.
  std::int64_t wall_seconds = 0;                      // Since 1970.
  // The instances that are returning to the hosts. The value is true if the leader has just seen
  // that the instance is drained and can still return, so that it may be stopped.
  // (rule 26: cloud launches)
  std::map<InstanceName, bool> returning;
  GatewaySearch gateway_search{};  // The search result of the last plan.
  // derive_cloud_vms() computes the rest.
  HostId gateway;  // Zero if no host is known to be the gateway.
  // One entry for each launch that is wanted or not yet cut off. It is `present` while the gateway
  // reports on it, and otherwise `unknown`. These are not in ClusterState::observed, because they
  // use nothing of a host.
  std::map<InstanceName, Observed> vms;
};

// The cluster's settings that the planner obeys. The Leader writes them.
struct PlanningPolicy {
  // Failover is suspended if a larger share of the hosts is away. From 0 to 1.
  // (rule 19: mass-failure protection)
  double mass_failure_share = 0.5;
  int starts_max = 0;       // The limit of VMs that start or boot at once; 0 means no limit.
  int host_starts_max = 0;  // The same for each host.
  // The number of host losses that the failover capacity must cover (failover_capacity.hpp). None
  // selects the default for the cluster's size.
  std::optional<int> failover_hosts{};
};

// The questions that the hosts have been asked lately, each with the time until which placement
// waits for all answers. The first host to report would otherwise get more than its share of VMs.
// The StorageController writes them.
struct AwaitedReports {
  std::map<std::string, Time> images{};   // By absolute path.
  std::map<std::string, Time> storage{};  // By the source of an external disk.
  std::map<Requirement, Time> requirements{};
  // The resources whose images, disks and requirements do not fit into the hosts' reports.
  std::set<ResourceName> unasked{};
};

// What the jobs and their records ask of the planner. The JobCoordinator writes it.
struct JobDemands {
  std::map<InstanceName, InstanceRequest> requests{};
  // The instances that stay stopped until a job has replaced their disks, with the job's name.
  std::map<InstanceName, std::string> held{};
  std::set<ResourceName> backing_up{};  // A backup, a clone or a rehearsal is reading their disks.
  std::map<InstanceName, ScrubRecord> scrubs{};
  // Null while it is not known, and then no snapshot is deleted.
  std::shared_ptr<const SnapshotCatalog> snapshots{};
};

// The inputs of the prediction of recovery times. Its controller writes them.
struct RecoveryTiming {
  std::shared_ptr<const RecoveryHistory> history{};  // May be null.
  Duration time_to_loss{};                           // From the failure of a host until it is lost.
  // From the loss of a host until its shared disks are free. (rule 14: lost and stopped hosts)
  Duration time_to_disk_release{};
};

// Everything that plan() may know. The same state always gives the same plan. Each member has one
// writer, so the controllers may fill their members in any order. They also annotate `hosts`.
struct ClusterState {
  // ---- The Leader copies these from the catalog.

  // Ordered by name, without duplicates. No two resources have an instance of the same name. A
  // deleted resource stays here, with `ensure: absent`, until its VMs and disks are gone.
  std::vector<DesiredResource> desired;
  // Declared resources that this version cannot read or that are quarantined, also by their former
  // names. They are not in `desired`, and their VMs and disks are left alone.
  std::set<ResourceName> unreadable;
  std::map<ResourceName, Quarantined> quarantined{};
  // Each key is the instance and the role of its value.
  std::map<CircuitBreakerKey, CircuitBreaker> breakers;
  // A quorum has each of them. The hosts' reports may be ahead of a record; DiskRecords
  // (records.hpp) combines both.
  std::map<InstanceName, DiskRecord> disk_records;
  std::map<InstanceName, ReleaseRecord> releases{};          // (rule 35: release from self-fencing)
  std::vector<std::shared_ptr<const Deletion>> deletions{};  // None is null.
  // The instances that stay stopped while their resource runs, with the user who stopped each.
  std::map<InstanceName, std::string> stopped{};
  std::optional<Recovered> recovered;  // None if the cluster was never recovered.
  PlanningPolicy policy{};
  std::uint32_t format_level = UINT32_MAX;  // (rule 38: format levels)

  // ---- The Leader knows these from the hosts and from itself.

  // At most one entry for each instance and host. A missing entry proves that the host has neither
  // a VM nor a disk only if that host is online and its `inventory_known` is set.
  std::vector<Observed> observed;
  std::vector<HostView> hosts;  // Every host of the cluster, ordered by ID, even a lost one.
  Time now{};                   // The leader's monotonic clock. Every Time in this struct is on it.
  // The controller for jobs or for clouds cannot read the catalog, so `jobs` or `cloud` may be
  // empty although the catalog has such records. (docs/design/CONTAINMENT.md)
  bool lacks_records = false;
  Mutations mutations{};  // For tests only.

  // ---- The CommandDispatcher writes these.

  // The unfinished commands. Each may still take effect, although `observed` does not show it yet.
  std::vector<InFlight> in_flight;
  std::map<ActionKey, Failure> action_failures;  // Counted by this leader (backoff.hpp).

  // ---- One controller writes each of these. (agent/leader/controllers)

  JobDemands jobs{};
  CloudState cloud{};
  AwaitedReports awaited{};
  RecoveryTiming recovery{};
  // By how many bytes the catalog may grow for the outputs of a resource that has many, and for
  // those of a resource that has few.
  std::int64_t room_for_large_outputs = INT64_MAX, room_for_small_outputs = INT64_MAX;
  // The hosts that Ceph does not answer while it answers another one, and since when.
  std::map<HostId, Time> cut_from_ceph;
  std::optional<Move> move;  // Rebalancing moves one VM at a time.
  bool maintenance = false;  // The whole cluster is in maintenance.
  // Outages are planned, and are no fault of a host. (rule 34: long leases)
  bool network_maintenance = false;
  bool shutting_down = false;  // `agentctl cluster shutdown` has stopped the resources.
  // The cluster has no quorum without the hosts that are shutting down, so nothing moves or starts.
  bool losing_quorum = false;
  std::optional<FullOutage> outage;  // None unless hosts may still be booting after one.
  Duration failover_delay{};         // For the roles that set none. (rule 33: failover delay)
  // The hosts that are missing since a loss of quorum, and whose VMs may only be paused.
  std::optional<FullOutage> quorum_grace{};
  // The host faults that are measured now. The planner ignores them until the catalog records the
  // host as degraded.
  HostFaults host_faults{};
  // The disks whose ReplicationRecord::slow this leader has known for a day, with its generation.
  std::map<InstanceName, std::uint64_t> expired_slow_replicas{};
  std::set<InstanceName> overdue{};  // Only the status uses them. (monitor/status/overdue.hpp)

  // Set only in a forecast, whose plans are never sent. (resources/scheduler/plan_scope.hpp)
  const PlanScope* scope = nullptr;

  // Returns the desired and the quarantined resources, which all keep their addresses and disks.
  [[nodiscard]] std::vector<const DesiredResource*> declared() const {
    std::vector<const DesiredResource*> all;
    for (const DesiredResource& resource : desired) all.push_back(&resource);
    for (const auto& [name, entry] : quarantined) all.push_back(&entry.desired);
    return all;
  }

  // Returns the user or the job that keeps the instance stopped while its resource runs, or null.
  [[nodiscard]] const std::string* stopped_by(const InstanceName& name) const {
    const std::string* user = find_value(stopped, name);
    return user ? user : find_value(jobs.held, name);
  }
  // Returns the desired state of one instance of the resource.
  [[nodiscard]] Ensure desired_state_of(const DesiredResource& resource,
                                        const InstanceName& name) const {
    const Ensure ensure = resource.resource->ensure;
    return ensure == Ensure::running && stopped_by(name) ? Ensure::stopped : ensure;
  }
  // Returns the instance's request if it is of that kind, or nullptr.
  [[nodiscard]] const InstanceRequest* find_request(const InstanceName& name,
                                                    InstanceRequest::Kind kind) const {
    const InstanceRequest* request = find_value(jobs.requests, name);
    return request && request->kind == kind ? request : nullptr;
  }
  [[nodiscard]] const InstanceRequest* find_drill(const InstanceName& name) const {
    return find_request(name, InstanceRequest::Kind::drill);
  }
  // True if the instance belongs to a temporary resource (Resource::temporary).
  [[nodiscard]] bool is_temporary(const InstanceName& name) const {
    return std::ranges::any_of(desired, [&](const DesiredResource& candidate) {
      return candidate.resource->temporary && find_by(candidate.instances, &Instance::name, name);
    });
  }
  // Returns the entry of `desired`, or nullptr.
  [[nodiscard]] const DesiredResource* find_desired(const ResourceName& name) const {
    return find_by(
        desired, [](const DesiredResource& resource) -> auto& { return resource.resource->name; },
        name);
  }
  // Returns the failures that this leader has counted for the action, or nullptr.
  [[nodiscard]] const Failure* failure_of(const InstanceName& name, HostId on,
                                          const ActionSpec& work) const {
    // Building the key would allocate.
    return action_failures.empty() ? nullptr
                                   : find_value(action_failures, action_key(name, on, work));
  }
  // True if the hosts may know more of the resource than the recovered catalog does.
  // (rule 22: bootstrap and recovery)
  [[nodiscard]] bool may_be_newer_than_catalog(const ResourceName& resource) const {
    return recovered && !recovered->settled.contains(resource);
  }
};

}  // namespace cierzo
