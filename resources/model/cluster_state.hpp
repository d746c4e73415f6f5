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

#include "resources/autoscale/metric_values.hpp"
#include "resources/common/ids.hpp"
#include "resources/model/action.hpp"
#include "resources/model/capacity.hpp"
#include "resources/model/cloud/launch.hpp"
#include "resources/model/instance.hpp"
#include "resources/model/network.hpp"
#include "resources/model/silence.hpp"
#include "resources/model/storage/original_vm.hpp"

namespace cierzo {

// Unknown is not absent: nothing is started or destroyed because a VM is unknown. (rule 18)
enum class Presence { absent, present, unknown };
enum class RunState { running, paused, stopping, shut_off, crashed };
// `flapping` means that the health check alternates, so that single results are ignored.
enum class Health { unknown, passing, failing, flapping };

// The state of a live migration's destination VM (rule 24). `coming`: it is incomplete, and stays
// so if the VM is gone. `whole`: it is complete and paused, and has never run here.
enum class Arrival { no, coming, whole };

// The consecutive failures of one operation on a host.
struct Failure {
  int count = 0;
  Time last{};  // Hosts send an age, which the leader converts to its own clock.
  std::string error;
  bool operator==(const Failure&) const = default;
};

// The progress of a role's drain since its last `start`, in this boot of the guest.
enum class Draining { no, asked, done };

struct RoleObserved {
  // The inputs of the last successful `start` in this boot of the guest; empty if there was none.
  std::string configured_digest;
  Health health = Health::unknown;
  int failures = 0;  // Consecutive failed checks.
  // Restarts since the role was last healthy for long enough (restart_policy.hpp).
  int restarts = 0;
  Time last_restart{};  // On the leader's clock; 0 before the first restart.
  std::string error;    // The last lines of the failed health check.
  Failure start;
  Failure stop;
  Draining draining = Draining::no;
  Time drain_since{};          // When the drain began, on the leader's clock.
  Failure drain;               // Counts the `drain` runs that found unfinished work.
  std::string stopped_digest;  // Set if `stop` has succeeded since the last `start`.
  Outputs outputs;             // From the last successful `start` in this boot.
  // The start of the current run of passing health checks, on the leader's clock.
  Time passing_since{};
  // The load that `metrics` last printed in this boot; none if it is unknown.
  std::optional<int> load;
  MetricValues metrics{};  // The recent output of `metrics`, with the rates of its counters.
};

// A member that a role of this guest has added with `join` and not yet removed with `leave`. The
// guest stores the list on its disk.
struct Joined {
  RoleName on;  // The role of this guest.
  Member member;
  std::string digest;  // The inputs of the last successful `join` in this boot, or empty.
  Failure failure;     // Failures of `join` or `leave`.
  bool operator==(const Joined&) const = default;
};

// An outgoing live migration, as its source host reports it. (rule 24)
struct Leave {
  // `in_progress`: the VM still runs here. `left`: the VM has certainly arrived complete, and at
  // most its old disk remains here.
  enum class State { none, in_progress, left };
  State state = State::none;
  HostId to;         // The destination of the last attempt.
  Incarnation copy;  // The VM that has left.
  std::uint64_t bytes = 0, done = 0;
  Failure failure;  // Failed attempts since the VM was started here.
  bool operator==(const Leave&) const = default;
};

// Identifies the last VM that used a disk, which shows the newer of two disks. It is stored beside
// the disk before that VM can write.
struct DiskUse {
  Incarnation last;     // Zero if it is unknown or the disk is unused.
  bool unused = false;  // No VM has run on the disk.
  bool operator==(const DiskUse&) const = default;
};

// One host's report on one instance. Several hosts can report the same instance, such as a returned
// host with an old VM.
struct Observed {
  InstanceName name;
  HostId host;  // Zero for an entry of CloudState::vms.
  ResourceName resource;
  Presence presence = Presence::unknown;
  RunState run = RunState::running;
  std::uint64_t paused_under = 0;  // The number of the self-fencing pause, or 0.
  bool overlay = false;        // The host has a local disk of the instance, with or without a VM.
  bool new_disk = false;       // It was started on a new disk.
  bool guest_answers = false;  // The guest agent or sshd has responded recently.
  bool disk_unused = false;    // DiskUse::unused, if there is no VM.
  std::string guest_error;     // Why the guest refuses commands; usually empty.
  Incarnation incarnation;     // DiskUse::last, if there is no VM.
  std::string spec_digest;
  // The Configure that was applied in this boot of the guest, or empty.
  std::string network_digest;
  std::string checks_digest;  // The current SetHealthChecks, or empty.
  std::map<RoleName, RoleObserved> roles;
  std::vector<Joined> joined;  // Sorted by `on` and member.
  // The next four come from the VM's metadata. Fencing uses them, not what is declared now. (rule
  // 14)
  std::set<RoleName> role_names;
  OnIsolation on_isolation = OnIsolation::pause;
  Disk disk = Disk::local;
  bool external_disks = false;  // fails_over_with_external_disks()
  Failure start;                // Failures to start the VM on this host.
  Failure configure;            // Failures of the guest's network setup.
  Failure resume;               // Failed resumes, and disk errors that paused the VM again soon.
  int resets = 0;               // VM resets since all roles were last healthy for long enough.
  // Set if the VM is the destination of a live migration and has never run here. If the VM is
  // absent, its remains must be removed and do not count as a disk. (rule 24)
  Arrival arrival = Arrival::no;
  Leave leave;
  ReplicaLink link;
  Failure replication;  // Failed links since the last one that lasted.
  Time since{};         // When `run` or `guest_answers` last changed, on the leader's clock.
  Reachability reachability{};
  Silence silence{};
  Failure hangs{};  // The resets of its hung guest since that last answered for long enough.
  std::string started_with_address{};  // The VM is attached to the network of this address.
  bool forced_off = false;  // The last VM was destroyed, because its guest did not shut down.
  bool disk_unfit = false;  // The last start found the disk damaged or outdated. `start` says how.
};

// An image transfer to the reporting host, which is in progress or has failed.
struct ImageCopy {
  std::string image;
  HostId from;
  std::uint64_t bytes = 0, done = 0;
  bool in_progress = false;
  Failure failure;
  bool operator==(const ImageCopy&) const = default;
};

// A host's part as the cloud gateway. (rule 27)
struct GatewayReport {
  bool open = false;
  // The connected cloud instances, by name. `spec_digest` is the endpoint that the gateway dials.
  std::vector<Observed> guests{};
};

enum class HostState { online, unreachable, lost, stopped };

// Which VMs of a lost host have certainly stopped. (rule 14)
enum class FencingStatus {
  lease_expired,   // VMs with local disks, which the guard has paused.
  disks_released,  // Also VMs with shared disks, which the guard has killed.
  // All VMs, even with `on_isolation: ignore`. A fence program, a new boot ID or `agentctl
  // confirm-lost` has established that.
  proven,
};

// A drained host gets no new VMs, and its VMs are evacuated (evacuation.cpp). `keep_disks`
// evacuates only those that keep their disk.
enum class HostDrain { no, keep_disks, all };

// A host as the election and the catalog see it.
struct HostFacts {
  HostId id;
  std::string name, address;
  HostState state = HostState::unreachable;
  // The instances that had a VM or disk on the host when its agent stopped. For a host that was
  // lost in maintenance, those that it had when the maintenance began.
  std::set<InstanceName> instances_at_stop;
  FencingStatus fencing_status = FencingStatus::lease_expired;  // Only for a lost host.
  // When the status becomes `disks_released` by timeout; 0 means never.
  Time disks_released_at{};
  // When an unreachable host must be fenced, because its guard was down at its last heartbeat and
  // it cannot become lost by timeout. It is 0 for other hosts. (rules 13, 14)
  Time fencing_due{};
  // An administrator confirmed the loss, so mass-failure protection allows the failover.
  bool confirmed_lost = false;
  // The loss was confirmed during a mass failure. It counts until no other host is away.
  bool in_mass_failure = false;
  bool returning = false;  // It responds, but its fencing record is not deleted yet.
  bool added = false;      // It has not been seen since it became a member, so it has no VMs.
  bool unjoined = false;   // Not seen since the cluster's recovery. It stays unreachable.
  // Its agent stopped while it had no VM and no command, so `instances_at_stop` are only disks. The
  // planner gets such a host as lost and fenced, without a confirmation. (rule 28)
  bool vacated = false;
};

// A host together with its last report.
struct HostView : HostFacts {
  // The host has reported to this leader, so it has no VM or disk that is not listed.
  bool inventory_known = false;
  bool hypervisor_answers = true;
  std::string hypervisor_error;  // For messages.
  // Why the host has no working guard, without which it gets no host lease; usually empty.
  std::string guard_error;
  HostCapacity capacity;
  std::map<std::string, std::string> images;  // Name or path -> digest.
  // The sorted absolute paths that the host was asked about. It has those that `images` lists.
  std::vector<std::string> images_asked;
  HostDrain drain = HostDrain::no;
  bool maintenance = false;  // The host is monitored, but gets no actions.
  // The contents of the images in the image directory, as far as the host has read them. An entry
  // that `images` lacks is a file that no VM can use, and has only a `problem`.
  std::map<std::string, ImageContent> contents;
  std::vector<ImageCopy> copies;      // By image.
  std::vector<std::string> networks;  // CIDRs such as "10.77.0.0/16". Empty allows any address.
  // Whether the host supports live migration, and optionally why it does not.
  bool migrates = false;
  std::string migration_problem;
  // For the external disks and the requirements (instance.hpp) that the leader has asked about.
  StorageIdentities storage;
  std::vector<RetainedDisk> retained;  // Its retention area.
  // Whether the host supports replicated disks, and optionally why it does not.
  bool replicates = false;
  std::string replication_problem;
  std::vector<Replica> replicas;  // By instance and generation.
  PoolContents pool{};
  GatewayReport gateway{};
  // As reported, except that a silent gateway is a fault if it answers another host.
  std::vector<NetworkState> network_states{};
  std::vector<OriginalVm> originals{};  // Those that the leader has asked about.
  Time maintenance_ended{};             // When it last left maintenance in this term, or 0.
  // Set while the host is about to be powered off, and `drain` is then set too. Its VMs are
  // live-migrated until this time, and shut down afterward. (rule 28)
  std::optional<Time> shutdown_at{};
  // These two are only for a vacated host. Its stateless VMs wait for their disks until the end of
  // the boot grace period. Its replicas are still served if nothing but its agent was stopped.
  Time boot_grace_end{};
  bool serves_replicas = false;
};

// A command that was sent and is not known to have finished. It counts as executed. (rule 17)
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
};

