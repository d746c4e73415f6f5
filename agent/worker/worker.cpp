#include "agent/worker/worker.hpp"

#include <algorithm>
#include <bit>
#include <utility>

#include "agent/proto/codec.hpp"
#include "resources/common/lookup.hpp"
#include "resources/model/restart_policy.hpp"
#include "resources/providers/snapshots.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr Duration poll_every = 2s;  // A fallback; VM events trigger a poll at once.
// After this the state of the VMs is unknown. (rule 18: unknown is not down)
constexpr Duration poll_deadline = 5s;
constexpr const char* no_reply = "no reply within 5 s";
constexpr const char* slow_disk_error =
    "the disk does not respond in time; on that host, run: dmesg";
constexpr Duration coalesce = 10ms;                        // The shortest time between two reports.
constexpr std::uint64_t free_memory_step_kib = 64 * 1024;  // Rounding avoids needless reports.
// A report lists all VMs, so a host with many sends fewer.
constexpr Duration coalesce_per_vm = 500us;
constexpr Duration link_poll_every = 20ms;
constexpr Duration blocked_reset_check = 2s, blocked_reset_deadline = 60s;
// How long to report that a VM with a shared disk ran here, which reserves its capacity.
constexpr Duration shared_disk_report_time = 24h;

HostCapacity reported_capacity(const HostPoll& poll) {
  const auto rounded = [](std::uint64_t kib) { return kib - kib % free_memory_step_kib; };
  HostCapacity capacity = poll.host.capacity;
  const std::uint64_t used = std::min(poll.memory_used_kib, capacity.memory_total_kib);
  capacity.memory_free_kib = rounded(capacity.memory_total_kib - used);
  capacity.memory_returning_kib = rounded(capacity.memory_returning_kib);
  capacity.cpus_free = capacity.cpus_total - poll.cpus_used;
  // Guests write all the time, so the exact figure would make every poll a new report.
  for (const auto& [name, usage] : poll.disks.classes) {
    const DiskSpace& space = usage.space;
    const std::uint64_t step =
        std::clamp<std::uint64_t>(std::bit_floor(space.total / 256), 1 << 20, 1 << 30);
    const std::uint64_t unused = space.free + spare_bytes(poll.disks.retained, name);
    const std::uint64_t free = unused - std::min(unused, usage.promised_bytes);
    // The leader would reject the whole report. Half of an advised command is worse than none.
    constexpr std::size_t problem_bytes_max = 255;
    std::string problem = usage.problem;
    if (problem.size() > problem_bytes_max)
      problem.resize(std::min(problem.find(';'), problem_bytes_max));
    capacity.classes.push_back({name, space.total, free - free % step, problem, usage.file_server});
  }
  capacity.disk_total_bytes = capacity.space_of("").total_bytes;
  capacity.disk_free_bytes = capacity.space_of("").free_bytes;
  if (capacity.classes.size() == 1 && !capacity.has_unavailable_class() &&
      capacity.classes.front().file_server.empty())
    capacity.classes.clear();
  return capacity;
}

// True when the success of this action makes the record of an earlier live migration obsolete.
bool supersedes_migration(const Action& action) {
  return std::holds_alternative<StartVm>(action.work) || is_promotion(action.work) ||
         std::holds_alternative<RemoveDisk>(action.work) ||
         std::holds_alternative<RestoreDisk>(action.work);
}

// Registers all VM processes with the guard. Returns false if one is unknown or was rejected, since
// that VM might then run unguarded. (rule 18: unknown is not down)
bool register_with_guard(const HostPoll& poll, Guard& guard) {
  bool all = true;
  for (const PolledVm& vm : poll.vms) {
    if (vm.process.pid == 0) {
      all = all && !poll.has_processes;
      continue;
    }
    const VmMetadata& metadata = vm.metadata;
    const Outcome outcome =
        guard.manage({metadata.instance, vm.process, metadata.on_isolation == OnIsolation::ignore,
                      storage_traits(metadata.disk).needs_fencing || metadata.external_disks});
    all = all && (outcome.ok() || outcome.kind == FailureKind::not_found);
  }
  return all;
}

election::CommandHeader header(const Command& command) {
  return {command.id.term, command.id.sequence, command.boot, command.state_id,
          command.lease_epoch};
}

constexpr const char* failovers_note = "failovers";

}  // namespace

Worker::Worker(const WorkerDependencies& dependencies, WorkerConfig config)
    : deps_(dependencies),
      config_(std::move(config)),
      high_water_(config_.high_water),
      copier_(deps_.executor, deps_.drivers.images, deps_.peers, *this, deps_.log,
              deps_.drivers.transfers),
      migrator_(deps_.executor, deps_.drivers.migration, config_.tunnel, deps_.peers, *this),
      replicator_(deps_.executor, deps_.drivers.replication, *this),
      storage_(deps_.executor, deps_.drivers, config_.self, config_.name, config_.retention, *this,
               deps_.events),
      network_(deps_.executor, deps_.drivers.network, *this),
      claims_(deps_.executor, deps_.drivers.compute, *this,
              std::bind_front(&Worker::find_local, this)),
      activity_(deps_.executor, deps_.drivers.compute),
      checks_(deps_.executor, deps_.drivers, activity_, network_.health(),
              std::bind_front(&Worker::find_check_subject, this)),
      gateway_(deps_.executor, config_.gateway, deps_.guard, *this, checks_.send_callback()),
      hangs_(deps_.executor, activity_, network_.health(), *this,
             std::bind_front(&Worker::find_local, this)),
      standbys_(deps_.executor, deps_.drivers.guests, *this) {
  failovers_ = value_or(deps_.store.loaded().notes, failovers_note);
  // An earlier process's commands count as unfinished until a poll shows their effects.
  for (const Command& command : config_.unfinished) {
    unfinished_.emplace(command.id, as_reported(command.action));
    ended_.push_back({command.id, 0});
  }
}

