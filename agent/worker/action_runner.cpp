// Carries out one action of the leader on this host, such as starting a VM or running a script.
// ActionRunner has one begin() for each kind of action. Each step calls a driver on another thread,
// and its callback takes the next step on the main loop, until finish() or refuse() ends the
// action.
#include "agent/worker/action_runner.hpp"

#include <functional>
#include <utility>
#include <variant>

#include "monitor/health/reply_judge.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/script_output.hpp"
#include "resources/common/text.hpp"
#include "resources/guest/scripts.hpp"
#include "resources/providers/snapshots.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr Duration create_deadline = 120s;  // For creating the disk and starting QEMU.
constexpr Duration call_deadline = 20s;     // For any other hypervisor call.
// QEMU clears pinned memory and huge pages before it answers. A start gets a further minute for
// each such amount of memory (64 GiB).
constexpr int kib_cleared_per_minute = 64 << 20;
constexpr Duration destroy_deadline = 60s;
constexpr Duration resize_deadline = 120s;  // Ceph rewrites the object map of each image.
// This limit is short because the instance gets no other command while a snapshot is deleted, and
// its VM may be waiting for one.
constexpr Duration snapshot_deletion_deadline = 60s;
constexpr Duration rollback_deadline = 24h;  // The drivers have lower limits for each disk.
constexpr Duration move_deadline = 15min;    // For a minute of copying, and deleting the old files.
// How often to check whether a guest has shut down. Each check polls the whole host.
constexpr Duration shutdown_poll = 250ms, slow_shutdown_poll = 1s, shutdown_is_slow_after = 10s;
// The power button is pressed repeatedly, because a guest ignores it while it boots.
constexpr Duration power_button_interval = 3s;
constexpr Duration set_clock_timeout = 5s;  // A resumed guest agent needs a moment.
constexpr Duration set_clock_retry = 500ms;
constexpr Duration next_pause_check = 100ms;  // How often finish_at_next_pause() asks the guard.
constexpr Duration blocked_call_check = 2s;   // A driver call that takes this long may be blocked.
constexpr Duration configure_timeout = 30s;
constexpr Duration cloud_init_timeout = 90s;  // The script waits up to a minute for cloud-init.
constexpr Duration volumes_timeout = 60min;   // A new volume gets a copy of the existing data.

using Done = std::function<void(ActionResult)>;
using DriverCall = std::function<Outcome()>;
using OutcomeHandler = std::function<void(Outcome)>;

// Passes the result of a role's script to the guest's monitor, which reports it to the leader.
void record_script_result(GuestMonitor& monitor, const RunScript& run, bool ok) {
  switch (run.kind) {
    case ScriptKind::start:
      monitor.note_role_started(run.role, run.input.digest, ok);
      if (ok && run.text.contains("CIERZO_OUTPUTS")) monitor.refresh_outputs();
      return;
    case ScriptKind::stop:
      if (ok) monitor.note_role_stopped(run.role, run.input.digest);
      return;
    case ScriptKind::drain:
      return monitor.note_role_drained(run.role, ok);
    case ScriptKind::join:
    case ScriptKind::leave:
      return monitor.note_member_script_result(run, ok);
  }
}

// One running action. Its pending callbacks keep it alive.
class ActionRunner : public std::enable_shared_from_this<ActionRunner> {
 public:
  ActionRunner(Action action, ActionContext context, Done done)
      : action_(std::move(action)), context_(std::move(context)), done_(std::move(done)) {}

  void start() {
    if (!context_.is_command_valid()) return refuse();
    std::visit([this](const auto& work) { begin(work); }, action_.work);
  }

 private:
  void finish(Outcome outcome) {
    is_finished_ = true;
    const bool forced_off = forced_off_ && outcome.ok();
    done_({.outcome = std::move(outcome), .forced_off = forced_off, .event = event_});
  }

  // Returns a callback that ends the action with the outcome of its last step.
  OutcomeHandler finisher() { return std::bind_front(&ActionRunner::finish, shared_from_this()); }

