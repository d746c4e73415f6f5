// Performs one action on this host through the drivers. The term and the host lease are checked
// again before each step that lets a VM's CPUs run (rule 17: command fencing). Main loop only;
// blocking calls go through the executor.
#pragma once
#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "agent/guard/client/guard.hpp"
#include "monitor/health/guest_monitor.hpp"
#include "resources/common/executor.hpp"
#include "resources/guest/channel.hpp"
#include "resources/guest/volumes.hpp"
#include "resources/model/action.hpp"
#include "resources/model/network/network.hpp"
#include "resources/providers/compute.hpp"

namespace cierzo {

class ReplyJudge;
class SnapshotDriver;

struct ActionResult {
  // The term or the host lease ended before the action was complete. Its first steps may have run.
  bool refused = false;
  Outcome outcome;
  bool forced_off = false;  // A guest did not shut down, so its VM was destroyed.
  std::string event{};      // The text that a role's script has printed for the event log.
};

// A handle to a queued or running driver call. The flag is true once the call has begun. The handle
// expires when the executor no longer has the call, which may be long after the call's deadline.
using PendingCall = std::weak_ptr<std::atomic<bool>>;

// The parts of the worker that an action needs.
struct ActionContext {
  Executor* executor = nullptr;
  ComputeDriver* compute = nullptr;
  HostStorage* storage = nullptr;
  SnapshotDriver* snapshots = nullptr;  // Null if the host does not support snapshots.
  GuestChannel* guests = nullptr;
  Guard* guard = nullptr;
  ReplyJudge* judge = nullptr;  // Decides whether to try a reboot before a reset. May be null.
  std::vector<NetworkConfig> networks;
  std::map<std::string, long> bridge_mtus;  // The MTU of each bridge, by name.
  // Returns whether the command's term and host lease are still valid at this instant.
  std::function<bool()> is_command_valid;
  // Returns the monitor of the instance's guest, or null.
  std::function<std::shared_ptr<GuestMonitor>()> guest_monitor;
  // Returns whether, and since when, the instance's guest has shown no sign of life.
  std::function<Silence()> silence;
  // True when the next command for the instance destroys its VM. May be empty.
  std::function<bool()> is_destroyed_next;
  // Called before a VM is destroyed, with true if its guest has failed to shut down. A poll may
  // report the end of the VM before the action ends. May be empty.
  std::function<void(bool)> note_forced_off;
  // True when the VM must not run for lack of disk space. May be empty.
  std::function<bool()> awaits_space;
  // Starts to copy an image from another host.
  std::function<Outcome(const CopyImage&)> copy_image;
  // Starts the preparation scripts in the instance's standby, and does not wait for them.
  std::function<void(const PrepareStandby&)> prepare_standby;
  // Live-migrates the VM, and calls back when the migration has ended.
  std::function<void(const MigrateVm&, std::function<void(Outcome)>)> migrate;
  // Performs a step of replication, and calls back when it has ended.
  std::function<void(const Replicate&, std::function<void(Outcome)>)> replicate;
  // Kills the VM while its disk hangs, and calls back with the outcome. (rule 37: hung disks)
  std::function<void(const FenceVm&, const std::function<void(Outcome)>&)> fence;
  // Opens, changes or closes the cloud gateway, and calls back when that is done.
  std::function<void(const SetGateway&, std::function<void(Outcome)>)> set_gateway;
  // The oldest unfinished call that pauses or resumes the VM's CPUs. All actions of an instance
  // share this handle.
  std::shared_ptr<PendingCall> cpu_call = std::make_shared<PendingCall>();
  GuestDisks disks;  // The disks of the instance's VM on this host.
  // The only address that the VM's packet filter allows; empty for any.
  std::string pinned_address;
  bool in_cloud = false;  // The guest is a cloud instance behind this host's gateway.
};

// Returns a failure such as "exit status 1: ‹port 80 is in use›". The text goes into reports, so it
// is one short line. The full output stays in the guest.
[[nodiscard]] Outcome script_failure_outcome(const GuestProgress& progress, Duration limit);

// Starts the action. `done` is called exactly once with the result, possibly before this function
// returns.
void perform_action(const Action& action, ActionContext context,
                    std::function<void(ActionResult)> done);

}  // namespace cierzo