std::string Worker::arrival_problem(const InstanceName& name) const {
  const auto local = locals_.find(name);
  if (local != locals_.end() && !local->second.queue.empty()) {
    return "another command for the VM is running there";
  }
  return is_stopping_ || !command_context().host_lease_valid ? "the host has no valid lease" : "";
}

void Worker::arrival_expected(const InstanceName& name) {
  locals_[name].last_exited.reset();  // The arriving VM has the incarnation of the last one.
  poll_soon();
}

Worker::~Worker() {
  for (auto& [name, local] : locals_) {
    if (local.guest_monitor) local.guest_monitor->stop();
  }
}

void Worker::start() {
  // Domains are transient, so after a boot there is no VM for the guard to miss.
  // (rule 13: self-fencing)
  if (config_.fresh_boot) deps_.guard.set_complete(deps_.guard.mapping_id());
  for (const Command& command : config_.unfinished) {
    if (std::holds_alternative<MigrateVm>(command.action.work)) {
      migrator_.abandon_outgoing(command.action.instance);
    }
  }
  poll();
}

void Worker::prepare_for_agent_stop() {
  is_stopping_ = true;
  gateway_.close();
}

election::CommandContext Worker::command_context() const {
  election::CommandContext context = deps_.owner.host_lease();
  context.boot = config_.boot;
  context.state_id = config_.state_id;
  context.high_water = high_water_;
  return context;
}

void Worker::handle_command(const Command& command) {
  const auto* migrate = std::get_if<MigrateVm>(&command.action.work);
  if (migrate != nullptr && migrate->to == config_.self && command.action.on != config_.self) {
    if (command.id.term == command_context().leader_term) migrator_.expect_incoming(command);
    return;
  }
  auto verdict = election::check_at_receipt(header(command), command_context(), config_.mutations);
  if (is_stopping_ && verdict == election::CommandVerdict::accepted) {
    verdict = election::CommandVerdict::no_host_lease;
  }
  // A duplicate needs no answer. The first result or the report covers it.
  if (verdict == election::CommandVerdict::repeated) return;
  if (verdict != election::CommandVerdict::accepted) {
    CommandResult refused;
    refused.id = command.id;
    refused.refused = true;
    refused.error = election::to_string(verdict);
    deps_.log.info("refused to " + to_string(command.action, "this host") + ": " + refused.error);
    deps_.peers.send(command.id.term.owner, refused);
    return;
  }
  high_water_ = command.id;
  unfinished_.emplace(command.id, as_reported(command.action));
  locals_[command.action.instance].queue_of(command.action).push_back({command});
  Batch batch;
  batch.received.push_back(command);
  if (std::exchange(failovers_, command.failovers) != command.failovers)
    batch.notes[failovers_note] = failovers_;
  deps_.store.commit(std::move(batch), [this, name = command.action.instance, id = command.id] {
    Local& local = locals_[name];
    for (std::deque<Queued>* queue : {&local.queue, &local.replication_queue}) {
      const auto stored =
          std::ranges::find(*queue, id, [](auto& queued) { return queued.command.id; });
      if (stored == queue->end()) continue;
      stored->durable = true;
      unblock_reset(stored->command);
      return run_next_command(name, *queue);
    }
  });
  // The store may be on the disk that hangs, and a forgotten FenceVm is simply sent again.
  if (std::holds_alternative<FenceVm>(command.action.work)) {
    std::deque<Queued>& fences = locals_[command.action.instance].fence_queue;
    fences.back().durable = true;
    run_next_command(command.action.instance, fences);
  }
  report_soon();
}

LocalInstance* Worker::find_local(const InstanceName& name) { return find_value(locals_, name); }

CheckSender::Subject Worker::find_check_subject(const InstanceName& name) const {
  if (const LocalInstance* in_cloud = gateway_.find(name)) return {in_cloud, {}, true};
  const Local* local = find_value(locals_, name);
  if (local == nullptr) return {};
  const OutgoingMigration* migration = migrator_.find_outgoing(name);
  if (migration != nullptr && migration->state == OutgoingMigration::State::in_progress)
    return {local, "the VM is being migrated"};
  if (!local->queue.empty() && is_graceful_stop(local->queue.front().command.action.work))
    return {local, "the guest is being shut down"};
  if (!local->queue.empty()) {
    const ActionSpec& work = local->queue.front().command.action.work;
    if (std::holds_alternative<DeleteSnapshot>(work) || std::holds_alternative<ResizeVm>(work))
      return {local, "its host is changing the VM or its disks"};
  }
  if (local->waits_for_storage(last_poll_.disks.pool.access))
    return {local, "the VM is waiting for its storage. See: agentctl host list"};
  return {local};
}

