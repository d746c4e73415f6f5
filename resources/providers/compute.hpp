// The interface to the hypervisor of one host: it lists, starts and stops VMs. drivers.hpp has the
// rules for threads and errors.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "resources/common/outcome.hpp"
#include "resources/model/action.hpp"
#include "resources/model/host.hpp"
#include "resources/model/vm_metadata.hpp"
#include "resources/storage/driver.hpp"
#include "resources/storage/image_store.hpp"

namespace cierzo {

// The process that runs a VM. A pid can be reused, but the pid and the start time together identify
// one process until the host reboots.
struct HypervisorProcess {
  std::int64_t pid = 0;       // Zero when it has ended, or when VMs have no process.
  std::uint64_t started = 0;  // Ticks since boot, as in /proc/PID/stat.
  // The VM has devices that write to memory by themselves (vfio). (rule 14: lost and stopped hosts)
  bool dma = false;
  bool operator==(const HypervisorProcess&) const = default;
};

// Whether a VM's process can still use its disks.
enum class DiskAccess {
  open,
  suspect,  // ComputeDriver::check_disk_access() has yet to find out.
  closed,   // The process has given up a disk, and only a new one can open it again.
};

// A VM that carries Cierzo's metadata, as a poll found it.
struct PolledVm {
  VmMetadata metadata;
  RunState run = RunState::running;  // The hypervisor's view, which ignores self-fencing.
  std::uint64_t memory_kib = 0;
  int vcpus = 0;
  HypervisorProcess process{};
  Arrival arrival = Arrival::no;  // Set for a migrated VM until renew() is called for it.
  bool disk_fails = false;        // The hypervisor paused it because its disk is full or failing.
  PrimaryState primary{};
  std::vector<BridgePort> ports{};              // The VM's interfaces on Linux bridges.
  std::vector<ObservedInterface> interfaces{};  // Without what the guest claims.
  // How long each of its threads has waited for a CPU. It may be empty while the host has enough.
  std::map<std::string, std::chrono::nanoseconds> cpu_waits{};
  bool process_hangs = false;  // Observed::process_hangs
  DiskAccess disk_access = DiskAccess::open;
  bool had_io_error = false;  // A read or write has failed, and not for lack of space.
  LostFiles lost_files{};
  // Set if the VM is Observed::left_frozen: its GuestActivity::disk_writes when that began.
  std::optional<std::uint64_t> writes_when_left_frozen{};
};

// The state of a host at one moment.
struct HostPoll {
  Outcome outcome;                // After a failure only `disks` can be known.
  bool disks_known = false;       // Disks can be listed without the hypervisor.
  bool disks_unreadable = false;  // The failure is the storage's, not the hypervisor's.
  DiskInventory disks;
  ImageInventory images;
  std::vector<PolledVm> vms;
  // The VMs of `host.standbys`, which `vms` and the used capacity leave out. The driver lists a
  // standby as `booting` if its VM runs, and as `failed` otherwise.
  std::map<InstanceName, VmMetadata> standby_vms;
  // Every VM has a process, even if it was not found. False under libvirt's test driver.
  bool has_processes = true;
  // The instances that Migration::prepare_incoming_migration() prepared for, and whose VM is not
  // here and never ran here. Their disks may be incomplete, so `disks` omits them. remove_disk()
  // deletes them.
  std::vector<InstanceName> unarrived;
  // The driver's part of the host's report. The worker adds the other members, and derives the free
  // capacity from `memory_used_kib` and `cpus_used`.
  HostInventory host;
  // The memory and CPUs that all VMs use, including foreign ones. The total minus this is never
  // more than is really free. They can exceed the totals.
  std::uint64_t memory_used_kib = 0;
  int cpus_used = 0;
  std::set<std::string> bridges_missing;    // Bridges of configured networks that do not exist.
  std::map<std::string, long> bridge_mtus;  // The MTUs of the bridges that exist, in bytes.
  std::vector<std::string> repairs;         // One sentence for each problem that the poll fixed.
  std::optional<SpaceReadings> space{};     // The worker adds them.
};

// What the hypervisor sees of a guest, without the guest's help.
struct GuestActivity {
  std::uint64_t disk_requests = 0;  // A counter of the completed ones.
  // The VM's process is blocked in the host's kernel, or changes its snapshots. The other members
  // are then unknown.
  bool waits_for_storage = false;
  // A guest agent has its channel open. One that is ended closes it, and a hung one does not.
  bool agent_connected = false;
  std::uint64_t bytes_sent = 0;  // A counter for all of its interfaces on bridges.
  // The writes among `disk_requests`; none if the process hangs.
  std::optional<std::uint64_t> disk_writes{};
};

// A hint that the host should be polled again.
struct VmEvent {
  enum class What {
    started,
    stopped,
    // The process of that incarnation has ended. This is a fact and not a hint: the kernel reports
    // it within milliseconds, even while the hypervisor's daemon hangs.
    died,
    paused,
    resumed,
    rebooted,  // The guest has rebooted, or the VM was reset.
    watchdog_reset,
    guest_connected,
    guest_gone,
    lease_changed,
    left_frozen_changed,
    hypervisor_gone,
    hypervisor_back
  };
  What what;
  InstanceName instance;      // Empty for hypervisor_*.
  Incarnation incarnation{};  // Set for `died` only.
};

// Makes the metadata describe the VM after that change.
inline void note_resize(VmMetadata& metadata, const ResizeVm& sizes) {
  if (sizes.memory_kib != 0) metadata.spec.memory_kib = sizes.memory_kib;
  if (sizes.vcpus != 0) metadata.spec.vcpus = sizes.vcpus;
  for (const auto& [volume, bytes] : sizes.disk_sizes) {
    (volume.empty() ? metadata.disk_bytes : metadata.volumes.at(volume).bytes) = bytes;
    metadata.spec.disk_sizes[volume] = bytes;
    if (bytes == 0) metadata.spec.disk_sizes.erase(volume);
  }
  for (const auto& [key, value] : sizes.settings) set_setting(metadata.spec, key, value);
  if (sizes.settings.empty()) ++metadata.resizes;  // The guest needs no setup for the others.
}

class ComputeDriver {
 public:
  ComputeDriver() = default;
  ComputeDriver(const ComputeDriver&) = delete;
  ComputeDriver& operator=(const ComputeDriver&) = delete;
  virtual ~ComputeDriver() = default;

