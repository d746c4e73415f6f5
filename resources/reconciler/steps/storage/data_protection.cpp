#include "resources/reconciler/steps/storage/data_protection.hpp"

#include <utility>

#include "resources/common/lookup.hpp"
#include "resources/reconciler/snapshots/steps.hpp"
#include "resources/reconciler/steps/stop.hpp"
#include "resources/storage/promotion.hpp"
#include "resources/storage/reasons.hpp"
#include "resources/storage/same_storage.hpp"

namespace cierzo::reconciler {
namespace {

std::string abandon_command(const InstanceName& instance) {
  return "agentctl disk abandon " + instance.value;
}

// Describes the replica that could take the place of a missing disk; empty when there is none.
std::string replica_advice(const Context& ctx, const Subject& s) {
  const ReplicationRecord& record = ctx.disk_record(s).replication;
  if (record.state == ReplicationState::in_sync) {
    return ". It also starts as soon as its replica on " + ctx.index.host_name(record.replica) +
           " is available";
  }
  const HostedReplica* old = find_complete_replica(ctx.index, s.name);
  if (!old) return {};
  return ". Its replica on " + old->host->name +
         " is not in sync. To continue on it and lose the latest writes: agentctl disk promote " +
         s.name.value + " --force";
}

// Describes the ways to go on without the disk on that host. The one that loses least is first.
std::string alternatives_to_disk(const Context& ctx, const Subject& s, HostId host) {
  const ReplicationRecord& record = ctx.disk_record(s).replication;
  const std::string abandon = abandon_command(s.name), replica = replica_advice(ctx, s);
  // The planner does not know the backups, and a resource without a schedule may have some too.
  const std::string restore = "agentctl backup restore " + s.name.value;
  // A paused VM or a migrated copy would be used in place of an older disk.
  const Observed* fallback = s.copies.current_vm() || !s.copies.arrivals.empty()
                                 ? nullptr
                                 : find_fallback_disk(ctx.disk_record(s), s.copies);
  const std::string by_abandoning =
      fallback && fallback->host != host
          ? "continue on its older disk on " + ctx.index.host_name(fallback->host) + ": " + abandon
          : "give up the data: " + abandon;
  const std::string restore_or_abandon =
      ", restore a backup (" + restore + "), or " + by_abandoning;
  if (record.state == ReplicationState::in_sync) return restore_or_abandon + replica;
  const Observed* older = s.copies.disks.empty() ? nullptr : s.copies.disks.front();
  const FormerCopy* copy = older ? find_by(record.former, &FormerCopy::host, older->host) : nullptr;
  if (copy && copy->is_disk && copy->host != host) {
    return ", or continue on its former disk on " + ctx.index.host_name(copy->host) +
           " and lose the writes since it left that host: " + abandon + replica;
  }
  if (replica.empty()) return restore_or_abandon;
  return replica + ". To restore a backup: " + restore + ". To " + by_abandoning;
}

bool is_on_unusable_drive(const HostView& host, const Observed& disk) {
  return host.disk_health.failing || !storage_class_problem(host, disk.storage_class).empty();
}

// Ends the VM in whatever state it is, and keeps its disk.
Decision end_vm(Context& ctx, const Subject& s, const std::string& why) {
  if (s.vm->run == RunState::running) return drain_and_shut_down(ctx, s, why);
  if (s.vm->run == RunState::stopping) return ctx.wait(s.name, ReasonCode::action_in_progress, why);
  return ctx.emit(s.name, s.vm->host, StopVm{s.vm->incarnation, Duration::zero(), false}, why);
}

// Gives a start the UEFI variables that the last VM has left unsaved on another host. A host
// reports the end of a VM before the poll that finds them.
Decision add_unsaved_variables(Context& ctx, const Subject& s, HostId on, StartVm& start) {
  if (!s.instance.volumes.contains(firmware_volume)) return Decision::pass();
  for (const HostView& host : ctx.cluster.hosts) {
    const std::string* patch = find_value(host.unsaved_variables, s.name.value);
    if (!patch || host.id == on) continue;
    if (!patch->empty()) {
      start.unsaved_variables.push_back(*patch);
    } else if (StateIndex::answers(host) && !find_by(s.copies.live, &Observed::host, host.id)) {
      return ctx.wait(s.name, ReasonCode::waiting_for_report,
                      host.name + " has not yet reported the last changes of its UEFI variables");
    }
  }
  return Decision::pass();
}

}  // namespace

bool has_current_replica_in_reach(const Context& ctx, const Subject& s) {
  const DiskRecord& record = ctx.disk_record(s);
  const auto is_in_reach = [&](const RecordedReplica& copy) {
    const HostedReplica* hosted = copy.in_sync ? find_replica(ctx.index, s.name, copy) : nullptr;
    return hosted != nullptr && hosted->host->state != HostState::lost;
  };
  return std::ranges::any_of(record.replication.replicas, is_in_reach) ||
         find_replica_with_all_writes(ctx.cluster, ctx.index, record) != nullptr;
}

std::string storage_advice(const Instance& instance, const Reason& refusal) {
  if (refusal.code != ReasonCode::storage_mismatch) return {};
  const bool only_pool = uses_ceph_pool(instance) && instance.external_disks.size() == 1;
  return std::string(
             only_pool ? ". Give all hosts the same ceph.pool and ceph.prefix"
                       : ". If it is the same storage, list it under storage.shared on all hosts") +
         ". To continue on other storage: " + abandon_command(instance.name);
}

Decision await_disk(Context& ctx, const Subject& s) {
  const auto disk = find_awaited_disk(ctx.cluster, ctx.index, s.desired, s.instance,
                                      ctx.disk_record(s), s.copies);
  if (!disk) return Decision::pass();
  if (disk->retained) {
    return ctx.emit(s.name, disk->host, RestoreDisk{disk->retained->id, {}},
                    "the instance is stateful, and that disk has its data");
  }
  const bool is_data_safe = has_current_replica_in_reach(ctx, s);
  return ctx.block_for_disk(
      s.name,
      disk->where + "; the instance is stateful and needs that disk. Bring it back" +
          (is_data_safe ? replica_advice(ctx, s) : alternatives_to_disk(ctx, s, disk->host)),
      !is_data_safe);
}

Decision await_unusable_disk(Context& ctx, const Subject& s, const Observed& disk,
                             const Observed& arrival) {
  const HostView& host = *ctx.index.host(disk.host);
  if (!has_local_data(s.instance) || !is_on_unusable_drive(host, disk)) return Decision::pass();
  const std::string why =
      "its disk on " + host.name + " is on a drive that fails or is not mounted";
  return ctx.block_for_disk(s.name,
                            why + ". Repair the drive, or continue with the migrated copy on " +
                                ctx.index.host_name(arrival.host) +
                                " and lose any later writes: " + abandon_command(s.name),
                            true);
}

Decision report_unfit_disk(Context& ctx, const Subject& s, const Observed& disk) {
  const DiskRecord& record = ctx.disk_record(s);
  const std::string advice = generation_with_all_writes(ctx.cluster, record) == 0
                                 ? replica_advice(ctx, s)
                                 : ". It also starts as soon as " +
                                       ctx.index.host_name(record.replication.replica) +
                                       " can run it on its replica";
  const bool is_data_safe = has_current_replica_in_reach(ctx, s);
  const std::string last_resort =
      is_data_safe ? "" : ", or give up its data: " + abandon_command(s.name);
  return ctx.block_for_disk(s.name,
                            "its disk on " + ctx.index.host_name(disk.host) + " is not used: " +
                                disk.start.error + ". Repair it" + last_resort + advice,
                            !is_data_safe);
}

Decision restore_disk(Context& ctx, const Subject& s) {
  const DiskRecord& record = ctx.disk_record(s);
  if (record.restore.empty() || s.ensure == Ensure::absent) return Decision::pass();
  const std::string why = "restore of disk " + record.restore + " was requested";
  const HostView& host = *ctx.index.host(record.restore_host);
  if (!StateIndex::answers(host) || !s.copies.unknown.empty()) {
    if (s.vm) return Decision::pass();  // The VM serves until the restore can be finished.
    return ctx.wait(
        s.name, ReasonCode::host_unreachable,
        why + "; " + (s.copies.unknown.empty() ? why_unreachable(host) : s.copies.unknown));
  }
  if (s.vm) return end_vm(ctx, s, why);
  // The restored files join those that stay in use, which needs one file system.
  const RetainedDisk* wanted = find_retained(&host, record.restore);
  for (const Observed* disk : s.copies.disks) {
    if (disk->host == host.id && wanted && !wanted->pooled &&
        wanted->storage_class != disk->storage_class)
      return ctx.emit(s.name, host.id, MoveDisk{disk->storage_class, record.restore}, why);
  }
  return ctx.emit(s.name, host.id, RestoreDisk{record.restore, {}}, why);
}

Decision take_back_retained_disk(Context& ctx, const Subject& s) {
  if (!s.instance.stateful || s.vm || s.ensure == Ensure::absent || !s.copies.unknown.empty())
    return Decision::pass();
  const DiskRecord& record = ctx.disk_record(s);
  if (!storage_traits(s.instance.disk).pooled) {
    if (s.ensure != Ensure::stopped) return Decision::pass();  // A start awaits the disk itself.
    const auto awaited =
        find_awaited_disk(ctx.cluster, ctx.index, s.desired, s.instance, record, s.copies);
    return awaited && awaited->retained ? await_disk(ctx, s) : Decision::pass();
  }
  if (record.undeleted.empty() && (s.ensure != Ensure::stopped || record.abandoned))
    return Decision::pass();
  const auto is_wanted = [&](const RetainedDisk& disk) {
    return disk.instance == s.name &&
           (record.undeleted.empty() ? disk.resumable && disk.last >= s.instance.since
                                     : disk.id == record.undeleted);
  };
  // Only the host that restores the disk lists the result at once, so it is always the same one.
  for (const HostView& host : ctx.cluster.hosts) {
    if (!StateIndex::answers(host) || host.maintenance || host.pool.access != PoolAccess::usable)
      continue;
    const auto disk = std::ranges::find_if(host.retained, is_wanted);
    if (disk == host.retained.end()) break;
    return ctx.emit(s.name, host.id, RestoreDisk{disk->id, {}}, "its removal was undone");
  }
  return Decision::pass();
}

Decision reset_disk(Context& ctx, const Subject& s) {
  const DiskRecord& asked = ctx.disk_record(s);
  if (!asked.reset || asked.replication.state == ReplicationState::promoting)
    return Decision::pass();
  const std::string why = "a reset of its seat was requested";
  if (!s.copies.unknown.empty()) {
    if (s.vm) return Decision::pass();  // The VM serves until the reset can be finished.
    return ctx.wait(s.name, ReasonCode::host_unreachable, why + "; " + s.copies.unknown);
  }
  if (s.vm) return end_vm(ctx, s, why);
  if (!s.copies.disks.empty()) {
    return ctx.emit(s.name, s.copies.disks.front()->host, RemoveDisk{retention_of(s.instance)},
                    why);
  }
  // No VM starts until the catalog has this, so a reset never takes a new disk.
  DiskRecord& record = ctx.ledger().records().edit(s.instance);
  record.reset = false;
  record.abandoned = record.host != HostId{};
  record.next_host = {};
  return ctx.wait(s.name, ReasonCode::action_in_progress, why);
}

Decision await_storage_reports(Context& ctx, const Subject& s) {
  if (ctx.cluster.awaited.unasked.contains(s.instance.resource)) {
    return ctx.block(s.name, ReasonCode::requirement_unmet,
                     "the resources together name more files, devices and networks than the hosts "
                     "can report on, and " +
                         s.instance.resource.value +
                         " is among the largest; delete or shrink one of those");
  }
  const std::vector<Requirement>& requirements = s.instance.requirements;
  if (s.instance.external_disks.empty() && requirements.empty()) return Decision::pass();
  for (const HostView& host : ctx.cluster.hosts) {
    if (!StateIndex::answers(host) || !pool_rank(s.instance, host)) continue;
    const ExternalDisk* disk = find_unreported_external_disk(s.instance, host);
    const auto unchecked = std::ranges::find_if(requirements, [&](const Requirement& requirement) {
      return !host.requirements.contains(requirement);
    });
    if (disk == nullptr && unchecked == requirements.end()) continue;
    const Time until = disk ? value_or(ctx.cluster.awaited.storage, disk->source, Time::min())
                            : value_or(ctx.cluster.awaited.requirements, *unchecked, Time::min());
    if (until <= ctx.cluster.now) continue;
    ctx.requeue(until);
    return ctx.wait(s.name, ReasonCode::waiting_for_report,
                    host.name + " has not reported on " +
                        (disk                  ? disk->source
                         : unchecked->declared ? "its networks"
                                               : "the needs of its template") +
                        " yet");
  }
  return Decision::pass();
}

Decision run_vm(Context& ctx, const Subject& s, HostId on, ActionSpec work, std::string reason,
                bool despite_maintenance) {
  const HostView& host = *ctx.index.host(on);
  DiskRecords& records = ctx.ledger().records();
  const bool is_start = std::holds_alternative<StartVm>(work);
  if (is_start) {
    std::string conflict = records.find_other_writer(s.instance, host);
    if (!conflict.empty()) return ctx.block(s.name, ReasonCode::disk_conflict, std::move(conflict));
    std::get<StartVm>(work).last_rewind = records.of(s.instance).last_rewind;
    if (const Decision decision = add_unsaved_variables(ctx, s, on, std::get<StartVm>(work)))
      return decision;
  }
  const Decision decision =
      ctx.emit(s.name, on, std::move(work), std::move(reason), despite_maintenance);
  // A resumed VM keeps the external disks that it has, whatever is declared by now.
  if (decision.acts()) records.note_start(s.instance, host, is_start);
  return decision;
}

bool is_older_disk(const Observed& disk, const Observed& vm) {
  return disk.disk_unused ||
         (disk.incarnation != Incarnation{} && disk.incarnation < vm.incarnation);
}

bool is_stranded(const HostView& host, const Observed& disk, const Observed& vm) {
  return is_older_disk(disk, vm) && is_on_unusable_drive(host, disk);
}

const Observed* find_disk_to_remove(const Context& ctx, const Subject& s) {
  const auto& disks = s.copies.disks;
  const auto oldest = std::find_if(disks.rbegin(), disks.rend(), [&](const Observed* disk) {
    return !s.vm || !is_stranded(*ctx.index.host(disk->host), *disk, *s.vm);
  });
  return oldest == disks.rend() ? nullptr : *oldest;
}

Decision remove_stale_disk(Context& ctx, const Subject& s) {
  const Observed* oldest = find_disk_to_remove(ctx, s);
  if (!oldest || !s.copies.unknown.empty()) return Decision::pass();
  const Observed& vm = *s.vm;
  for (const RoleName& name : s.instance.roles) {
    const bool passes = role_of(vm, name).health == Health::passing;
    if (s.desired.type->role(name)->check && !passes) return Decision::pass();
  }
  const Observed& stale = *oldest;
  if (!storage_class_problem(*ctx.index.host(stale.host), stale.storage_class).empty())
    return Decision::pass();
  // A live migration has taken every block along, so nothing is given up.
  const bool migrated = stale.outgoing_migration.state == OutgoingMigration::State::left &&
                        stale.outgoing_migration.to == vm.host && !vm.new_disk;
  if (migrated && is_needed_for_snapshots(ctx, s, stale.host)) {
    return ctx.emit(
        s.name, stale.host, RemoveDisk{retention_of(s.instance), true},
        "the VM was migrated to " + ctx.index.host_name(vm.host) + " without its snapshots");
  }
  // The VM now runs on a replica that may be damaged, and no catch-up will audit this disk.
  if (migrated && storage_traits(vm.disk).replicated && ctx.index.host(stale.host)->degraded) {
    return ctx.emit(s.name, stale.host, RemoveDisk{Disposal::retain},
                    "the VM was migrated off this degraded host, and the copies were not compared");
  }
  const std::string what = migrated ? "the VM was migrated to "
                           : storage_traits(vm.disk).replicated && !vm.new_disk
                               ? "the VM continued on "
                           : vm.new_disk ? "the VM continued on an empty disk on "
                                         : std::string(switched_disks) + " on ";
  return ctx.emit(
      s.name, stale.host,
      RemoveDisk{migrated ? Disposal::erase : retention_of(s.instance), !migrated && !vm.new_disk},
      what + ctx.index.host_name(vm.host));
}

}  // namespace cierzo::reconciler