// Made by make_desired.
struct DesiredResource {
  std::shared_ptr<const Resource> resource;
  std::shared_ptr<const Type> type;
  std::vector<Instance> instances;     // The cached result of expand().
  std::vector<DesiredDigests> wanted;  // Parallel to `instances`.
  // The instances that were scaled in or removed from the manifest. Their VMs must be stopped.
  std::map<InstanceName, Instance> surplus;
  std::string hosts_file;              // The guests' /etc/hosts, including surplus instances.
  std::map<RoleKey, Outputs> outputs;  // From the catalog. Scripts get them as inputs.
  // The surplus instances that the warm pools keep booted and paused, the next one first.
  std::vector<InstanceName> warm{};
};

// Set if the cluster was recovered from one host's catalog, which may lack the latest changes.
// (rule 22)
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

// An outage in which the cluster lost quorum, such as a power cut. The missing hosts have not been
// seen since, and may still be booting.
struct FullOutage {
  std::set<HostId> missing;
  std::set<ResourceName> declared;  // The resources that existed at the time of the outage.
  Time until{};                     // The end of the boot grace period, on the leader's clock.
};

// The clouds and their instances. All of it is empty in a cluster without a cloud.
struct CloudState {
  // These four are from the catalog.
  std::map<std::string, Cloud> clouds;  // By name.
  std::optional<CloudIdentity> identity;
  std::map<InstanceName, CloudLaunch> launches;      // Including new ones that are being stored.
  std::map<std::string, std::int64_t> seconds_used;  // By cloud, for the former launches.
  // These are known only to this leader.
  std::map<InstanceName, LaunchHistory> history;
  std::map<InstanceName, std::string> launch_errors;  // Why the last call for a launch failed.
  std::map<std::string, std::string> cloud_errors;    // Why the last listing failed, by cloud.
  std::int64_t wall_seconds = 0;                      // Since 1970.
  // derive_cloud_vms() computes the rest.
  HostId gateway;  // Zero if no host is known to be the gateway.
  // One entry for each launch that is wanted or not yet cut off. It is `present` while the gateway
  // reports on it, and otherwise `unknown`. These are not in ClusterState::observed, because they
  // use nothing of a host.
  std::map<InstanceName, Observed> vms;
};