// An action of the hypervisor concerns what the cloud instance has left on this host.
LocalInstance* Worker::cloud_guest_of(const Action& action) {
  return loads_host(action.work) ? nullptr : gateway_.find(action.instance);
}

void Worker::run_next_command(const InstanceName& name, std::deque<Queued>& queue) {
  if (queue.empty()) return;
  const auto found = locals_.find(name);
  Queued& next = queue.front();
  if (!next.durable || next.begun) return;
  if (!deps_.owner.choose_link(next.command.action)) {
    return deps_.executor.after(link_poll_every,
                                lifetime_.bind([this, action = next.command.action] {
                                  if (Local* local = find_value(locals_, action.instance))
                                    run_next_command(action.instance, local->queue_of(action));
                                }));
  }
  next.begun = true;
  // The leader has decided by a report, which may be older than a failure of the standby.
  if (auto* start = std::get_if<StartVm>(&next.command.action.work);
      start && !standbys_.is_ready(name))
    start->standby = {};
  const Command command = next.command;
  if (std::holds_alternative<StopVm>(command.action.work) ||
      std::holds_alternative<MigrateVm>(command.action.work)) {
    found->second.started.reset();  // The VM's exit is expected, so it is not counted as a crash.
  }
  LocalInstance* const in_cloud = cloud_guest_of(command.action);
  LocalInstance& subject = in_cloud ? *in_cloud : found->second;
  const auto* run = std::get_if<RunScript>(&command.action.work);
  if (run != nullptr && run->kind == ScriptKind::start && subject.guest_monitor &&
      subject.guest_monitor->is_role_failing(run->role)) {
    subject.restarted_at[run->role] = deps_.executor.now();
  }
  if (is_graceful_stop(command.action.work) && subject.guest_monitor &&
      subject.guest_monitor->answers())
    subject.hang.note_shutdown_request();
  ActionContext action_context;
  action_context.executor = &deps_.executor;
  action_context.compute = &deps_.drivers.compute;
  action_context.storage = &deps_.drivers.storage;
  action_context.snapshots = deps_.drivers.snapshots;
  action_context.guests = &deps_.drivers.guests;
  action_context.guard = &deps_.guard;
  action_context.judge = &checks_.judge();
  action_context.networks = config_.networks;
  action_context.bridge_mtus = last_poll_.bridge_mtus;
  action_context.silence = [this, name] {
    const LocalInstance* local = find_local(name);
    return local != nullptr ? local->hang.silence() : Silence{};
  };
  action_context.is_destroyed_next = [this, name] {
    const Local* local = find_value(locals_, name);
    if (local == nullptr || local->queue.size() < 2) return false;
    const ActionSpec& work = local->queue[1].command.action.work;
    return std::holds_alternative<StopVm>(work) && !is_graceful_stop(work);
  };
  action_context.note_forced_off = [this, name](bool is_forced) {
    if (LocalInstance* local = find_local(name)) local->forced_off = is_forced;
  };
  action_context.is_command_valid = [this, command] {
    return election::check_at_begin(header(command), command_context(), config_.mutations) ==
           election::CommandVerdict::accepted;
  };
  action_context.awaits_space = [this, name] { return space_.must_stay_paused(name); };
  action_context.in_cloud = in_cloud != nullptr;
  action_context.guest_monitor = [this, name,
                                  cloud_monitor = in_cloud ? in_cloud->guest_monitor : nullptr] {
    if (cloud_monitor) return cloud_monitor;
    const LocalInstance* local = find_local(name);
    return local != nullptr ? local->guest_monitor : nullptr;
  };
  if (subject.vm) {
    const VmMetadata& metadata = subject.vm->metadata;
    action_context.disks = guest_disks_of(metadata);
    if (metadata.port_filter) action_context.pinned_address = metadata.port_filter->address;
  }
  action_context.copy_image = [this](const CopyImage& copy) { return copier_.begin_copy(copy); };
  action_context.prepare_standby = std::bind_front(&StandbyMonitor::set_scripts, &standbys_, name);
  action_context.migrate = [this, name, id = command.id,
                            is_command_valid = action_context.is_command_valid](
                               const MigrateVm& migrate, Migrator::Done done) {
    const auto is_canceled = [this, name] {
      return std::ranges::any_of(locals_.at(name).queue, [](const Queued& queued) {
        return std::holds_alternative<CancelMigration>(queued.command.action.work);
      });
    };
    migrator_.begin_outgoing(id, migrate, is_command_valid, is_canceled, std::move(done));
  };
  action_context.replicate =
      std::bind_front(&Replicator::perform, &replicator_, name, command.action.resource);
  action_context.fence = std::bind_front(&Worker::fence_vm, this, name);
  action_context.cpu_call = found->second.cpu_call;
  action_context.set_gateway = [this, is_command_valid = action_context.is_command_valid](
                                   const SetGateway& settings,
                                   const std::function<void(Outcome)>& done) {
    gateway_.apply_settings(
        settings, [this, is_command_valid] { return !is_stopping_ && is_command_valid(); }, done);
  };
  deps_.log.info(to_string(command.action, "this host"));
  if (LocalInstance* local = find_local(name)) local->note_action_begin(command.action.work);
  perform_action(
      command.action, std::move(action_context),
      [this, name, command](const ActionResult& result) { action_ended(name, command, result); });
}