  // Returns a callback that takes the next step after a success, and otherwise ends the action. It
  // keeps this object alive for `next`.
  OutcomeHandler after_success(std::function<void()> next) {
    return [self = shared_from_this(), next = std::move(next)](Outcome outcome) {
      outcome.ok() ? next() : self->finish(std::move(outcome));
    };
  }

  // Returns a call of the compute driver for the action's instance.
  template <class Method, class... Arguments>
  DriverCall bind_compute_call(Method method, const Arguments&... arguments) const {
    return std::bind_front(method, context_.compute, action_.instance, arguments...);
  }

  // Ends the action as refused, because its command is no longer valid.
  void refuse() {
    done_({.refused = true,
           .outcome = {FailureKind::other, "the host lease ended before the action could begin"}});
  }

  // Returns the strand for a driver call. Calls on one strand run in order. Most calls use the
  // instance's main strand, which has no prefix. A prefix selects a separate strand, so that the
  // call neither waits for the main strand nor blocks it.
  [[nodiscard]] Strand strand(Pool pool, const std::string& prefix = {}) const {
    return action_strand(pool, prefix + action_.instance.value, action_.resource);
  }

  // Runs `function` on another thread, and passes its outcome to `then`. A call that exceeds
  // `deadline` is a failure with an unknown outcome. `what` names the call in that error.
  PendingCall call_driver(const Strand& where, const std::string& what, Duration deadline,
                          DriverCall function, OutcomeHandler then) {
    const auto has_begun = std::make_shared<std::atomic<bool>>(false);
    offload_call(
        *context_.executor, where, deadline, what + " timed out, and its outcome is unknown",
        [has_begun, function = std::move(function)] {
          *has_begun = true;
          return function();
        },
        std::move(then));
    return has_begun;
  }

  // Like call_driver(), for a call that waits for QEMU. If the guard pauses the VM meanwhile, the
  // VM is destroyed to unblock the call, so the action must not need to preserve the VM's memory.
  void call_qemu(Pool pool, const std::string& what, Duration deadline,
                 const Incarnation& incarnation, DriverCall function, OutcomeHandler then) {
    unblock_if_paused(incarnation, call_driver(strand(pool), what, deadline, std::move(function),
                                               std::move(then)));
  }
  void unblock_if_paused(const Incarnation& incarnation, const PendingCall& pending);
  void kill_vm(const Incarnation& incarnation, OutcomeHandler then);
  // Like call_driver(), for a call that pauses or resumes the VM's CPUs. The VM must survive, so a
  // blocked call is only recorded, for resume_strand().
  void call_pause_or_resume(const std::string& what, DriverCall function, OutcomeHandler then) {
    const PendingCall made =
        call_driver(strand(Pool::cpus), what, call_deadline, std::move(function), std::move(then));
    if (context_.cpu_call->expired()) *context_.cpu_call = made;
  }
  [[nodiscard]] Strand resume_strand() const;

  // Calls a method of the snapshot driver, and ends the action with its outcome. Such calls can
  // take minutes, so they use their own thread pool and leave the threads for hypervisor calls
  // free.
  template <class Method, class Work>
  void change_snapshots(Duration deadline, Method method, const Work& work) {
    if (context_.snapshots == nullptr)
      return finish({FailureKind::other, "this host does not support snapshots"});
    offload_call(*context_.executor, strand(Pool::snapshot, "snapshot "), deadline,
                 "it timed out, and its outcome is unknown",
                 std::bind_front(method, context_.snapshots, action_.instance, work), finisher());
  }

