#include "agent/worker/instance_state.hpp"

#include <algorithm>

#include "resources/common/lookup.hpp"
#include "resources/guest/hotplug.hpp"
#include "resources/model/restart_policy.hpp"
#include "resources/providers/replication.hpp"

namespace cierzo {
namespace {

// How long the failures of an instance that has left are remembered. After that, a VM of a drained
// host is stopped to be tried here again.
constexpr Duration failure_kept = std::chrono::hours(24);

// How long a VM must stay attached to a replica before earlier failures are forgotten.
constexpr Duration link_settled = std::chrono::seconds(30);

constexpr Duration watchdog_reset_reported = std::chrono::minutes(10);

bool closes_link(const ActionSpec& work, const ReplicaLink& link) {
  const auto* step = std::get_if<Replicate>(&work);
  return std::holds_alternative<StopVm>(work) ||
         (step && step->step == Replicate::Step::detach && is_detached_by(*step, link.generation));
}

// Returns the failure counter of this script.
Failure& script_failure(LocalInstance& local, const RunScript& run) {
  switch (run.kind) {
    case ScriptKind::start:
      return local.start_scripts[run.role];
    case ScriptKind::stop:
      return local.stop_scripts[run.role];
    case ScriptKind::drain:
      return local.drain_scripts[run.role];
    case ScriptKind::join:
    case ScriptKind::leave:
      break;
  }
  return local.member_scripts[{run.role, run.member}];
}

// `configured` is the address of the last Configure, if this run of the agent has performed one.
std::set<std::string> list_addresses(const PolledVm& vm, const std::string& configured) {
  const VmMetadata& metadata = vm.metadata;
  std::set<std::string> all;
  for (const BridgePort& port : vm.ports) all.insert(port.mac);
  for (const Interface& interface : metadata.interfaces.all) {
    all.insert(interface.addresses.begin(), interface.addresses.end());
    all.insert(interface.mac);
  }
  if (metadata.port_filter) {
    all.insert({metadata.port_filter->address, metadata.port_filter->mac});
  } else {
    all.insert(configured.empty() ? metadata.address : configured);
  }
  all.erase("");
  return all;
}

}  // namespace

void LocalInstance::note_outcome(const Action& action, const Outcome& outcome, Time now) {
  const auto note = [&](Failure& failure) {
    failure = outcome.ok() ? Failure{} : Failure{failure.count + 1, now, outcome.text};
  };
  // The checks change with the inputs of `start`. A correction must not wait for the old backoff.
  if (std::holds_alternative<SetHealthChecks>(action.work)) start_scripts.clear();
  if (const auto* start_vm = std::get_if<StartVm>(&action.work)) {
    // An unreachable hypervisor does not count against the instance or its disk.
    if (outcome.kind == FailureKind::unreachable) return;
    crashed = false;
    // Success clears the count only once the VM has lived for a while: see note_vm_end().
    if (!outcome.ok() || early_ends == 0) note(start);
    start.timed_out = outcome.kind == FailureKind::timeout;
    // A lock ends by itself. A longer backoff, another host or a new disk would not help.
    start.locked = outcome.kind == FailureKind::locked;
    if (start.locked) start.count = 1;
    if (outcome.ok()) {
      started = now;
      forced_off = expects_end = false;
      boot_watch.reset();
      hang.note_boot(now);
      // A guest that hangs in its takeover must not get the time for a boot.
      if (start_vm->standby != Incarnation{}) hang = HangDetector(now);
    }
    disk_unfit = outcome.kind == FailureKind::unfit;
    start_scripts.clear();
    stop_scripts.clear();
    drain_scripts.clear();
    member_scripts.clear();
    configure = resume = Failure{};
    if (start_vm->new_disk) {
      restarts.clear();
      resets = 0;
      hangs = Failure{};
    }
  } else if (const auto* resume_vm = std::get_if<Resume>(&action.work)) {
    const bool inconclusive =
        outcome.kind == FailureKind::not_found || outcome.kind == FailureKind::unreachable;
    expects_end = false;
    if (outcome.ok() || inconclusive) return;
    note(resume);
    last_with_disk_failure = resume_vm->incarnation;
  } else if (const auto* script = std::get_if<RunScript>(&action.work)) {
    Failure& failure = script_failure(*this, *script);
    const bool followed_refusal = has_refused_setting(failure);
    note(failure);
    if (script->kind != ScriptKind::start) return;
    drain_scripts.erase(script->role);
    // The retries of a refused setting do not count toward the circuit breaker.
    if (followed_refusal && !outcome.ok() && !has_refused_setting(failure)) failure.count = 1;
  } else if (outcome.ok() &&
             (std::holds_alternative<RestoreDisk>(action.work) || is_promotion(action.work) ||
              std::holds_alternative<RollBackDisk>(action.work))) {
    // Failures on the replaced disk must not count against the restored one.
    forget_disk_failures();
  } else if (outcome.ok() && std::holds_alternative<RemoveDisk>(action.work)) {
    // The host was not at fault, so it is not avoided.
    if (std::exchange(disk_unfit, false)) start = Failure{};
  } else if (const auto* settings = std::get_if<Configure>(&action.work)) {
    note(configure);
    if (outcome.ok()) address = settings->address;
  } else if (const auto* reset = std::get_if<ResetVm>(&action.work); reset && outcome.ok()) {
    hang.note_boot(now);
    if (reset->hung) {
      hangs = {hangs.count + 1, now, {}};
    } else if (reset->request.empty()) {
      ++resets;
    }
  } else if (const auto* forget = std::get_if<ForgetFailures>(&action.work)) {
    hangs = Failure{};
    start_scripts.erase(forget->role);
    restarts.erase(forget->role);
    restarted_at.erase(forget->role);
    std::erase_if(member_scripts,
                  [&](const auto& hook) { return hook.first.first == forget->role; });
    // The VM may have been reset for another role, whose restart policy continues.
    const auto counts = [](const auto& entry) { return entry.second > 0; };
    resets = std::ranges::any_of(restarts, counts) ? std::min(resets, resets_max) : 0;
    if (guest_monitor) guest_monitor->forget_restarts(forget->role);
  }
}

void LocalInstance::forget_disk_failures() {
  restarts.clear();
  resets = early_ends = 0;
  start = hangs = Failure{};
  disk_unfit = had_io_error = crashed = false;
}

// The planner backs off after failed starts. The first early end is not counted, so that a VM that
// crashes once is restarted immediately.
void LocalInstance::note_vm_end(Time now) {
  // A reboot or a power-off is the usual end of a rescue, and the disk has been repaired by then.
  if (vm && !vm->metadata.spec.rescue_cd.empty()) {
    started.reset();
    return forget_disk_failures();
  }
  crashed = vm && vm->arrival == Arrival::no && !expects_end;
  if (!started) return;
  const Duration lived = now - *started;
  started.reset();
  early_ends = lived < early_end ? early_ends + 1 : 0;
  // The VM ran long enough, so earlier failures are cleared.
  if (early_ends == 0) start = Failure{};
  if (early_ends < 2) return;
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(lived).count();
  start = {early_ends - 1, now,
           "the VM exited " + std::to_string(seconds) + " s after its start, " +
               std::to_string(early_ends) + " times in a row"};
}

// The steps of the restart policy count until every role has been healthy for a while.
void LocalInstance::note_health() {
  if (!guest_monitor) return;
  if (guest_monitor->are_all_roles_stably_healthy()) {
    resets = 0;
    restarts.clear();
    return;
  }
  Observed seen;
  guest_monitor->describe(seen);
  for (const auto& [role, observed] : seen.roles) {
    // Only a declared role is ever restarted, so the names that a guest invents are not kept.
    if (observed.restarts == 0) continue;
    int& count = restarts[role];
    count = std::max(count, observed.restarts);
  }
}

void LocalInstance::expire_hang_count(Time now) {
  if (guest_monitor && guest_monitor->agent_answers() &&
      now - guest_monitor->answers_since() >= healthy_time_to_clear_restarts(hangs.count))
    hangs = Failure{};
}

bool LocalInstance::waits_for_storage(PoolAccess pool) const {
  return vm && (disk_stalled || vm->primary.has_link(ReplicaLink::State::failed) ||
                (storage_traits(vm->metadata.disk).pooled && pool == PoolAccess::timed_out));
}

void LocalInstance::note_action_begin(const ActionSpec& work) {
  // A failed start destroys its VM. The stop of a halted VM only cleans up after its crash.
  const bool is_alive = run == RunState::running || run == RunState::paused;
  expects_end |= std::holds_alternative<StartVm>(work) || std::holds_alternative<MigrateVm>(work) ||
                 (std::holds_alternative<StopVm>(work) && is_alive);
  if (!vm) return;
  for (const ReplicaLink& link : vm->primary.links) {
    if (closes_link(work, link)) failed_generations.insert(link.generation);
  }
}

void LocalInstance::note_action_abandoned(const ActionSpec& work) {
  if (std::holds_alternative<MigrateVm>(work)) expects_end = false;
  if (!vm) return;
  for (const ReplicaLink& link : vm->primary.links) {
    if (closes_link(work, link) && link.state != ReplicaLink::State::failed)
      failed_generations.erase(link.generation);
  }
}

void LocalInstance::count_link_failures(Time now) {
  if (!vm || vm->primary.unknown) return links_since.reset();
  std::set<std::uint64_t> now_attached;
  for (const ReplicaLink& link : vm->primary.links) {
    if (link.state == ReplicaLink::State::attached) now_attached.insert(link.generation);
    if (link.state != ReplicaLink::State::failed) continue;
    if (!failed_generations.insert(link.generation).second) continue;
    replication = {replication.count + 1, now, link.error};
  }
  std::erase_if(failed_generations, [&](auto generation) { return !vm->primary.link(generation); });
  if (std::exchange(attached, now_attached) != now_attached || !links_since) links_since = now;
  // Only a link that was attached after the last failure shows that the cause is gone.
  if (!attached.empty() && *links_since > replication.last && now - *links_since >= link_settled)
    replication = Failure{};
}

bool LocalInstance::is_obsolete(const OutgoingMigration* migration, Time now) const {
  const bool left = migration != nullptr && migration->state == OutgoingMigration::State::left;
  return !vm && !local_disk && !unarrived && last_on_shared_disk == Incarnation{} &&
         (!left || now - since > failure_kept) &&
         (start.count == 0 || now - start.last > failure_kept);
}

Observed LocalInstance::observe(const OutgoingMigration* migration, Time now) const {
  const auto aged = [now](Failure failure) {
    failure.last = now - failure.last;
    return failure;
  };
  Observed seen;
  seen.has_local_disk = local_disk.has_value();
  if (local_disk) {
    seen.storage_class = local_disk->storage_class;
    seen.moved_percent = local_disk->moved_percent;
  }
  seen.start = aged(start);
  seen.configure = aged(configure);
  if (migration != nullptr) {
    seen.outgoing_migration = *migration;
    seen.outgoing_migration.failure = aged(migration->failure);
  }
  if (unarrived) seen.arrival = Arrival::coming;
  seen.resets = resets;
  if (hangs.count > 0) seen.hangs = aged(hangs);
  seen.forced_off = forced_off && !vm;
  seen.crashed = crashed && !vm;
  seen.had_io_error = had_io_error && disk_failing;
  seen.since = now - (guest_monitor ? std::max(since, guest_monitor->answers_since()) : since);
  seen.presence = vm ? Presence::present : Presence::absent;
  if (!vm && local_disk) {
    seen.incarnation = local_disk->last;
    seen.disk_unused = local_disk->unused;
    seen.disk_unfit = disk_unfit;
    // The leader then neither uses nor removes the disk, and starts no VM in its place.
    if (local_disk->is_unreadable) seen.presence = Presence::unknown;
  }
  if (!vm && last_on_shared_disk != Incarnation{}) {
    seen.incarnation = last_on_shared_disk;
    seen.disk = shared_disk;
  }
  if (vm) {
    const VmMetadata& metadata = vm->metadata;
    seen.run = run;
    seen.arrival = vm->arrival;
    seen.process_hangs = vm->process_hangs;
    seen.disk_closed = vm->disk_access == DiskAccess::closed;
    seen.left_frozen = vm->writes_when_left_frozen.has_value();
    seen.lost_files = vm->lost_files;
    seen.resume = aged(resume);
    seen.primary = vm->primary;
    if (storage_traits(metadata.disk).replicated)
      seen.primary.since = now - links_since.value_or(now);
    seen.started_with_address = metadata.address;
    seen.addresses = list_addresses(*vm, address);
    seen.interfaces = vm->interfaces;
    for (ObservedInterface& interface : seen.interfaces)
      interface.claimed = value_or(claimed, interface.mac);
    if (const Silence& silence = hang.silence(); silence.phase != Silence::Phase::none) {
      seen.silence = {silence.phase, silence.number, now - silence.since,
                      now - silence.phase_since};
    }
    if (replication.count > 0) seen.replication = aged(replication);
    seen.resource = metadata.resource;
    seen.incarnation = metadata.incarnation;
    seen.has_used_disk =
        local_disk && !local_disk->unused && local_disk->last == metadata.incarnation;
    seen.spec = metadata.spec;
    seen.new_disk = metadata.new_disk;
    seen.role_names.insert(metadata.roles.begin(), metadata.roles.end());
    seen.boot = boot;
    if (guest_monitor) guest_monitor->describe(seen);
    seen.just_started =
        seen.readiness == Readiness::booting && started && now - *started < busy_boot_time;
    seen.lacks_hardware = lacks_hardware(seen.network_digest);
    seen.network_digest = digest_to_report(seen.network_digest, metadata.resizes);
    seen.last_reset = metadata.last_reset;
    if (watchdog_reset && now - *watchdog_reset < watchdog_reset_reported)
      seen.watchdog_reset = std::to_string(watchdog_reset->count());
    for (const auto& [role, failure] : start_scripts) seen.roles[role].start = aged(failure);
    for (const auto& [role, failure] : stop_scripts) seen.roles[role].stop = aged(failure);
    for (const auto& [role, failure] : drain_scripts) seen.roles[role].drain = aged(failure);
    // Failures that the guest could not record are reported too, so that their retries back off.
    for (const auto& [key, failure] : member_scripts) {
      if (failure.count == 0) continue;
      auto known = std::find_if(seen.joined.begin(), seen.joined.end(), [&](const Joined& joined) {
        return joined.on == key.first && joined.member.same_as(key.second);
      });
      if (known == seen.joined.end()) {
        known = seen.joined.insert(known, {key.first, key.second, {}, {}});
      }
      known->failure = aged(failure);
    }
    for (auto& [role, observed] : seen.roles) {
      observed.drain_since = now - observed.drain_since;
      observed.passing_since = now - observed.passing_since;
      const auto last = restarted_at.find(role);
      observed.last_restart = now - (last == restarted_at.end() ? Time{} : last->second);
    }
    seen.on_isolation = metadata.on_isolation;
    seen.disk = metadata.disk;
    seen.external_disks = metadata.external_disks;
  }
  for (const auto& [role, count] : restarts) {
    int& counted = seen.roles[role].restarts;
    counted = std::max(counted, count);
  }
  return seen;
}

}  // namespace cierzo