// A user's reset may wait behind a command or a call that only the end of a hung QEMU frees, so it
// is also made out of order. The driver kills only a process that still hangs then.
void Worker::unblock_reset(const Command& command) {
  const auto* reset = std::get_if<ResetVm>(&command.action.work);
  if (reset == nullptr || reset->request.empty()) return;
  const auto check = [this, command, incarnation = reset->incarnation] {
    const InstanceName& name = command.action.instance;
    const LocalInstance* local = find_local(name);
    if (!unfinished_.contains(command.id) || local == nullptr || !local->vm) return;
    const auto verdict =
        election::check_at_begin(header(command), command_context(), config_.mutations);
    if (!local->vm->process_hangs || verdict != election::CommandVerdict::accepted)
      return unblock_reset(command);
    deps_.executor.offload(
        action_strand(Pool::kill, "unblock " + name.value, command.action.resource),
        blocked_reset_deadline,
        [&compute = deps_.drivers.compute, name, incarnation] {
          (void)compute.reset(name, incarnation);
        },
        [](CallEnd) {});
  };
  deps_.executor.after(blocked_reset_check, lifetime_.bind(check));
}

void Worker::action_ended(const InstanceName& name, const Command& command,
                          const ActionResult& result) {
  Local& local = locals_[name];
  if (result.refused || !result.outcome.ok()) local.note_action_abandoned(command.action.work);
  if (!result.refused) {
    LocalInstance* const in_cloud = cloud_guest_of(command.action);
    (in_cloud ? *in_cloud : local)
        .note_outcome(command.action, result.outcome, deps_.executor.now());
    if (result.outcome.ok()) space_.note_success(command.action);
    if (result.outcome.ok() && supersedes_migration(command.action))
      migrator_.forget_outgoing(name);
  }
  if (result.forced_off)
    deps_.events.add("instance", name.value, name.value + ": " + forced_off_text);
  if (!result.event.empty())
    deps_.events.add("instance", name.value, name.value + ": " + result.event);
  CommandResult answer;
  answer.id = command.id;
  answer.refused = result.refused;
  answer.ok = !result.refused && result.outcome.ok();
  answer.error = result.outcome.text;
  if (!answer.ok)
    deps_.log.info("failed to " + to_string(command.action, "this host") + ": " + answer.error);
  const bool fences = std::holds_alternative<FenceVm>(command.action.work);  // Polls may hang.
  if ((loads_host(command.action.work) && !fences) || is_for_standby(command.action.work) ||
      std::holds_alternative<CancelMigration>(command.action.work)) {
    // The command stays unfinished until a poll that begins after now shows its effect. A
    // cancellation would be sent again if it ended before its migration.
    ended_.push_back({command.id, polls_ + 1});
    poll_soon();
  } else {
    end_command(command.id);
  }
  deps_.peers.send(command.id.term.owner, answer);
  std::deque<Queued>& queue = local.queue_of(command.action);
  if (!queue.empty()) queue.pop_front();
  run_next_command(name, queue);
  report_soon();
}

void Worker::end_command(Stamp id) {
  unfinished_.erase(id);
  Batch batch;
  batch.finished.push_back(id);
  deps_.store.commit(std::move(batch), [] {});
}

void Worker::end_commands_shown_by(unsigned poll) {
  const auto is_shown = [poll](const Ended& ended) { return ended.after_poll <= poll; };
  for (const Ended& ended : ended_) {
    if (is_shown(ended)) end_command(ended.id);
  }
  std::erase_if(ended_, is_shown);
}

void Worker::handle_vm_event(const VmEvent& event) {
  if (event.what == VmEvent::What::died) process_died(event.instance, event.incarnation);
  standbys_.handle_vm_event(event);
  LocalInstance* const local = find_local(event.instance);
  if (local != nullptr && event.what == VmEvent::What::watchdog_reset)
    local->watchdog_reset = deps_.executor.now();
  if (local == nullptr || !local->guest_monitor) return poll_soon();
  if (event.what == VmEvent::What::guest_connected || event.what == VmEvent::What::guest_gone)
    local->guest_monitor->note_agent_connection(event.what == VmEvent::What::guest_connected);
  if (event.what == VmEvent::What::rebooted) {
    // A guest that reboots again and again without ever answering is still in one boot.
    if (local->guest_monitor->readiness() >= Readiness::up || local->hang.agent_has_answered() ||
        local->hang.address_has_answered()) {
      local->guest_monitor->note_vm_reset(true);
      local->hang.note_boot(deps_.executor.now());
    }
  }
  poll_soon();
}

