// The actions that the leader sends to hosts. The planner creates them, the leader numbers them,
// and a host's worker performs them.
#pragma once
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "resources/common/ids.hpp"
#include "resources/model/cloud/gateway.hpp"
#include "resources/model/image.hpp"
#include "resources/model/instance.hpp"
#include "resources/model/storage/replication.hpp"
#include "resources/model/storage/snapshot.hpp"
#include "resources/model/storage/storage_class.hpp"

namespace cierzo {

// Creates and starts the VM. It reuses the instance's disk on that host unless `new_disk` is set.
struct StartVm {
  static constexpr bool loads_host = true;
  Instance instance;
  Incarnation incarnation;
  bool new_disk = false;
  // The start is a failover or replaces a disk. Only for metrics; it is not sent to the host.
  bool replaces = false;
  bool existing_disk = false;  // The start fails rather than create the instance's first disk here.
  // The start fails if the disk is behind this replica. (rule 25.10: damaged or outdated disks)
  DiskSamples replica{};
  // The UEFI variable changes that earlier VMs have left unsaved on other hosts
  // (HostInventory::unsaved_variables).
  std::vector<std::string> unsaved_variables{};
  // The host's standby that takes over in place of a boot, or zero. If that standby cannot, the
  // host boots the VM as usual. (rule 29: standby takeover)
  Incarnation standby{};
  std::string last_rewind{};  // As in DiskRecord.
};

// Shuts down the VM with this incarnation by ACPI, destroys it after `grace` (0: at once), and
// verifies that it is gone. Stopping an absent VM succeeds.
struct StopVm {
  static constexpr bool loads_host = true;
  Incarnation incarnation;
  Duration grace{};
  bool remove_disk = false;
  Disposal disposal = Disposal::retain;  // Applies with `remove_disk`.
  // GuestTimeouts::hang. A guest that hangs before it has begun to shut down gets no more grace.
  Duration hang_timeout{};
};

// Removes the local disk of an instance that has no VM on that host.
struct RemoveDisk {
  static constexpr bool loads_host = true;
  Disposal disposal = Disposal::retain;
  bool switched = false;  // Becomes RetainedDisk::switched, so no start takes the disk back.
  // The action removes the disk in the Ceph pool instead. No host may have a VM on it.
  bool pooled = false;
  Incarnation incarnation{};  // With `pooled`, a newer VM keeps its disk.
  Incarnation since{};        // With `pooled`: Instance::since.
};

// Makes a retained disk the instance's disk on that host, and retains the one that it replaces.
struct RestoreDisk {
  static constexpr bool loads_host = true;
  std::string id;
  Incarnation incarnation;  // The disk counts as last used by it, which makes it the newest.
  bool into_pool = false;   // The retained disk is local, and is copied into the Ceph pool.
};

// Resets the VM. If the cause is a failing role, a live guest without a guest agent is first asked
// to reboot.
struct ResetVm {
  static constexpr bool loads_host = true;
  Incarnation incarnation;
  bool hung = false;  // The reset counts in Observed::hangs, and not as a step for a failing role.
  // InstanceRequest::id, if a user has asked for it. It then counts as no failure, and the host
  // reports the ID, so that a new leader neither repeats nor skips the reset.
  std::string request{};
};

// Gives a running VM more memory, vCPUs or disk space, or changes its CDs, links or I/O limits. It
// is idempotent. Nothing ever shrinks, and a disk does not grow while a backup reads it or a
// replica is attached to it.
struct ResizeVm {
  static constexpr bool loads_host = true;
  Incarnation incarnation;
  std::uint64_t memory_kib = 0;  // The new size; 0 leaves it as it is.
  int vcpus = 0;                 // The same.
  // The changed entries of VmSpec::disk_sizes. A size of 0 removes that of the root disk.
  std::map<std::string, std::uint64_t> disk_sizes{};
  // The added memory and vCPUs are what the resize takes of the host's capacity.
  std::uint64_t added_memory_kib = 0;
  int added_vcpus = 0;
  std::map<std::string, std::string> settings{};  // As from changed_live_settings().
};

// Resumes a paused VM under a new incarnation. A new host lease resumes nothing.
// (rule 16: resume and incarnations)
struct Resume {
  static constexpr bool loads_host = true;
  Incarnation paused, incarnation;
  // The self-fencing pause to end, as the host reported it; 0 if the guard did not pause the VM.
  // The guard refuses to end a later pause, during which the VM may have been replaced.
  // (rule 13: self-fencing)
  std::uint64_t generation = 0;
  // For a VM that has migrated onto a replica: the generations of all replicas that were in sync
  // when it left its source. Its disk is equal to each of them.
  // (rule 25.13: migration onto a replica)
  std::set<std::uint64_t> replicas{};
  Leases leases{};  // The recorded ones, for the interfaces of which the host knows none.
};

// Pauses the CPUs of a VM of the warm pool. Resume ends the pause.
struct PauseVm {
  static constexpr bool loads_host = true;
  Incarnation incarnation;
};

// Sets the guest's address, host name and /etc/hosts, as far as NetworkBy leaves that to the host.
// Idempotent.
struct Configure {
  static constexpr bool loads_host = false;
  Incarnation incarnation;
  std::string address;  // The host adds prefix, gateway and DNS from the network that holds it.
  std::string mac;      // Identifies the interface that gets the address.
  std::string hostname, hosts_file;
  std::string digest;  // Covers all settings. The guest keeps it until it reboots.
  NetworkBy network = NetworkBy::agent;
  std::vector<Interface> interfaces{};  // Instance::interfaces. They replace `address` and `mac`.
  // The roles that have a `start` script. A former standby holds its services until those scripts
  // have run.
  std::set<RoleName> roles_with_start{};
};

// `drain` asks the guest to finish its work. `join` and `leave` add and remove another instance.
enum class ScriptKind { start, stop, drain, join, leave };
[[nodiscard]] std::string_view to_string(ScriptKind kind);

struct RunScript {
  static constexpr bool loads_host = false;
  Incarnation incarnation;
  RoleName role;
  ScriptKind kind = ScriptKind::start;
  std::string text;  // The script itself, so that hosts need no types.
  ScriptInput input;
  Duration timeout{};
  Member member{};  // The instance that joins or leaves.
  // The script restarts an unhealthy role. This flag is not sent to the host.
  bool repairs = false;
  // Set for a `start` that cannot be expected to reconfigure a running service. When the text of
  // such a `start` changes, the guest first ends the service that the previous text has started.
  bool replaces_service = false;
  std::string stop_text{};  // With `replaces_service`: the role's `stop`, or empty.
};

// A health check or metrics script that the host runs periodically. SetHealthChecks replaces all of
// them for a VM.
struct RoleCheck {
  RoleName role;
  std::string text;
  ScriptInput input;
  Duration every{}, timeout{};
  int failures = 3;
  bool without_start = false;  // The role has no `start`: the guest starts its service itself.
  bool cpu = false;            // Metrics only: also report the guest's CPU time.
  std::optional<HostCheck> from_host{};  // A check from the host takes the place of `text`.
  GuestTimeouts timeouts{};              // Only with `from_host`.
};
struct SetHealthChecks {
  static constexpr bool loads_host = false;
  Incarnation incarnation;
  std::vector<RoleCheck> checks;
  std::string digest;
  std::vector<RoleCheck> metrics{};  // These scripts print the load of a role.
};

// Clears the host's counts of a role's failed starts and restarts, and of the VM's resets unless
// another role was restarted. The restart policy then begins again, without a backoff.
struct ForgetFailures {
  static constexpr bool loads_host = false;
  Incarnation incarnation;
  RoleName role;
};

// Makes the host fetch an image from another host. The action ends when the transfer has begun, and
// the host's reports show the progress.
struct CopyImage {
  static constexpr bool loads_host = false;
  std::string image;
  HostId from;
  std::string from_name;  // For messages.
  ImageContent content;   // The expected content, which the host verifies.
};

// Live-migrates the VM and its local disk to another host, where it stays paused until it is
// resumed. The old disk remains on the source. (rule 24: migration switchover)
struct MigrateVm {
  static constexpr bool loads_host = true;
  Instance instance;  // The settings of the running VM.
  Incarnation incarnation;
  HostId to;
  std::string to_name;  // For messages.
  // The generation of the replica on `to`, on which a VM with a replicated disk arrives. No disk
  // is then copied. (rule 25.13: migration onto a replica)
  std::uint64_t replica = 0;
  // True if the migration is for a drain, a degraded host, a rebalancing or a user's request. It is
  // canceled when that cause ends.
  bool evacuates = false;
  std::set<std::string> snapshots{};  // The IDs of those that a copied disk takes along.
};

// Aborts the MigrateVm that the host has received before it, and ends after that one. It may come
// too late, so only the hosts' reports say where the VM is. (rule 24: migration switchover)
struct CancelMigration {
  static constexpr bool loads_host = false;
  Incarnation incarnation;
};

// Boots a standby on a new root disk, in place of any other that the host has of the instance. It
// fails if the host has a VM of the instance. (rule 29: standby takeover)
struct StartStandby {
  static constexpr bool loads_host = true;
  Instance instance;
  Incarnation incarnation;
};

// A role's `prepare_standby`.
struct StandbyScript {
  RoleName role;
  std::string text;
  ScriptInput input;
  Duration timeout{};
};

// Gives the host the scripts for the standby with this incarnation, in place of any earlier ones.
// It ends at once, so no takeover waits for a script. The host's reports show the progress.
struct PrepareStandby {
  static constexpr bool loads_host = false;
  Incarnation incarnation;
  std::vector<StandbyScript> scripts;
  std::string digest;  // Covers the scripts and their inputs; empty without any.
};

// Destroys the standby with this incarnation and deletes its disk. It succeeds if there is none.
struct StopStandby {
  // The action frees memory for other actions, so it never waits.
  static constexpr bool loads_host = false;
  Incarnation incarnation;
  bool failed = false;  // The leader counts the failure, which delays the next standby there.
};

// Releases the instance's VM from self-fencing, or guards it again. It does nothing without a VM,
// and blocks no other command. (rule 35: release from self-fencing)
struct SetGuarding {
  static constexpr bool loads_host = false;
  bool released = false;
};

// Sends SIGKILL to the instance's VM on a host whose disk hangs, and disconnects its interfaces. It
// waits neither for the process nor for other commands. DiskHealth::fenced shows its effect.
// (rule 37: hung disks)
struct FenceVm {
  static constexpr bool loads_host = true;
  Incarnation incarnation;  // The action fails if the host has another VM of the instance.
};

// Each alternative has the constant `loads_host`, and its texts in action.cpp.
using ActionSpec =
    std::variant<StartVm, StopVm, RemoveDisk, ResetVm, Resume, Configure, RunScript,
                 SetHealthChecks, ForgetFailures, CopyImage, MigrateVm, RestoreDisk, Replicate,
                 PauseVm, SetGateway, DeleteSnapshot, RollBackDisk, ResizeVm, CancelMigration,
                 StartStandby, StopStandby, SetGuarding, FenceVm, MoveDisk, PrepareStandby>;

// True when the hypervisor carries the action out, so that it counts against the limit per host.
// The other actions run in the guest, for as long as a script takes, or complete at once in the
// agent.
[[nodiscard]] bool loads_host(const ActionSpec& work);

// True when the action waits for the guest to shut down.
[[nodiscard]] inline bool is_graceful_stop(const ActionSpec& work) {
  const auto* stop = std::get_if<StopVm>(&work);
  return stop != nullptr && stop->grace > Duration::zero();
}

// True when the action makes a replica the instance's disk.
[[nodiscard]] inline bool is_promotion(const ActionSpec& work) {
  const auto* replicate = std::get_if<Replicate>(&work);
  return replicate != nullptr && replicate->step == Replicate::Step::promote;
}

// True when the action concerns only a standby. It neither blocks nor describes its instance.
[[nodiscard]] inline bool is_for_standby(const ActionSpec& work) {
  return std::holds_alternative<StartStandby>(work) || std::holds_alternative<StopStandby>(work) ||
         std::holds_alternative<PrepareStandby>(work);
}

struct Action {
  InstanceName instance;
  HostId on;
  ActionSpec work;
  std::string reason;  // For example "declared" or "host node1 lost".
  // The instance's resource, if it is known. It is used only to share concurrency limits fairly and
  // to attribute bugs.
  ResourceName resource{};
};

// Identifies the repeats of one action, for its backoff.
struct ActionKey {
  InstanceName instance;
  HostId on;
  std::size_t kind = 0;  // ActionSpec::index()
  std::string detail;    // Which script, image or disk.
  auto operator<=>(const ActionKey&) const = default;
};
[[nodiscard]] ActionKey action_key(const InstanceName& instance, HostId on, const ActionSpec& work);

// "start myweb-server-1 on node2: host node1 lost". `host` is the name of action.on.
[[nodiscard]] std::string to_string(const Action& action, const std::string& host);

// Describes the action while it is in flight: "starting on node1". `host` performs it.
[[nodiscard]] std::string progress_of(const ActionSpec& work, const std::string& host);

// Returns the action's stable name for JSON and metrics: start, stop, start-role, ...
[[nodiscard]] std::string action_name(const ActionSpec& work);

}  // namespace cierzo