  void begin(const StartVm& start);
  void begin(const StopVm& stop);
  void begin(const RemoveDisk& remove) { remove_disk(remove); }
  void begin(const RestoreDisk& restore);
  void begin(const MoveDisk& move) {
    call_driver(strand(Pool::snapshot), "moving the disk", move_deadline,
                bind_compute_call(&ComputeDriver::move_disk, move), finisher());
  }
  void begin(const DeleteSnapshot& deletion) {
    change_snapshots(snapshot_deletion_deadline, &SnapshotDriver::remove, deletion);
  }
  void begin(const RollBackDisk& rollback) {
    change_snapshots(rollback_deadline, &SnapshotDriver::roll_back, rollback);
  }
  void begin(const ResetVm& reset);
  void begin(const ResizeVm& sizes) {
    call_qemu(Pool::vm, "resizing the VM", resize_deadline, sizes.incarnation,
              bind_compute_call(&ComputeDriver::resize, sizes), finisher());
  }
  void begin(const PauseVm& pause);
  void begin(const Resume& resume);
  void begin(Configure configure);
  void begin(const RunScript& run);
  void begin(const SetHealthChecks& checks);
  // There is nothing to do here: the worker clears its failure counters when this action ends.
  void begin(const ForgetFailures&) { finish({}); }
  void begin(const CopyImage& copy) { finish(context_.copy_image(copy)); }
  void begin(const MigrateVm& migrate) { context_.migrate(migrate, finisher()); }
  // There is nothing to do here: the migration saw this command in the instance's queue and
  // canceled itself. It has ended by the time that this command begins.
  void begin(const CancelMigration&) { finish({}); }
  // A standby is not registered with the guard until it takes over, because it can do no harm
  // before that. (rule 29: standby takeover)
  void begin(const StartStandby& start) {
    call_driver(strand(Pool::start), "starting the standby", create_deadline,
                std::bind_front(&ComputeDriver::start_standby, context_.compute, start),
                finisher());
  }
  void begin(const PrepareStandby& prepare) {
    context_.prepare_standby(prepare);
    finish({});
  }
  void begin(const StopStandby& stop) {
    call_driver(strand(Pool::kill), "removing the standby", destroy_deadline,
                bind_compute_call(&ComputeDriver::stop_standby, stop.incarnation), finisher());
  }
  // The guard is called on the main loop, so that the change cannot take effect after the action
  // was reported as finished.
  void begin(const SetGuarding& set) {
    context_.guard->set_released(action_.instance, set.released);
    finish({});
  }
  void begin(const Replicate& step) { context_.replicate(step, finisher()); }
  void begin(const FenceVm& fence) { context_.fence(fence, finisher()); }
  void begin(const SetGateway& settings) { context_.set_gateway(settings, finisher()); }

  void register_with_guard(const StartVm& start);
  void destroy_new_vm(const StartVm& start, std::function<void()> then);
  void start_cpus(const StartVm& start);
  void resume_vm(const Resume& resume);
  void set_clock(Time give_up);
  void finish_at_next_pause();
  void request_reboot(const ResetVm& reset);
  void press_power_button(const StopVm& stop, Time deadline);
  void await_power_off(const StopVm& stop, Time deadline, Time press_again);
  [[nodiscard]] bool guest_hangs(const StopVm& stop) const;
  void destroy(const StopVm& stop);
  void remove_disk(const RemoveDisk& remove);
  void configure_failed(const Configure& configure, const GuestProgress& progress, Duration limit);
  void script_ended(const RunScript& run, const GuestProgress& progress);

  Action action_;
  ActionContext context_;
  Done done_;
  bool forced_off_ = false;  // The guest was asked to shut down, and has not done so.
  std::string event_;        // See ActionResult.
  bool is_finished_ = false;
};

// Watches a pending call, and destroys the VM if the guard pauses it before the call returns.
// libvirt waits without a limit for a paused process, and every later call for the instance would
// wait behind that call. Only the end of the process unblocks it. (rule 13: self-fencing)
void ActionRunner::unblock_if_paused(const Incarnation& incarnation, const PendingCall& pending) {
  context_.executor->after(blocked_call_check, [self = shared_from_this(), incarnation, pending] {
    if (pending.expired()) return;
    const InstanceName& name = self->action_.instance;
    if (self->context_.guard->pause_number(name) == 0)
      return self->unblock_if_paused(incarnation, pending);
    offload<Outcome>(*self->context_.executor, self->strand(Pool::kill, "unblock "),
                     destroy_deadline,
                     self->bind_compute_call(&ComputeDriver::destroy, incarnation),
                     [self, incarnation, pending](const std::optional<Outcome>& /*outcome*/) {
                       self->unblock_if_paused(incarnation, pending);
                     });
  });
}