// Reports the exit at once. A poll would wait for libvirtd, which is busy with that VM or hangs.
// The next poll does the remaining cleanup.
void Worker::process_died(const InstanceName& name, const Incarnation& incarnation) {
  const auto found = locals_.find(name);
  if (found == locals_.end()) return;
  Local& local = found->second;
  local.last_exited = incarnation;
  if (!local.vm || local.vm->metadata.incarnation != incarnation) return;
  deps_.log.info("the hypervisor process of " + name.value + " has exited");
  // The VM's resources are freed now, so that the next plan can restart it on this host.
  HostPoll& poll = last_poll_;
  poll.memory_used_kib -= std::min(poll.memory_used_kib, local.vm->memory_kib);
  poll.host.capacity.memory_returning_kib += local.vm->memory_kib;
  poll.cpus_used -= std::min(poll.cpus_used, local.vm->vcpus);
  local.note_vm_end(deps_.executor.now());
  local.vm.reset();
  local.since = deps_.executor.now();
  update_monitor(name, local);
  report_soon();
}

// The last poll may be old, but only an unfinished start can have made a VM that runs since.
void Worker::fence_vm(const InstanceName& name, const FenceVm& fence,
                      const std::function<void(Outcome)>& done) {
  const auto starts_it = [&](const auto& entry) {
    return entry.second.instance == name && std::holds_alternative<StartVm>(entry.second.work);
  };
  const std::optional<PolledVm>& vm = locals_[name].vm;
  if (!polled_ || std::ranges::any_of(unfinished_, starts_it) ||
      (vm && vm->metadata.incarnation != fence.incarnation))
    return done({FailureKind::other, "the host may have another VM of the instance"});
  locals_[name].started.reset();  // The VM's end is no crash.
  locals_[name].expects_end = true;
  disk_.fence(name, vm, [this, name, fence, done](const Outcome& outcome) {
    if (outcome.ok()) process_died(name, fence.incarnation);
    done(outcome);
  });
}

bool Worker::cannot_fence_hung_vms() const {
  return !polled_ && !disks_polled_ && disk_.health().hung &&
         disk_.health().working_classes.empty();
}

bool Worker::has_only_hung_vms() const {
  bool has_vms = false;
  for (const auto& [name, local] : locals_) {
    if (!local.vm) continue;
    if (!local.local_disk || !disk_.is_hung(local.local_disk->storage_class)) return false;
    has_vms = true;
  }
  return has_vms;
}

void Worker::poll_soon() {
  poll_wanted_ = true;
  if (!poll_running_) poll();
}

void Worker::poll() {
  // A witness has no VMs, and the probe could wear out its memory card.
  if (!config_.is_witness || !config_.is_witness()) disk_.start();
  poll_wanted_ = false;
  poll_running_ = true;
  const unsigned number = ++polls_;
  // An earlier poll may still wait for a class that has been suspended since.
  // (rule 37.7: suspended storage classes)
  std::string strand = poll_strand;
  for (const std::string& name : disk_.suspended_classes()) strand += " without " + name;
  offload<HostPoll>(
      deps_.executor, {Pool::poll, strand}, poll_deadline,
      [drivers = deps_.drivers, &guard = deps_.guard, originals = originals_asked_] {
        const std::uint64_t mapping_id = guard.mapping_id();
        HostPoll poll = drivers.compute.poll();
        if (poll.outcome.ok() && register_with_guard(poll, guard)) guard.set_complete(mapping_id);
        if (poll.outcome.ok())
          poll.host.originals = drivers.compute.lock_originals_of_imported_vms(originals);
        if (poll.outcome.ok() && drivers.snapshots != nullptr)
          poll.host.snapshot_holders = drivers.snapshots->list(poll);
        if (drivers.space_watch != nullptr) poll.space = drivers.space_watch->measure_space();
        return poll;
      },
      lifetime_.bind([this, number](std::optional<HostPoll> poll) {
        handle_poll_result(std::move(poll), number);
      }));
}

void Worker::handle_poll_result(std::optional<HostPoll> poll, unsigned number) {
  poll_running_ = false;
  copier_.clean_up_stale_transfers();
  // A poll can time out before the disk counts as stalled, and its error outlasts the stall.
  disks_unreadable_ = poll ? poll->disks_unreadable
                           : disk_.has_stalled_since(deps_.executor.now() - disk_probe_interval);
  // A drive that has died may still list its files from the cache.
  disk_.note_unreadable(poll && (poll->disks_unreadable || !poll->disks.unreadable_files.empty()));
  if (poll && poll->outcome.ok()) disk_.note_classes(poll->disks.classes);
  const Outcome timeout{FailureKind::timeout, disks_unreadable_ ? slow_disk_error : no_reply};
  note_poll_outcome(poll ? poll->outcome : timeout, number);
  if (hypervisor_answers_) {
    polled_ = true;
    for (const std::string& text : poll->repairs) deps_.log.warn(text);
    for (const std::string& bridge : poll->bridges_missing) {
      if (last_poll_.bridges_missing.contains(bridge)) continue;
      deps_.log.warn("bridge " + bridge +
                     " does not exist, so no VM on its network can start here. Create it, or "
                     "see: agentctl network list");
    }
    last_poll_ = *poll;
    update_vms_from_poll(*poll);
    standbys_.update(*poll, unfinished_);
    migrator_.close_finished_tunnels(*poll);
    replicator_.track_progress(poll->host.replicas);
    if (poll->images.needs_hashing) copier_.hash_new_images();
    end_commands_shown_by(number);
  } else if (config_.fresh_boot && !polled_ && poll && poll->disks_known) {
    disks_polled_ = true;
    update_vms_from_poll(*poll);  // The poll lists only disks.
    end_commands_shown_by(0);     // The previous boot's commands can have left only disks.
  }
  if (!hypervisor_answers_) disk_.note_failed_poll();
  disk_.suspend_hung_classes(may_suspend_classes());
  if (poll && poll->space) space_.update(*poll->space);
  if (poll && poll->disks_known) storage_.update(space_.inventory_for_eviction(poll->disks));
  report_soon();
  if (poll_wanted_) return this->poll();
  const unsigned turn = ++last_poll_timer_;
  deps_.executor.after(poll_every, lifetime_.bind([this, turn] {
    if (turn == last_poll_timer_ && !poll_running_) this->poll();
  }));
}

