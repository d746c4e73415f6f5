// What a host reports of one instance: its VM, its disk and its guest. Pure.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "resources/autoscale/metric_values.hpp"
#include "resources/common/ids.hpp"
#include "resources/model/guest_boot.hpp"
#include "resources/model/instance.hpp"
#include "resources/model/network/network.hpp"
#include "resources/model/release.hpp"
#include "resources/model/silence.hpp"

namespace cierzo {

// Unknown is not absent: nothing is started or destroyed because a VM is unknown.
// (rule 18: unknown is not down)
enum class Presence { absent, present, unknown };
enum class RunState { running, paused, stopping, shut_off, crashed };
// `flapping` means that the health check alternates, so that single results are ignored.
enum class Health { unknown, passing, failing, flapping };

// How far a running guest is known to have come in this boot. Its host derives that from the guest
// agent or sshd and from the checks that it sends (monitor/health/guest_monitor.hpp).
enum class Readiness {
  booting,       // Nothing has shown yet that it has booted. Perhaps nothing ever does.
  unresponsive,  // The guest's guest agent or sshd has answered, and no longer does.
  // The guest runs no commands, but it has a guest agent that answers, or has passed a check from
  // the host.
  up,
  ready,  // The guest runs commands.
};

// The state of a live migration's destination VM (rule 24: migration switchover). `coming`: it is
// incomplete, and stays so if the VM is gone. `whole`: it is complete and paused, and has never run
// here.
enum class Arrival { no, coming, whole };

// The consecutive failures of one operation on a host.
struct Failure {
  int count = 0;
  Time last{};  // Hosts send an age, which the leader converts to its own clock.
  std::string error;
  bool timed_out = false;  // The last attempt did not end in time. It is set only for starts.
  bool locked = false;     // The last start found an external disk locked. `count` is then 1.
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
  // The role's health check says nothing about the guest now, as without a route. `error` says why.
  bool unchecked = false;
  // A fault that the passing health check has named, because no restart would repair it.
  std::string problem{};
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

// An outgoing live migration, as its source host reports it. (rule 24: migration switchover)
struct OutgoingMigration {
  // `in_progress`: the VM still runs here. `left`: the VM has certainly arrived complete, and at
  // most its old disk remains here.
  enum class State { none, in_progress, left };
  State state = State::none;
  HostId to;         // The destination of the last attempt.
  Incarnation copy;  // The VM that has left.
  std::uint64_t bytes = 0, done = 0;
  Failure failure;            // Failed attempts since the VM was started here.
  std::uint64_t replica = 0;  // MigrateVm::replica of the last attempt.
  bool operator==(const OutgoingMigration&) const = default;
};

// Identifies the last VM that used a disk, which shows the newer of two disks. It is stored beside
// the disk before that VM can write.
struct DiskUse {
  Incarnation last;     // Zero if it is unknown or the disk is unused.
  bool unused = false;  // No VM has run on the disk.
  std::string storage_class{};
  int moved_percent = 0;       // The progress of a MoveDisk.
  bool is_unreadable = false;  // The owner file cannot be read, so the disk may be the newest.
  bool operator==(const DiskUse&) const = default;
};

// One host's report on one instance. Several hosts can report the same instance, such as a returned
// host with an old VM.
struct Observed {
  InstanceName name;
  HostId host;            // Zero for an entry of CloudState::vms.
  ResourceName resource;  // From the VM's metadata, so it may be undeclared, or empty.
  // Whether the VM exists, regardless of its disk. If it is `unknown`, the other members are the
  // last known state and prove nothing.
  Presence presence = Presence::unknown;
  RunState run = RunState::running;  // The run state has no meaning unless the VM is present.
  std::uint64_t paused_under = 0;    // The number of the self-fencing pause, or 0.
  bool has_local_disk = false;       // The host has a disk of the instance, with or without a VM.
  bool new_disk = false;             // The VM was started on a new disk.
  Readiness readiness = Readiness::booting;
  bool disk_unused = false;  // DiskUse::unused, if there is no VM.
  std::string guest_error;   // Why the guest refuses commands; usually empty.
  // Orders the VMs of an instance: the VM with the higher incarnation was started or resumed later.
  // The value is DiskUse::last if there is no VM.
  Incarnation incarnation;
  VmSpec spec;  // The spec of the VM; unknown if there is no VM.
  // The Configure that was applied in this boot of the guest, or empty.
  std::string network_digest;
  std::string checks_digest;  // The current SetHealthChecks, or empty.
  std::map<RoleName, RoleObserved> roles;
  std::vector<Joined> joined;  // Sorted by `on` and member.
  // The next four come from the VM's metadata. Fencing uses them, not what is declared now.
  // (rule 14: lost and stopped hosts)
  std::set<RoleName> role_names;
  OnIsolation on_isolation = OnIsolation::pause;
  Disk disk = Disk::local;
  bool external_disks = false;  // fails_over_with_external_disks()
  Failure start;                // Failures to start the VM on this host.
  Failure configure;            // Failures of the guest's network setup.
  Failure resume;               // Failed resumes, and disk errors that paused the VM again soon.
  int resets = 0;               // VM resets since all roles were last healthy for long enough.
  // Set if the VM is the destination of a live migration and has never run here. If the VM is
  // absent, its remains must be removed and do not count as a disk. (rule 24: migration switchover)
  Arrival arrival = Arrival::no;
  OutgoingMigration outgoing_migration;
  PrimaryState primary;
  Failure replication;  // Failed links since the last one that lasted.
  Time since{};  // When `run` changed or the guest began or ceased to answer; leader's clock.
  Reachability reachability{};
  Silence silence{};
  // A backup or a snapshot has frozen its guest, which has neither thawed nor rebooted since.
  bool left_frozen = false;
  Failure hangs{};  // The resets of its hung guest since that last answered for long enough.
  std::string started_with_address{};  // The VM is on the network of this static address.
  bool forced_off = false;  // The last VM was destroyed, because its guest did not shut down.
  bool disk_unfit = false;  // The last start found the disk damaged or outdated. `start` says how.
  // The VM's interfaces for which the host knows a lease, a problem or addresses from the guest.
  std::vector<ObservedInterface> interfaces{};
  std::string last_reset{};  // VmMetadata::last_reset
  // Read from the guard for each report. (rule 35: release from self-fencing)
  Guarding guarding = Guarding::none;
  bool crashed = false;          // The last VM has ended, although no command was to end it.
  std::string watchdog_reset{};  // The ID of a reset by the VM's watchdog in the last minutes.
  // `storage_class` and `moved_percent` are as in DiskUse, if `has_local_disk`.
  std::string storage_class{};
  int moved_percent = 0;
  bool awaits_space = false;  // The VM is paused, and must stay so until its host has disk space.
  // The guest is `booting`, and was started less than `busy_boot_time` ago.
  bool just_started = false;
  // The VM's hypervisor process does not respond, and waits neither for a disk nor for a snapshot.
  bool process_hangs = false;
  bool disk_closed = false;  // The VM's hypervisor process has said that it has given up a disk.
  // The storage class of its local disk fails the test writes, and a read or write of the VM, or of
  // the last one on that disk, has failed too. The host forgets the latter when its agent restarts.
  bool had_io_error = false;
  bool lacks_hardware = false;  // The guest has not accepted the memory or vCPUs that were added.
  LostFiles lost_files{};
  GuestBoot boot{};
  // The VM's present static IP addresses and its MAC addresses. (rule 40: exclusive addresses)
  std::set<std::string> addresses{};
  bool has_used_disk = false;  // DiskUse::last names this VM, so it was let run on its disk.

  [[nodiscard]] bool takes_commands() const { return readiness == Readiness::ready; }
  [[nodiscard]] bool is_in_rescue() const { return !spec.rescue_cd.empty(); }
  [[nodiscard]] bool is_up() const { return readiness >= Readiness::up; }
};

}  // namespace cierzo