// Destroys the VM, and passes the outcome to `then`. An earlier call may block the instance's
// strand until the process ends. If the destroy call has not begun after a while, a second one
// therefore kills the process from another strand. `then` still waits for the first, because only
// the first proves that no earlier call can still create the VM.
void ActionRunner::kill_vm(const Incarnation& incarnation, OutcomeHandler then) {
  const PendingCall pending =
      call_driver(strand(Pool::kill), "destroying the VM", destroy_deadline,
                  bind_compute_call(&ComputeDriver::destroy, incarnation), std::move(then));
  const auto is_waiting = [pending] {
    const auto has_begun = pending.lock();
    return has_begun && !*has_begun;
  };
  const auto kill = [compute = context_.compute, name = action_.instance, incarnation, is_waiting] {
    HypervisorProcess process;
    // destroy() is skipped if there is no VM. It would mark the disk as final (seal_disk()),
    // although the earlier call may be changing that disk.
    if (is_waiting() && compute->find_process(name, incarnation, process).ok())
      (void)compute->destroy(name, incarnation);
  };
  context_.executor->after(blocked_call_check, [self = shared_from_this(), is_waiting, kill] {
    if (!is_waiting() || !self->context_.is_command_valid()) return;
    self->context_.executor->offload(self->strand(Pool::kill, "unblock "), call_deadline, kill,
                                     [](CallEnd) {});
  });
}

void ActionRunner::begin(const StartVm& start) {
  const std::chrono::minutes for_memory(start.instance.memory_kib / kib_cleared_per_minute);
  call_qemu(
      Pool::start, "creating the VM", create_deadline + for_memory, start.incarnation,
      [compute = context_.compute, start] { return compute->create(start); },
      after_success([this, start] { register_with_guard(start); }));
}

// Registers the new, still paused VM with the guard before its CPUs run, so that self-fencing
// covers it from its first instruction. (rule 17: command fencing)
void ActionRunner::register_with_guard(const StartVm& start) {
  call_driver(
      strand(Pool::start), "registering the VM with the guard", call_deadline,
      [compute = context_.compute, guard = context_.guard, start] {
        ManagedVm vm{start.instance.name, {}, false, false};
        Outcome outcome = compute->find_process(vm.name, start.incarnation, vm.process);
        if (!outcome.ok() || vm.process.pid == 0) return outcome;
        vm.ignore = start.instance.on_isolation == OnIsolation::ignore;
        vm.shared = storage_traits(start.instance.disk).needs_fencing ||
                    fails_over_with_external_disks(start.instance);
        return guard->manage(vm);
      },
      [self = shared_from_this(), start](Outcome outcome) {
        if (outcome.ok()) return self->start_cpus(start);
        self->destroy_new_vm(start, [self, outcome] { self->finish(outcome); });
      });
}

// Destroys a newly created VM that must not run.
void ActionRunner::destroy_new_vm(const StartVm& start, std::function<void()> then) {
  kill_vm(start.incarnation, [then = std::move(then)](const Outcome&) { then(); });
}

// Starts the VM's CPUs if the command is still valid.
void ActionRunner::start_cpus(const StartVm& start) {
  if (!context_.is_command_valid())
    return destroy_new_vm(start, [self = shared_from_this()] { self->refuse(); });
  call_qemu(Pool::start, "starting the VM's CPUs", call_deadline, start.incarnation,
            bind_compute_call(&ComputeDriver::run, start.incarnation), finisher());
}

