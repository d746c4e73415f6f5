// A worker's state for one instance, in addition to the hypervisor's. Times are on this host's
// clock. Main loop only.
#pragma once
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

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
  // Counts the end of the VM as a failed start if it ends early repeatedly.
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

  // These two take the instance's live migration from this host, which may be null.

  // True when this host has nothing to report about the instance.
  [[nodiscard]] bool is_obsolete(const Leave* leave, Time now) const;
  // The instance as it is reported, with ages instead of times. The caller adds the name, the host
  // and the state of self-fencing.
  [[nodiscard]] Observed observe(const Leave* leave, Time now) const;

  std::optional<PolledVm> vm;
  RunState run = RunState::running;  // The VM's state, including self-fencing.
  std::optional<Incarnation> died;   // The last VM whose process was seen to end.
  std::optional<DiskUse> overlay;    // None when it has no disk here.
  bool disk_unfit = false;           // Observed::disk_unfit
  bool disk_stalled = false;         // The storage of its disks, local or shared, hangs.
  int diskless = 0;        // Consecutive polls that found the VM running and its managed disk gone.
  bool unarrived = false;  // HostPoll::unarrived
  // The last VM that ran here on a disk that no host lists, and the kind of that disk.
  Incarnation shared;
  Disk shared_disk{};
  std::shared_ptr<GuestMonitor> watch;
  Incarnation watched;
  std::string address;       // From the last Configure of this VM, which overrides its metadata.
  ClaimedAddresses claimed;  // ObservedInterface::claimed
  HangDetector hang;
  bool forced_off = false;   // Observed::forced_off
  bool crashed = false;      // Observed::crashed
  bool expects_end = false;  // A command may end the VM.
  Failure start, configure, resume, replication, hangs;
  // The generations of the links that are attached, and of those whose end is accounted for.
  std::set<std::uint64_t> attached, failed_generations;
  std::optional<Time> links_since;  // PrimaryState::since
  Incarnation stalled;              // The last VM whose disk failure was counted.
  std::map<RoleName, Failure> scripts, stops, drains;
  std::map<std::pair<RoleName, Member>, Failure> member_scripts;  // The join and leave scripts.
  std::map<RoleName, Time> restarted;
  std::map<RoleName, int> restarts;  // Steps of the restart policy. They outlast the VM.
  int resets = 0;
  int early_ends = 0;  // Consecutive VMs that ended soon after their start.
  std::optional<Time> started, watchdog_reset;
  Time since{};
};

}  // namespace cierzo
