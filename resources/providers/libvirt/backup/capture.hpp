// Captures the disks of a VM with a pull backup job of libvirt, and makes sure that the guest is
// thawed and the job ends whatever fails. BackupDriver has the contract.
//
// Three parties can undo a capture. Its own thread does it normally. If the agent dies, a watchdog
// process does it at once. A marker file makes recover() do it, for the cases in which both fail.
// A guest that answers no thaw is handed to FrozenGuests, and recover() keeps trying.
#pragma once
#include <functional>
#include <memory>
#include <mutex>
#include <semaphore>
#include <string>

#include "resources/guest/channel.hpp"
#include "resources/providers/backup.hpp"
#include "resources/providers/libvirt/backup/freezer.hpp"
#include "resources/providers/libvirt/hypervisor.hpp"

namespace cierzo::libvirt {

class Capturer {
 public:
  // All arguments must outlive this object and its captures.
  Capturer(const LibvirtConfig& config, Hypervisor& hypervisor, const StorageDrivers& storage,
           GuestChannel& guests);

  [[nodiscard]] std::unique_ptr<DiskCapture> capture(const Instance& instance, bool running,
                                                     const BackupScripts& scripts,
                                                     const ChangeTracking& tracking,
                                                     const std::string& directory,
                                                     TaskControl& control, const char* what);
  // Calls `work` at the instant at which capture() would begin its job, with the same scripts,
  // freeze and guarantees. It gets the VM, or null if there is none, and that must agree with
  // `running`. Returns false if the guest could not be frozen, or did not stay so.
  [[nodiscard]] bool run_with_guest_frozen(const InstanceName& name, bool running,
                                           const BackupScripts& scripts,
                                           const std::string& directory, TaskControl& control,
                                           const std::function<void(const DomainFound*)>& work);
  void recover();

 private:
  class Capture;
  struct Marker;
  [[nodiscard]] std::string marker_path(const InstanceName& name) const;
  // Does what the marker lists, and removes it. Throws Refused if something is left to do.
  void undo(const InstanceName& name);
  // Returns what remains of `freeze_limit`, and has health checks wait for that long. The time
  // begins when the marker is written, so that it outlasts this process.
  Duration allow_remaining_freeze_time(const InstanceName& name);
  // Repeats a thaw that has failed. Returns true once the guest is thawed or recorded as left
  // frozen, and false if it may only be slow or the failure may be the host's.
  [[nodiscard]] bool thaw_or_record(const DomainFound& domain);
  void thaw_recorded_guest(const InstanceName& name);

  const LibvirtConfig& config_;
  Hypervisor& hypervisor_;
  const StorageDrivers& storage_;
  GuestChannel& guests_;
  const std::string markers_;
  Freezer freezer_{hypervisor_};
  // Each freeze may hold one of libvirtd's 20 workers for minutes, and failovers need them too.
  static constexpr int concurrent_freezes_max = 4;
  std::counting_semaphore<> freeze_slots_{concurrent_freezes_max};
};

// Runs a command to its end. A failed outcome means that the guest did not respond. `watch` is
// called while it waits, and may throw.
[[nodiscard]] GuestProgress run_in_guest(GuestChannel& guests, const InstanceName& name,
                                         const GuestCommand& command,
                                         const std::function<void()>& watch);

}  // namespace cierzo::libvirt