// A command is not deprived of its disk before its deadline. The mark of an arriving VM is in its
// class, and without it that VM would look like one that has arrived.
bool Worker::may_suspend_classes() const {
  return std::ranges::none_of(locals_, [this](const auto& entry) {
    const Local& local = entry.second;
    if (local.vm && local.vm->arrival != Arrival::no) return true;
    if (local.vm && local.local_disk && !disk_.is_stalled(local.local_disk->storage_class))
      return false;
    return !local.replication_queue.empty() ||
           (!local.queue.empty() && loads_host(local.queue.front().command.action.work));
  });
}

void Worker::note_poll_outcome(const Outcome& outcome, unsigned poll) {
  hypervisor_answers_ = outcome.ok();
  hypervisor_error_ = outcome.text;
  // The first poll may fail only because the connection is not open yet.
  if (logged_error_ == outcome.text || (poll == 1 && !outcome.ok())) return;
  logged_error_ = outcome.text;
  if (outcome.ok()) return deps_.log.info("the hypervisor is responding");
  if (disk_.health().stalled || outcome.text == slow_disk_error)
    return deps_.log.warn("the disk of the VMs does not respond. Check `dmesg`");
  if (disks_unreadable_) return deps_.log.warn("the storage is unavailable: " + outcome.text);
  deps_.log.warn("the hypervisor is not responding: " + outcome.text +
                 ". The state of this host's VMs is unknown, and no VM starts here. Check "
                 "`systemctl status libvirtd`");
}

void Worker::update_vms_from_poll(const HostPoll& poll) {
  const Time now = deps_.executor.now();
  std::map<InstanceName, const PolledVm*> vms;
  for (const PolledVm& vm : poll.vms) {
    const VmMetadata& metadata = vm.metadata;
    const auto known = locals_.find(metadata.instance);
    // A poll that began before the process exited is outdated.
    if (known != locals_.end() && known->second.last_exited == metadata.incarnation) continue;
    vms[metadata.instance] = &vm;
  }
  const std::set<InstanceName> unarrived(poll.unarrived.begin(), poll.unarrived.end());
  for (const auto& [name, vm] : vms) locals_[name];
  for (const auto& [name, use] : poll.disks.overlays) locals_[name];
  for (const InstanceName& name : unarrived) locals_[name];

  for (auto& [name, local] : locals_) {
    const auto found = vms.find(name);
    const bool here = found != vms.end();
    if (local.vm && !here) local.note_vm_end(deps_.executor.now());
    if (here != local.vm.has_value()) local.since = now;
    // A VM that this agent has started is known to be booting, even before a poll has shown it.
    if (here && !local.vm && !local.started) local.hang = HangDetector(now);
    local.vm = here ? std::optional<PolledVm>(*found->second) : std::nullopt;
    const DiskUse* disk = find_value(poll.disks.overlays, name);
    local.local_disk = disk ? std::optional(*disk) : std::nullopt;
    if (here) {
      const VmMetadata& metadata = found->second->metadata;
      const bool is_shared = storage_traits(metadata.disk).survives_host_loss;
      local.last_on_shared_disk = is_shared ? metadata.incarnation : Incarnation{};
      local.shared_disk = metadata.disk;
      local.had_io_error = found->second->had_io_error;
    } else if (now - local.since > shared_disk_report_time) {
      local.last_on_shared_disk = {};
    }
    local.unarrived = unarrived.contains(name);
    warn_if_disk_deleted(name, local);
    local.count_link_failures(now);
    // Such a process goes on by itself, so nobody must be advised to kill it.
    if (here && (local.disk_stalled || deps_.guard.pause_number(name) != 0))
      local.vm->process_hangs = false;
    if (here && deps_.guard.pause_number(name) == 0) {
      replicator_.track_progress(*local.vm);
      disk_access_.check_if_suspect(*local.vm);
    }
    update_run_state(name, local);
    update_monitor(name, local);
    if (local.guest_monitor) local.guest_monitor->stalls().note_cpu_waits(local.vm->cpu_waits, now);
  }
  std::erase_if(locals_, [&](const auto& entry) {
    const bool idle = entry.second.queue.empty() && entry.second.replication_queue.empty() &&
                      entry.second.fence_queue.empty();
    const bool obsolete =
        idle && entry.second.is_obsolete(migrator_.find_outgoing(entry.first), now);
    if (obsolete) migrator_.forget_outgoing(entry.first);
    return obsolete;
  });
}