void ActionRunner::begin(const StopVm& stop) {
  // A VM that the guard has paused cannot shut down, so it is destroyed. (rule 13: self-fencing)
  const bool is_paused = context_.guard->pause_number(action_.instance) != 0;
  if (stop.grace <= Duration::zero() || is_paused) return destroy(stop);
  forced_off_ = true;  // Until the VM is seen to be off.
  press_power_button(stop, context_.executor->now() + stop.grace);
}

void ActionRunner::press_power_button(const StopVm& stop, Time deadline) {
  const Time press_again = context_.executor->now() + power_button_interval;
  call_qemu(Pool::vm, "shutting down the guest", call_deadline, stop.incarnation,
            bind_compute_call(&ComputeDriver::shutdown, stop.incarnation),
            [self = shared_from_this(), stop, deadline, press_again](const Outcome& outcome) {
              // After any other failure, as during a restart of libvirtd, the request is repeated.
              if (outcome.kind == FailureKind::not_found) {
                self->forced_off_ = false;
                return self->destroy(stop);
              }
              self->await_power_off(stop, deadline, press_again);
            });
}

// Returns whether the guest has shown no sign of life for its hang timeout, so that waiting for its
// shutdown is pointless. A guest that has begun to shut down does not count as hung, and keeps its
// whole grace period.
bool ActionRunner::guest_hangs(const StopVm& stop) const {
  const Silence silence = context_.silence ? context_.silence() : Silence{};
  const auto at = hang_deadline(silence, {.hang = stop.hang_timeout});
  return silence.interrupts_service() && at && *at <= context_.executor->now();
}

// Polls until the guest has powered off, hangs or has used up its grace period, and then destroys
// the VM. Presses the power button again at `press_again`.
void ActionRunner::await_power_off(const StopVm& stop, Time deadline, Time press_again) {
  const bool is_slow = context_.executor->now() >= deadline - stop.grace + shutdown_is_slow_after;
  const Duration delay = is_slow ? slow_shutdown_poll : shutdown_poll;
  context_.executor->after(
      delay, [self = shared_from_this(), stop, deadline, press_again, is_slow] {
        offload<HostPoll>(
            *self->context_.executor, self->strand(Pool::disk), call_deadline,
            [compute = self->context_.compute] { return compute->poll(); },
            [self, stop, deadline, press_again, is_slow](std::optional<HostPoll> poll) {
              // A failed poll does not prove that the VM is gone. (rule 18: unknown is not down)
              bool running = true;
              if (poll && poll->outcome.ok()) {
                running = false;
                for (const PolledVm& vm : poll->vms) {
                  if (vm.metadata.instance != self->action_.instance) continue;
                  running = vm.run != RunState::shut_off && vm.run != RunState::crashed;
                }
              }
              const Time now = self->context_.executor->now();
              const auto& is_destroyed_next = self->context_.is_destroyed_next;
              // A guest whose grace period is cut short has not missed its timeout.
              const bool is_overtaken = is_destroyed_next && is_destroyed_next();
              self->forced_off_ = running && !is_overtaken;
              if (!running || now >= deadline || self->guest_hangs(stop) || is_overtaken)
                return self->destroy(stop);
              // An invalid command gives up early, because the next one may have to resume the VM.
              const bool is_valid = self->context_.is_command_valid();
              if (!is_valid &&
                  (is_slow || self->context_.guard->pause_number(self->action_.instance) != 0))
                return self->refuse();
              if (is_valid && now >= press_again) return self->press_power_button(stop, deadline);
              self->await_power_off(stop, deadline, press_again);
            });
      });
}

// Destroys the VM, and removes its disk if the command says so. This also runs after the guest has
// powered off, because only ComputeDriver::destroy() confirms that the VM is gone.
void ActionRunner::destroy(const StopVm& stop) {
  // During the grace period a new leader may have decided to keep the VM.
  // (rule 17: command fencing)
  if (!context_.is_command_valid()) return refuse();
  if (context_.note_forced_off && stop.grace > Duration::zero())
    context_.note_forced_off(forced_off_);
  kill_vm(stop.incarnation, after_success([this, stop] {
            stop.remove_disk ? remove_disk({stop.disposal}) : finish({});
          }));
}

