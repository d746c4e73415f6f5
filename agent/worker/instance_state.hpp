// What a worker knows about one instance on its host: the result of the last poll, the monitors of
// the guest, and the counts of failures. observe() turns this into the instance's entry in the
// report. Times are on this host's clock. Main loop only.
#pragma once
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "monitor/health/boot_watch.hpp"
#include "monitor/health/guest_monitor.hpp"
#include "monitor/health/hang_detector.hpp"
#include "resources/model/action.hpp"
#include "resources/model/cluster_state.hpp"
#include "resources/providers/compute.hpp"

namespace cierzo {

// A VM that ends sooner than this after its start has done no useful work.
inline constexpr Duration early_end = std::chrono::seconds(20);

struct LocalInstance {
  // Notes that the action may end the VM or its links to replicas, so that their end does not count
  // as a failure.
  void note_action_begin(const ActionSpec& work);
  // Undoes note_action_begin() for the links that a failed or refused action has left open.
  void note_action_abandoned(const ActionSpec& work);
  // Updates the failure counters with the outcome of an action.
  void note_outcome(const Action& action, const Outcome& outcome, Time now);
  // Records that the VM has ended. If several VMs in a row end within `early_end` after their
  // start, that counts as a failed start.
  void note_vm_end(Time now);
  // Clears the failures that count against the disk, once that has been replaced or repaired.
  void forget_disk_failures();
  // Updates the restart counters from the guest monitor.
  void note_health();
  // Clears the count of hangs once the guest has answered for long enough.
  void expire_hang_count(Time now);
  // Counts the failures of the VM's links to its replicas, so that new attempts back off.
  void count_link_failures(Time now);

  // Returns the address that the guest should have; empty if it has no DHCP lease that this host
  // knows, or only unmanaged interfaces. There must be a VM.
  [[nodiscard]] std::string current_address() const {
    if (const std::vector<Interface>& declared = vm->metadata.interfaces.all; !declared.empty())
      return choose_address(declared, leases_of(vm->interfaces));
    return address.empty() ? vm->metadata.address : address;
  }

  // True when the VM's writes stall on the host's disk, on a failed replica or on Ceph.
  [[nodiscard]] bool waits_for_storage(PoolAccess pool) const;

  // True when this host has nothing to report about the instance. `migration` is the instance's
  // outgoing live migration, or null.
  [[nodiscard]] bool is_obsolete(const OutgoingMigration* migration, Time now) const;
  // Returns the instance as it is reported, with ages instead of times. `migration` is its outgoing
  // live migration, or null. The caller adds the name, the host and the state of self-fencing.
  [[nodiscard]] Observed observe(const OutgoingMigration* migration, Time now) const;

  std::optional<PolledVm> vm;              // The VM as of the last poll; none if there is no VM.
  RunState run = RunState::running;        // Unlike `vm->run`, it shows a pause by the guard.
  std::optional<Incarnation> last_exited;  // The last VM whose process was seen to end.
  std::optional<DiskUse> local_disk;       // The instance's disk on this host, if it has one.
  bool disk_unfit = false;                 // The last start found the disk damaged or outdated.
  bool had_io_error = false;               // As `vm->had_io_error`, but it outlasts the VM.
  bool disk_failing = false;               // The storage class of its local disk fails writes.
  bool disk_stalled = false;               // The storage of its disks, local or shared, hangs.
  int polls_without_disk = 0;  // Consecutive polls that found the VM, but not its managed disk.
  bool unarrived = false;      // A disk was prepared for an incoming VM that has not arrived.
  // The last VM that ran here on a disk that survives the loss of the host, and the kind of that
  // disk. No host lists such a disk, so the report has no other sign that the VM was here.
  Incarnation last_on_shared_disk;
  Disk shared_disk{};
  std::shared_ptr<GuestMonitor> guest_monitor;  // Null unless the VM is running.
  Incarnation monitored_incarnation;            // The VM that `guest_monitor` belongs to.
  std::string address;       // From the last Configure of this VM, which overrides its metadata.
  ClaimedAddresses claimed;  // The addresses that the guest agent lists. They are only shown.
  HangDetector hang;
  std::optional<BootWatch> boot_watch;  // None until the VM has been seen running.
  GuestBoot boot;                       // The last judgment of `boot_watch`.
  bool forced_off = false;   // The last VM was destroyed, because its guest did not shut down.
  bool crashed = false;      // The last VM has ended, although no command was to end it.
  bool expects_end = false;  // A command may end the VM.
  // The failures of starts, of the guest's setup, of resumes and of links to replicas, and the
  // resets of a hung guest. The planner backs off by these counts.
  Failure start, configure, resume, replication, hangs;
  // The replica links, by generation: those that are attached, and those whose end needs no more
  // counting, because their failure was counted already or a command closes them.
  std::set<std::uint64_t> attached, failed_generations;
  std::optional<Time> links_since;  // When the set of attached links last changed.
  // The last VM that had a disk error or a failed resume counted in `resume`. Further disk errors
  // of that VM are not counted.
  Incarnation last_with_disk_failure;
  // The failures of each role's start, stop and drain scripts.
  std::map<RoleName, Failure> start_scripts, stop_scripts, drain_scripts;
  std::map<std::pair<RoleName, Member>, Failure> member_scripts;  // The join and leave scripts.
  std::map<RoleName, Time> restarted_at;  // When each role was last restarted after a failed check.
  // How often the restart policy has restarted each role. The counts outlast the VM.
  std::map<RoleName, int> restarts;
  int resets = 0;               // How often the restart policy has reset the VM.
  int early_ends = 0;           // Consecutive VMs that ended soon after their start.
  std::optional<Time> started;  // When this agent started the VM; none once its end is expected.
  std::optional<Time> watchdog_reset;  // When the VM's watchdog device last reset it.
  Time since{};                        // When the VM last appeared, ended or changed its run state.
};

}  // namespace cierzo