// Warns if the disk file of a running VM was deleted; the data lasts only as long as the process.
// It takes two polls, because one may have seen a VM that was being removed.
void Worker::warn_if_disk_deleted(const InstanceName& name, Local& local) {
  const bool has_own = local.vm && !storage_traits(local.vm->metadata.disk).survives_host_loss &&
                       local.vm->arrival == Arrival::no;
  local.polls_without_disk =
      has_own && !local.local_disk && !local.unarrived ? local.polls_without_disk + 1 : 0;
  if (local.polls_without_disk != 2) return;
  deps_.log.warn("the disk of " + name.value +
                 " was deleted while the VM is running. Its data will be lost when the VM stops. "
                 "Save it from inside the guest, for example with: agentctl exec " +
                 name.value + " -- COMMAND");
}

// Updates the run state. libvirt shows a VM that the guard has paused as running.
// (rule 16: resume and incarnations)
void Worker::update_run_state(const InstanceName& name, Local& local) {
  if (!local.vm) return;
  const bool stopped = deps_.guard.pause_number(name) != 0;
  // A paused VM cannot finish its migration, and the pending command would block its resume.
  const OutgoingMigration* migration = stopped ? migrator_.find_outgoing(name) : nullptr;
  if (migration != nullptr && migration->state == OutgoingMigration::State::in_progress)
    migrator_.abandon_outgoing(name);
  if (stopped && local.vm->arrival == Arrival::coming) migrator_.reject_arrival(name);
  const RunState run = stopped ? RunState::paused : local.vm->run;
  const Time now = deps_.executor.now();
  if (local.run == RunState::running && now - local.since > early_end) local.resume = Failure{};
  if (std::exchange(local.run, run) != run) local.since = now;
  // No backoff may be left when there is space again.
  if (local.vm->disk_fails && !stopped && space_.must_stay_paused(name)) local.resume = Failure{};
  // The hypervisor paused the VM after a disk error and will do so again. Counting a failure makes
  // the resumes back off until the VM has run for a while.
  const Incarnation& current = local.vm->metadata.incarnation;
  const PrimaryState& primary = local.vm->primary;
  if ((primary.unknown || !primary.links.empty()) && !primary.own_disk_fails)
    return;  // See count_link_failures().
  if (!local.vm->disk_fails || std::exchange(local.last_with_disk_failure, current) == current)
    return;
  local.resume = {local.resume.count + 1, now,
                  "a disk write failed; check the free space on the host"};
}

void Worker::guard_changed() {
  for (auto& [name, local] : locals_) {
    update_run_state(name, local);
    update_monitor(name, local);
  }
  report_soon();
}

void Worker::update_monitor(const InstanceName& name, Local& local) {
  const bool runs = local.vm && local.run == RunState::running;
  const bool other =
      local.guest_monitor && runs && local.monitored_incarnation != local.vm->metadata.incarnation;
  if (local.guest_monitor && (!runs || other)) {
    local.guest_monitor->stop();
    local.guest_monitor.reset();
  }
  if (!local.vm) local.address.clear();
  if (!runs || local.guest_monitor) return;
  const VmMetadata& metadata = local.vm->metadata;
  local.monitored_incarnation = metadata.incarnation;
  local.guest_monitor = std::make_shared<GuestMonitor>(
      deps_.executor, deps_.drivers.guests, checks_.send_callback(),
      GuestMonitor::Vm{name, metadata.spec.access, metadata.booted, metadata.resource},
      [this] { report_soon(); });
  local.guest_monitor->start();
}

void Worker::report_soon() {
  if (is_report_scheduled_) return;
  is_report_scheduled_ = true;
  // Without a recent report, the change is reported at once.
  const Duration interval = std::max<Duration>(coalesce, coalesce_per_vm * std::ssize(locals_));
  const Duration pause = last_report_at_ + interval - deps_.executor.now();
  deps_.executor.after(std::max(pause, Duration::zero()), lifetime_.bind([this] {
    is_report_scheduled_ = false;
    last_report_at_ = deps_.executor.now();
    std::vector<const LocalInstance*> instances;
    for (auto& [name, local] : locals_) {
      local.disk_stalled = disk_.health().stalled || disk_.is_suspended(local.local_disk) ||
                           (local.vm && storage_.has_stalled_external_disk(local.vm->metadata));
      local.disk_failing = local.local_disk && disk_.is_failing(local.local_disk->storage_class);
      local.note_health();
      local.expire_hang_count(last_report_at_);
      if (local.guest_monitor && (disk_.has_stalled_since(last_report_at_) ||
                                  local.waits_for_storage(last_poll_.disks.pool.access)))
        local.guest_monitor->stalls().note_disk_stall(last_report_at_);
      checks_.update_boot_mark(local);
      hangs_.update(local, migrator_.find_outgoing(name), last_poll_.disks.pool.access);
      if (local.guest_monitor)
        local.guest_monitor->stalls().note_guest_silence(local.hang.silence());
      if (config_.has_guests) boots_.update(local);
      claims_.update(local);
      instances.push_back(&local);
    }
    network_.update(instances);
    gateway_.note_health();
    deps_.owner.report_changed();
  }));
}

void Worker::set_imported_originals(std::vector<std::string> uuids) {
  if (uuids == originals_asked_) return;
  originals_asked_ = std::move(uuids);
  poll_soon();
}