void ActionRunner::remove_disk(const RemoveDisk& remove) {
  if (!context_.is_command_valid()) return refuse();
  call_driver(
      strand(Pool::disk), "removing the disk", call_deadline,
      [compute = context_.compute, storage = context_.storage, name = action_.instance, remove,
       reason = action_.reason] {
        if (remove.pooled) return storage->remove_ceph_disk(name, remove, {reason});
        return compute->remove_disk(name, remove.disposal, {reason, remove.switched});
      },
      finisher());
}

void ActionRunner::begin(const RestoreDisk& restore) {
  call_driver(strand(Pool::disk), "restoring the disk", call_deadline,
              bind_compute_call(&ComputeDriver::restore_disk, restore), finisher());
}

void ActionRunner::begin(const ResetVm& reset) {
  // The leader decided by a report, which may be older than the guest's recovery.
  if (reset.hung && context_.silence().phase == Silence::Phase::none)
    return finish(Outcome{FailureKind::other, "its guest is no longer silent"});
  if (!reset.hung && reset.request.empty() && context_.judge != nullptr &&
      context_.judge->should_try_reboot_before_reset(action_.instance, context_.executor->now())) {
    return request_reboot(reset);
  }
  call_qemu(Pool::vm, "resetting the VM", call_deadline, reset.incarnation,
            bind_compute_call(&ComputeDriver::reset, reset.incarnation),
            [self = shared_from_this(), reset](Outcome outcome) {
              if (const auto monitor = self->context_.guest_monitor(); monitor && outcome.ok())
                monitor->note_vm_reset();
              // Worker::unblock_reset() may have killed the hung VM, which fulfills a user's reset.
              // If the VM does still exist, the planner orders the reset again.
              if (outcome.kind == FailureKind::not_found && !reset.request.empty())
                return self->finish({});
              if (!outcome.ok() || reset.request.empty()) return self->finish(std::move(outcome));
              self->call_driver(self->strand(Pool::vm), "recording the reset", call_deadline,
                                self->bind_compute_call(&ComputeDriver::note_reset, reset),
                                self->finisher());
            });
}

// Asks the guest to reboot, instead of resetting the VM. The action does not wait for the reboot,
// because a user's reset or stop would have to wait behind it. If the guest ignores the request,
// its health check fails again, and the next ResetVm resets the VM.
void ActionRunner::request_reboot(const ResetVm& reset) {
  call_qemu(Pool::vm, "rebooting the guest", call_deadline, reset.incarnation,
            bind_compute_call(&ComputeDriver::reboot, reset.incarnation), after_success([this] {
              if (const auto monitor = context_.guest_monitor()) {
                context_.judge->note_reboot_request(action_.instance, context_.executor->now());
                monitor->note_reboot_requested();
              }
              finish({});
            }));
}

void ActionRunner::begin(const PauseVm& pause) {
  call_pause_or_resume("pausing the VM",
                       bind_compute_call(&ComputeDriver::suspend, pause.incarnation), finisher());
}

// Returns the strand for the steps of a resume. If the guard has paused the VM during a call of
// call_pause_or_resume(), that call blocks the instance's strand until the VM is resumed, so the
// resume uses another strand. That is safe, because the blocked call changes neither metadata nor
// disks.
Strand ActionRunner::resume_strand() const {
  const bool is_blocked =
      !context_.cpu_call->expired() && context_.guard->pause_number(action_.instance) != 0;
  return strand(Pool::resume, is_blocked ? "unblock " : "");
}

// Writes the new incarnation before the VM runs, so that a running VM never shows the old one, even
// if this agent crashes in between. (rule 16: resume and incarnations)
void ActionRunner::begin(const Resume& resume) {
  call_driver(resume_strand(), "writing the new incarnation", call_deadline,
              bind_compute_call(&ComputeDriver::renew, resume), after_success([this, resume] {
                context_.is_command_valid() ? resume_vm(resume) : refuse();
              }));
}