  // Calls may overlap. One that is overtaken while it hangs fails instead of returning old facts.
  [[nodiscard]] virtual HostPoll poll() = 0;
  // Keeps the foreign VMs with these UUIDs from starting, without changing them, and releases those
  // of earlier calls. Returns their states in the same order, without those that it cannot find
  // out. One thread at a time may call it.
  [[nodiscard]] virtual std::vector<OriginalVm> lock_originals_of_imported_vms(
      const std::vector<std::string>& uuids) = 0;

  // Creates a transient VM, paused: its CPUs do not run before run() (rule 17: command fencing).
  // Creates its disk if there is none or `new_disk` is set, and retains a disk that the new one
  // supersedes. Fails with `already_exists` when the name is taken. If StartVm::standby can take
  // over, it becomes that paused VM. Otherwise the instance's standby is removed first.
  [[nodiscard]] virtual Outcome create(const StartVm& start) = 0;
  // Boots a standby. Only the guest channel reaches it; for the other calls, the instance has no
  // VM. Fails with `already_exists` while the instance has a VM or a disk here.
  // (rule 29: standby takeover)
  [[nodiscard]] virtual Outcome start_standby(const StartStandby& start) = 0;
  // Removes the standby with its disk, unless it is a later one. Succeeds when there is none.
  [[nodiscard]] virtual Outcome stop_standby(const InstanceName& name,
                                             const Incarnation& incarnation) = 0;
  // Finds the process of the VM with this incarnation, which the guard must get before the CPUs run
  // (rule 17: command fencing). Fails when there must be a process and it cannot be found.
  [[nodiscard]] virtual Outcome find_process(const InstanceName& name,
                                             const Incarnation& incarnation,
                                             HypervisorProcess& found) = 0;
  // Lets the CPUs run, if the VM still has this incarnation.
  [[nodiscard]] virtual Outcome run(const InstanceName& name, const Incarnation& incarnation) = 0;
  // Pauses the CPUs, if the VM still has this incarnation. Succeeds when they are paused already.
  [[nodiscard]] virtual Outcome suspend(const InstanceName& name,
                                        const Incarnation& incarnation) = 0;
  // Writes the new incarnation of a VM that is about to be resumed. It works while the VM's process
  // is stopped, and succeeds when the VM has that incarnation already.
  // (rule 16: resume and incarnations)
  [[nodiscard]] virtual Outcome renew(const InstanceName& name, const Resume& resume) = 0;
  // Asks the guest to power off, by ACPI and through its guest channel. Does not wait for it.
  [[nodiscard]] virtual Outcome shutdown(const InstanceName& name,
                                         const Incarnation& incarnation) = 0;
  // Ends the VM with this incarnation and waits until it is gone. Succeeds when there is none.
  [[nodiscard]] virtual Outcome destroy(const InstanceName& name,
                                        const Incarnation& incarnation) = 0;
  // Resets the guest. A VM whose process hangs cannot do that, and is destroyed instead.
  [[nodiscard]] virtual Outcome reset(const InstanceName& name, const Incarnation& incarnation) = 0;
  // Presses the power button, so that the guest shuts down and then boots in the same VM. Does not
  // wait for it. A VM whose process hangs is treated as by reset().
  [[nodiscard]] virtual Outcome reboot(const InstanceName& name,
                                       const Incarnation& incarnation) = 0;
  // Stores VmMetadata::booted. It fails rather than wait for a VM that is busy.
  [[nodiscard]] virtual Outcome mark_booted(const InstanceName& name,
                                            const Incarnation& incarnation, bool booted) = 0;
  // Stores VmMetadata::last_reset. Succeeds when the VM is gone.
  [[nodiscard]] virtual Outcome note_reset(const InstanceName& name, const ResetVm& reset) = 0;
  // Grows a running VM, or changes its devices. After a failure, the VM's metadata shows the
  // changes that have been made.
  [[nodiscard]] virtual Outcome resize(const InstanceName& name, const ResizeVm& sizes) = 0;
  // Returns none if the VM is gone or the hypervisor cannot tell now. It may run beside other calls
  // for the instance.
  [[nodiscard]] virtual std::optional<GuestActivity> read_activity(const InstanceName& name) = 0;
  // Asks the VM's process whether its disks are open, unless it is busy. A later poll has the
  // answer. It may run beside other calls.
  virtual void check_disk_access(const InstanceName& name) = 0;
  // Presses the keyboard's wake key, unless the hypervisor is busy. It may run beside other calls.
  virtual void press_wake_key(const InstanceName& name) = 0;