struct ClusterState {
  std::vector<DesiredResource> desired;  // Ordered by name.
  // Declared resources that this version cannot read. Their VMs and disks are left alone.
  std::set<ResourceName> unreadable;
  std::map<CircuitBreakerKey, CircuitBreaker> breakers;
  std::map<InstanceName, DiskRecord> disk_records;  // From the catalog.
  std::map<ActionKey, Failure> action_failures;     // Counted by this leader (backoff.hpp).
  std::optional<Recovered> recovered;               // None if the cluster was never recovered.
  std::vector<Observed> observed;
  std::vector<HostView> hosts;  // Every host of the cluster, by id.
  std::vector<InFlight> in_flight;
  // Recently requested image paths, and until when placement waits for all hosts to report on them.
  // The first host to report would otherwise get more than its share of VMs.
  std::map<std::string, Time> images_awaited;
  // The sources of external disks, and until when placement waits for every host to report on them.
  std::map<std::string, Time> storage_awaited;
  // The hosts that Ceph does not answer while it answers another one, and since when.
  std::map<HostId, Time> cut_from_ceph;
  double mass_failure_share =
      0.5;             // Failover is suspended if a larger share of the hosts is away. (rule 19)
  int starts_max = 0;  // The limit of VMs that start or boot at once; 0 means no limit.
  // The number of host losses that the failover capacity must cover (failover_capacity.hpp). None
  // selects the default for the cluster's size.
  std::optional<int> failover_hosts;
  std::optional<Move> move;
  std::optional<FullOutage> outage;
  bool maintenance = false;  // The whole cluster is in maintenance.
  Time now{};                // The leader's clock.
  int disabled_clause = 0;   // For tests only: the planner breaks this clause of rule 25.
  CloudState cloud{};
  bool shutting_down = false;  // `agentctl cluster shutdown` has stopped the resources.
  // The cluster has no quorum without the hosts that are shutting down, so nothing moves or starts.
  bool losing_quorum = false;
};

// Says why a host with a `drain` gets no VMs, as a phrase that follows its name.
[[nodiscard]] inline std::string describe_drain(const HostView& host) {
  return host.shutdown_at ? "is shutting down" : "is drained";
}

// Says why a lost host runs no VMs, as a word that follows "is".
[[nodiscard]] inline std::string describe_loss(const HostView& host) {
  return host.vacated ? "stopped" : "lost";
}

}  // namespace cierzo