// Resumes the VM. Only the guard may continue its process, and only from the pause that the command
// names. (rule 13: self-fencing)
void ActionRunner::resume_vm(const Resume& resume) {
  call_driver(
      resume_strand(), "resuming the VM", call_deadline,
      [compute = context_.compute, guard = context_.guard, name = action_.instance, resume] {
        Outcome outcome = guard->resume(name, resume.generation);
        if (outcome.kind == FailureKind::not_found && resume.generation == 0) {
          // The guard does not know the VM. That is correct only for a VM without a process, as
          // under libvirt's test driver. The next poll registers any other VM.
          HypervisorProcess process;
          const bool found = compute->find_process(name, resume.incarnation, process).ok();
          if (found && process.pid == 0) outcome = {};
        }
        return outcome;
      },
      after_success([this, resume] {
        // A VM that is also paused for lack of disk space stays paused.
        if (resume.generation != 0 && context_.awaits_space && context_.awaits_space())
          return finish({});
        call_pause_or_resume("resuming the VM",
                             bind_compute_call(&ComputeDriver::run, resume.incarnation),
                             after_success([this] {
                               set_clock(context_.executor->now() + set_clock_timeout);
                               finish_at_next_pause();
                             }));
      }));
}

// Corrects the guest's clock after a pause, with retries until the time `give_up`. The action
// succeeds even if this fails, since the guest may be booting or have no guest agent.
void ActionRunner::set_clock(Time give_up) {
  if (is_finished_) return;
  call_driver(
      strand(Pool::vm, "clock "), "setting the guest's clock", call_deadline,
      [guests = context_.guests, name = action_.instance] { return guests->set_clock(name); },
      [self = shared_from_this(), give_up](const Outcome& outcome) {
        if (self->is_finished_) return;
        Executor& executor = *self->context_.executor;
        if (outcome.ok() || executor.now() >= give_up) return self->finish({});
        executor.after(set_clock_retry, [self, give_up] { self->set_clock(give_up); });
      });
}

// Ends the resume action as soon as the guard pauses the VM again. A paused guest cannot set its
// clock, and the next resume would have to wait until set_clock() gives up.
void ActionRunner::finish_at_next_pause() {
  if (is_finished_) return;
  if (context_.guard->pause_number(action_.instance) != 0) return finish({});
  context_.executor->after(next_pause_check,
                           [self = shared_from_this()] { self->finish_at_next_pause(); });
}

// Runs the script that sets up the guest's network and disks. If the packet filter allows only
// another address, the filter is changed first.
void ActionRunner::begin(Configure configure) {
  if (const std::string pinned = std::exchange(context_.pinned_address, {});
      !pinned.empty() && pinned != configure.address) {
    call_driver(
        strand(Pool::vm), "changing the packet filter", call_deadline,
        bind_compute_call(&ComputeDriver::pin_address, configure.incarnation, configure.address),
        after_success([this, configure] { begin(configure); }));
    return;
  }
  if (context_.in_cloud) configure.network = NetworkBy::cloud_init;
  const auto monitor = context_.guest_monitor();
  if (!monitor) return finish({FailureKind::not_found, "the VM is not running on this host"});
  if (configure.interfaces.empty())
    configure.interfaces.push_back({{}, Addressing::fixed, {configure.address}, configure.mac});
  for (const Interface& interface : configure.interfaces) {
    for (const std::string& address : interface.addresses) {
      if (configure.network == NetworkBy::agent && !network_of(context_.networks, address))
        return finish({FailureKind::other, describe_missing_network(address)});
    }
  }
  const std::vector<GuestInterface> settings =
      guest_interfaces(configure.interfaces, context_.networks, [this](const std::string& name) {
        return value_or(context_.bridge_mtus, name, default_mtu);
      });
  configure.digest = digest_to_store(configure.digest, context_.disks.hotplug.resizes);
  GuestCommand command;
  command.script = configure_script(configure, settings, context_.disks);
  command.log = "configure";
  command.timeout =
      configure.network == NetworkBy::cloud_init ? cloud_init_timeout : configure_timeout;
  if (context_.disks.grows_root || !context_.disks.volumes.empty())
    command.timeout = volumes_timeout;
  const Duration limit = command.timeout;
  monitor->run(std::move(command), [self = shared_from_this(), monitor, configure,
                                    limit](const GuestProgress& progress) {
    if (!progress.outcome.ok() || progress.exit_code != 0)
      return self->configure_failed(configure, progress, limit);
    if (configure.network == NetworkBy::cloud_init && !monitor->has_network_and_volumes_set_up())
      monitor->await_cloud_init_result();
    monitor->note_guest_configured(digest_after_script(configure.digest, progress.last_lines));
    self->finish({});
  });
}

