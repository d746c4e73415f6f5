// Everything that plan() looks at: what should exist, what is known to exist, and where things can
// be.
#pragma once
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "resources/common/ids.hpp"
#include "resources/model/action.hpp"
#include "resources/model/capacity.hpp"
#include "resources/model/instance.hpp"

namespace cierzo {

// Unknown is not absent (rule 18): nothing is started or destroyed because of it.
enum class Presence { absent, present, unknown };
enum class RunState { running, paused, stopping, shut_off, crashed };
// flapping: its check passes and fails in turn; no single result of it is believed.
enum class Health { unknown, passing, failing, flapping };

// A copy that comes from another host while it runs there (rule 24). coming: less than all of it is
// here, and never will be where its domain is gone. whole: it is here, paused, and was never let
// run.
enum class Arrival { no, coming, whole };

// Something that was tried on a host and did not work. Counted by the host since the last success.
struct Failure {
  int count = 0;
  Time last{};  // On the clock of whoever holds the value: hosts send ages, the leader turns them
                // into its time.
  std::string error;
  bool operator==(const Failure&) const = default;
};

// Does the work in a guest end? Since its last `start`, in this boot of the guest.
enum class Draining { no, asked, done };

struct RoleObserved {
  std::string configured_digest;  // Inputs of the last successful `start` in this boot of the
                                  // guest; empty: none.
  Health health = Health::unknown;
  int failures = 0;     // Consecutive failed checks.
  int restarts = 0;     // Runs of `start` because of failing checks since it was last well for a
                        // while (restart_policy.hpp): the ladder's rung.
  Time last_restart{};  // When the last of these ran, on the leader's clock; 0 before the first.
  std::string error;    // Last lines of the check that failed.
  Failure start;        // Of the `start` script.
  Failure stop;         // Of the `stop` script.
  Draining draining = Draining::no;
  Time drain_since{};          // When it was first asked, on the leader's clock.
  Failure drain;               // Of the `drain` script: that the work has not ended yet.
  std::string stopped_digest;  // Not empty: `stop` succeeded since the last `start`.
  Outputs outputs;             // Of the last `start` that worked in this boot.
  // Since when its check has passed every time, on the leader's clock, where `health` is passing.
  Time passing_since{};
  // How busy it is, as its `metrics` has last said in this boot; none: that is not known.
  std::optional<int> load;
};

// Another machine that a role of this guest was told of by `join`, as the guest has it on its disk:
// until it is told by `leave` that it is gone.
struct Joined {
  RoleName on;  // The role of this guest.
  Member member;
  std::string digest;  // Of the inputs of the last join that worked in this boot; empty: of none.
  Failure failure;     // Of join or leave, since one worked.
  bool operator==(const Joined&) const = default;
};

// Of a VM that moves to another host while it runs, as the host says that it leaves. (rule 24)
struct Leave {
  // under_way: it still runs here. left: it arrived whole and is gone here, which is said only
  // where it is sure; what is here of it is at most its disk of that moment.
  enum class State { none, under_way, left };
  State state = State::none;
  HostId to;         // Of the last try.
  Incarnation copy;  // Of what has left.
  std::uint64_t bytes = 0, done = 0;
  Failure failure;  // Of trying it, since it was started here.
  bool operator==(const Leave&) const = default;
};

// Which copy an instance's disk on a host had last: of two disks it tells the newer. It stands
// beside the disk, written before that copy could write to it.
struct DiskUse {
  Incarnation last;     // None: nothing says, or nothing has run on it yet.
  bool unused = false;  // The latter.
  bool operator==(const DiskUse&) const = default;
};

// What one host says about one instance. There can be two of an instance: an old copy on a host
// that came back.
struct Observed {
  InstanceName name;
  HostId host;
  ResourceName resource;
  Presence presence = Presence::unknown;
  RunState run = RunState::running;
  std::uint64_t paused_under = 0;  // The pause in which its host's guard holds it; 0: in none.
  bool overlay = false;            // A disk of it is on that host (also where it is absent).
  bool new_disk = false;           // It was started on a new disk.
  bool guest_answers = false;      // The guest agent, or sshd, answered lately.
  bool disk_unused = false;        // DiskUse::unused, of one without a domain.
  std::string guest_error;         // Why nobody is let in who answers; empty: not for that.
  Incarnation incarnation;         // Without a domain: DiskUse::last.
  std::string spec_digest;
  std::string network_digest;  // Of the Configure that was applied in this boot of the guest;
                               // empty: none.
  std::string checks_digest;   // Of what is attended; empty: nothing.
  std::map<RoleName, RoleObserved> roles;
  std::vector<Joined> joined;                     // By `on` and member.
  std::set<RoleName> role_names;                  // As the domain's metadata has them.
  OnIsolation on_isolation = OnIsolation::pause;  // Likewise: what the host last reported is what
  Disk disk = Disk::local;                        // counts, not what is declared now. (rule 14)
  bool external_disks = false;                    // fails_over_with_external_disks()
  Failure start;                                  // Of starting the domain on that host.
  Failure configure;                              // Of setting its guest's address.
  Failure resume;  // Of letting it go on, since it ran for a while: its disk fails, or it cannot.
  int resets = 0;  // Since every role was last well for a while.
  // Not `no`: it came from elsewhere and was never let run here. Of an absent one: what is left of
  // that has to go, and is no disk. (rule 24)
  Arrival arrival = Arrival::no;
  Leave leave;
  Time since{};  // When `run` or `guest_answers` last changed, on the leader's clock.
};

// An image that is on its way to the host that says so, or has not got there.
struct ImageCopy {
  std::string image;
  HostId from;
  std::uint64_t bytes = 0, done = 0;
  bool under_way = false;
  Failure failure;  // Of copying it, since that worked.
  bool operator==(const ImageCopy&) const = default;
};

enum class HostState { online, unreachable, lost, stopped };

// What a lost host certainly runs no more. (rule 14)
enum class FencingStatus {
  lease_expired,   // VMs on their own disk: its guard has paused them.
  disks_released,  // Also those on shared disks: they are killed by now.
  proven,  // Everything, `on_isolation: ignore` included: a fence program, a new boot id or an
           // administrator's confirm-lost says so.
};

// An administrator wants the host empty: nothing new is placed there, and what can leave is moved
// away (evacuation.cpp). keep_disks: only what loses no disk by it.
enum class HostDrain { no, keep_disks, all };

// A host as the election and the catalog see it.
struct HostFacts {
  HostId id;
  std::string name, address;
  HostState state = HostState::unreachable;
  // Of a held host: what ran on it, or had its disk there, when it was stopped. Of one that was
  // lost in maintenance: when that began.
  std::set<InstanceName> instances_at_stop;
  FencingStatus fencing_status = FencingStatus::lease_expired;  // Where the state is lost.
  // When time alone makes that disks_released; 0: never.
  Time disks_released_at{};
  // Where the state is suspect: its guard did not run when it was heard last, so time never makes
  // it lost. From then on proof is wanted. 0: it is not so. (rules 13, 14)
  Time fencing_due{};
  bool confirmed_lost = false;  // By an administrator, and not heard since: the brake lets it go.
  // It was confirmed while the brake was on: as one of many, it counts until no other is away.
  bool in_mass_failure = false;
  bool returning = false;  // It answers, but the proof of its loss is not yet taken back.
  bool added = false;      // It was never heard since it became a member: nothing can be there.
  bool unjoined = false;   // Not heard since the cluster was recovered: suspect, however long.
};

// A host together with its last report.
struct HostView : HostFacts {
  // It has reported under this leader: what it does not report it does not have.
  bool inventory_known = false;
  bool hypervisor_answers = true;
  std::string hypervisor_error;  // Why it does not, for people.
  // Why no live guard looks after its VMs; empty: one does. Without one it gets no permit.
  std::string guard_error;
  HostCapacity capacity;
  std::map<std::string, std::string> images;  // Name or path -> digest.
  // Absolute paths it was asked about, sorted: of these it has what `images` lists, and no other.
  std::vector<std::string> images_asked;
  HostDrain drain = HostDrain::no;
  bool maintenance = false;  // An administrator works on it: it is watched, and nothing is done.
  // Of those in its images' folder, by name, as far as it has read them.
  std::map<std::string, ImageContent> contents;
  std::vector<ImageCopy> copies;      // By image.
  std::vector<std::string> networks;  // CIDRs, "10.77.0.0/16"; empty: any address will do.
  // VMs can leave it, and come to it, while they run; if not, why, where it says so.
  bool migrates = false;
  std::string migration_problem;
  StorageIdentities storage;           // For the external disks that the leader has asked about.
  std::vector<RetainedDisk> retained;  // Its retention area.
};

// A command that was sent and not yet seen executed: it counts as executed until proven otherwise.
// (rule 17)
struct InFlight {
  Action action;
  Stamp id;
};

// Nothing that was tried for a role of this copy, with these inputs, has made it well: it is left
// alone until an operator resets it, or another copy or other inputs give a reason to try again.
// Kept in the catalog, since hosts forget what they counted when their agents are restarted.
struct CircuitBreaker {
  InstanceName instance;
  RoleName role;
  Incarnation incarnation;
  std::string inputs;  // The digest of the inputs of its `start`.
  std::string reason;  // What failed, how often; for people.
  // An operator wants it tried again: the host is told to forget its failures, then this goes.
  bool reset = false;
  bool operator==(const CircuitBreaker&) const = default;
};
using CircuitBreakerKey = RoleKey;

// What an instance is compared with. Made once, by make_desired (desired.hpp): plans are made far
// more often than resources change.
struct DesiredDigests {
  std::string network_digest;              // Of its Configure.
  std::string checks_digest;               // Of its SetHealthChecks; empty: nothing is attended.
  std::vector<std::string> start_digests;  // Of the inputs of each role, beside Instance::roles.
  // Of what `join` of a role says to another, without the copy: by (its role, the other).
  std::map<std::pair<RoleName, RoleName>, std::string> join_digests;
};

// Made by make_desired.
struct DesiredResource {
  std::shared_ptr<const Resource> resource;
  std::shared_ptr<const Type> type;
  std::vector<Instance> instances;     // expand(*resource, *type), kept.
  std::vector<DesiredDigests> wanted;  // Beside `instances`.
  // Declared, but beyond what its roles are scaled to, or declared before: what runs of these has
  // to go.
  std::map<InstanceName, Instance> surplus;
  std::string hosts_file;              // hosts_file(), of the idle ones too.
  std::map<RoleKey, Outputs> outputs;  // As the catalog has them: what scripts are given.
};

// The cluster was made anew from one host's catalog, which may have missed what was declared last.
// (rule 22)
struct Recovered {
  Term first_term;                 // Whatever is of an older one was made in the former cluster.
  std::set<ResourceName> settled;  // Of these somebody has said since what they are to be.
};

// One VM that is to leave a host which is not drained: the cluster is balanced (rebalance.hpp).
// Only that copy of it: where it has to come back to its host, it stays there.
struct Move {
  InstanceName instance;
  Incarnation copy;
  HostId from, to;
  bool operator==(const Move&) const = default;
};

// The cluster had no majority, as after a power cut of all hosts. These have not been heard since,
// and may still be booting with the disks that they had.
struct FullOutage {
  std::set<HostId> missing;
  std::set<ResourceName> declared;  // Then: of others they have nothing.
  Time until{};                     // On the leader's clock: they are waited for so long.
};

struct ClusterState {
  std::vector<DesiredResource> desired;  // Ordered by name.
  // Declared, but not understood by this version: what of them runs or has a disk stays as it is.
  std::set<ResourceName> unreadable;
  std::map<CircuitBreakerKey, CircuitBreaker> breakers;
  std::map<InstanceName, DiskRecord> disk_records;  // As the catalog has them.
  std::map<ActionKey, Failure> action_failures;     // Counted by this leader (backoff.hpp).
  std::optional<Recovered> recovered;               // None: the cluster never was.
  std::vector<Observed> observed;
  std::vector<HostView> hosts;  // Every host of the cluster, by id.
  std::vector<InFlight> in_flight;
  // Absolute images that hosts were asked about only lately: until then, or until every host that
  // could take it has answered, nothing is placed by such an image. The first to answer would get
  // more than its share.
  std::map<std::string, Time> images_awaited;
  // The sources of external disks, and until when placement waits for every host to report on them.
  std::map<std::string, Time> storage_awaited;
  double mass_failure_share =
      0.5;             // Of the hosts: with more of them away nothing is replaced. (rule 19)
  int starts_max = 0;  // VMs of the cluster that may be starting or booting at once; 0: any.
  // Hosts whose loss the others are to have room for (failover_capacity.hpp); none: as large a
  // cluster wants.
  std::optional<int> failover_hosts;
  std::optional<Move> move;
  std::optional<FullOutage> outage;
  bool maintenance = false;  // Of the whole cluster: as HostView::maintenance of every host.
  Time now{};                // The leader's clock.
};

}  // namespace cierzo