  // Returns the addresses that the guest agent lists, by MAC address, or none if it does not
  // answer. It may run beside other calls for the instance.
  [[nodiscard]] virtual std::optional<ClaimedAddresses> read_guest_addresses(
      const InstanceName& name) = 0;

  // Names the addresses and ports that the packet filter keeps guests from. It does not block, and
  // takes effect with the next poll or start.
  virtual void set_protected_host_addresses(const ProtectedHosts& cluster) = 0;
  // Pins a running VM to the address that its guest is about to get.
  [[nodiscard]] virtual Outcome pin_address(const InstanceName& name,
                                            const Incarnation& incarnation,
                                            const std::string& address) = 0;

  // These functions are StorageDriver::remove(), restore() and move(), but they refuse while a VM
  // of that name exists. Only the compute driver can check that.
  [[nodiscard]] virtual Outcome remove_disk(const InstanceName& name, Disposal disposal,
                                            const RetentionReason& reason) = 0;
  [[nodiscard]] virtual Outcome restore_disk(const InstanceName& name,
                                             const RestoreDisk& restore) = 0;
  [[nodiscard]] virtual Outcome move_disk(const InstanceName& name, const MoveDisk& move) = 0;

  // Answers whether the host meets the requirement. For a file it hangs as long as the storage
  // does.
  [[nodiscard]] virtual RequirementAnswer check_requirement(const Requirement& requirement) = 0;

  // Replaces the one listener, which is called from any thread. When this returns, the previous
  // listener is no longer called. The listener may be empty.
  virtual void listen(std::function<void(VmEvent)> listener) = 0;
};

}  // namespace cierzo