// Ends the action with the script's failure. If the VM is a standby that is taking over and its
// guest is at fault, the VM is destroyed first, and the leader then boots a new one. No role has
// started in the standby yet. (rule 29.5: fallback to a boot)
void ActionRunner::configure_failed(const Configure& configure, const GuestProgress& progress,
                                    Duration limit) {
  Outcome outcome =
      progress.outcome.ok() ? script_failure_outcome(progress, limit) : progress.outcome;
  const bool is_guest_at_fault =
      outcome.kind != FailureKind::not_found && outcome.kind != FailureKind::frozen;
  const auto monitor = context_.guest_monitor();
  if (!is_guest_at_fault || !monitor || !monitor->is_standby_taking_over() ||
      !context_.is_command_valid())
    return finish(std::move(outcome));
  kill_vm(configure.incarnation, [self = shared_from_this(), outcome](const Outcome& destroyed) {
    const char* result =
        destroyed.ok() ? "the standby could not take over, so the VM is booted: " : "";
    self->finish({outcome.kind, result + outcome.text});
  });
}

void ActionRunner::begin(const RunScript& run) {
  const auto monitor = context_.guest_monitor();
  if (!monitor) return finish({FailureKind::not_found, "the VM is not running on this host"});
  GuestCommand command =
      make_role_command(role_script(run, context_.disks.volumes), run.input,
                        run.role.value + "-" + std::string(to_string(run.kind)), run.timeout);
  monitor->run(std::move(command), [self = shared_from_this(), run](const GuestProgress& progress) {
    self->script_ended(run, progress);
  });
}

void ActionRunner::script_ended(const RunScript& run, const GuestProgress& progress) {
  Outcome outcome = progress.outcome;
  if (outcome.ok() && !progress.finished) {
    outcome = {FailureKind::timeout, "the script did not finish"};
  } else if (outcome.ok() && progress.exit_code != 0) {
    outcome = script_failure_outcome(progress, run.timeout);
  }
  if (const auto monitor = context_.guest_monitor())
    record_script_result(*monitor, run, outcome.ok());
  event_ = read_tagged_line(progress.last_lines, event_tag);
  finish(std::move(outcome));
}

void ActionRunner::begin(const SetHealthChecks& checks) {
  const auto monitor = context_.guest_monitor();
  if (!monitor) return finish({FailureKind::not_found, "the VM is not running on this host"});
  monitor->set_checks(checks);
  finish({});
}

}  // namespace

Outcome script_failure_outcome(const GuestProgress& progress, Duration limit) {
  const std::string printed = quote_output(brief(progress.last_lines));
  const std::string output = printed.empty() ? "no output" : printed;
  if (was_killed(progress)) {
    return {FailureKind::timeout, "killed (time limit " + format_duration(limit) + "): " + output};
  }
  return {FailureKind::other, "exit status " + std::to_string(progress.exit_code) + ": " + output};
}

void perform_action(const Action& action, ActionContext context,
                    std::function<void(ActionResult)> done) {
  std::make_shared<ActionRunner>(action, std::move(context), std::move(done))->start();
}

}  // namespace cierzo