std::shared_ptr<GuestMonitor> Worker::find_guest_monitor(const InstanceName& name,
                                                         std::string& why) const {
  if (const LocalInstance* in_cloud = gateway_.find(name)) return in_cloud->guest_monitor;
  const auto found = locals_.find(name);
  if (found == locals_.end() || !found->second.vm) {
    why = "has no VM on this host";
  } else if (found->second.run == RunState::paused) {
    why = "is paused";
  } else if (!found->second.guest_monitor) {
    why = "is not running";
  } else {
    return found->second.guest_monitor;
  }
  return nullptr;
}

bool Worker::awaits_volumes(const InstanceName& name) const {
  const auto found = locals_.find(name);
  if (found == locals_.end()) return false;
  const Local& local = found->second;
  if (!local.vm || mounted_volumes(local.vm->metadata.volumes).empty() ||
      local.configure.count > 0 || !local.guest_monitor ||
      local.guest_monitor->has_network_and_volumes_set_up()) {
    return false;
  }
  const bool is_mounting = !local.queue.empty() && std::holds_alternative<Configure>(
                                                       local.queue.front().command.action.work);
  return is_mounting ||
         deps_.executor.now() - local.guest_monitor->answers_since() < usual_boot_time;
}

Report Worker::report() const {
  const Time now = deps_.executor.now();
  const election::CommandContext host_lease = deps_.owner.host_lease();
  const HostPoll& poll = last_poll_;
  Report report;
  static_cast<HostInventory&>(report) = poll.host;
  report.host = config_.self;
  report.boot = config_.boot;
  report.state_id = config_.state_id;
  report.process = config_.process;
  report.term = host_lease.leader_term;
  report.lease_epoch = host_lease.lease_epoch;
  report.last_accepted = high_water_;
  for (const auto& [id, action] : unfinished_) report.unfinished.push_back({id, action});
  // After a boot there can be no VMs, so the list of disks is a complete inventory.
  report.polled = polled_ || disks_polled_;
  report.hypervisor_answers = hypervisor_answers_;
  if (!hypervisor_answers_) report.hypervisor_error = hypervisor_error_;
  report.disks_unreadable = disks_unreadable_;
  report.disk_health = disk_.health();
  // Even a poll that succeeds shows only symptoms. (rule 37.1: stalled disks)
  if (report.disk_health.stalled) {
    report.hypervisor_answers = false;
    report.disks_unreadable = true;
    report.hypervisor_error = "the disk hangs and completes no write; on that host, run: dmesg";
  }
  report.guard_error = deps_.guard.error(now);
  report.capacity = reported_capacity(poll);
  report.images = poll.images.digests;
  report.contents = poll.images.contents;
  storage_.add_images(report);
  report.copies = copier_.copies();
  for (const NetworkConfig& network : config_.networks) {
    if (!network.cidr.empty() && !poll.bridges_missing.contains(network.bridge))
      report.networks.push_back(network.cidr);
  }
  if (report.networks.empty() && !config_.networks.empty()) {
    report.networks.emplace_back("none");  // An empty list would accept every address.
  }
  if (!config_.networks.empty()) report.network_states = network_.health().networks(now);
  if (!migrator_.is_supported() && report.supports(Capability::live_migration))
    report.capabilities.erase(Capability::live_migration);
  for (const auto& [name, local] : locals_) {
    const OutgoingMigration* migration = migrator_.find_outgoing(name);
    if (local.is_obsolete(migration, now)) continue;
    Observed& seen = report.instances.emplace_back(local.observe(migration, now));
    seen.name = name;
    seen.host = config_.self;
    if (local.vm && disk_.is_suspended(local.local_disk))
      seen.presence = Presence::unknown;  // (rule 37.7: suspended storage classes)
    if (local.vm) seen.guarding = deps_.guard.guarding(name);
    seen.reachability = network_.health().reachability(name, now);
    if (local.vm && local.run == RunState::paused)
      seen.paused_under = deps_.guard.pause_number(name);
  }
  space_.add_to_report(report);
  report.storage = storage_.identities();
  report.late_writes = storage_.late_writes();
  report.requirements = storage_.requirements();
  report.standbys = standbys_.report();
  report.retained = storage_.retained();
  report.pool = poll.disks.pool;
  report.disk_facts = poll.disks.facts;
  report.unknown_files = poll.disks.unknown_files;
  report.unreadable_files = poll.disks.unreadable_files;
  report.gateway = gateway_.report(config_.self);
  report.failovers = failovers_;
  // A new network is confirmed only once a poll has looked for its bridge.
  const auto is_polled = [&](const NetworkConfig& config) {
    return poll.bridge_mtus.contains(config.bridge) || poll.bridges_missing.contains(config.bridge);
  };
  const bool polls_bridges =
      hypervisor_answers_ && !(poll.bridge_mtus.empty() && poll.bridges_missing.empty());
  const bool is_confirmed = !polls_bridges || std::ranges::all_of(config_.networks, is_polled);
  report.shared_digest = is_confirmed && !storage_.awaits_period() ? shared_digest_ : "unconfirmed";
  report.software = CIERZO_VERSION;
  return report;
}

}  // namespace cierzo
