#include "resources/reconciler/snapshots/steps.hpp"

#include <algorithm>

#include "resources/reconciler/snapshots/rollback.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::reconciler {
namespace {

SnapshotCopies snapshot_copies_of(const Context& ctx, const Subject& s) {
  return find_snapshot_copies(ctx.cluster, ctx.index, s.instance, ctx.disk_record(s));
}

// A rollback can use an older disk once it is retained. No VM may become healthy to bring that
// about.
Decision retain_older_disk(Context& ctx, const Subject& s) {
  if (!s.copies.unknown.empty()) return Decision::pass();
  const SnapshotCopies copies = snapshot_copies_of(ctx, s);
  for (const Observed* disk : s.copies.disks) {
    if (disk->incarnation >= s.copies.disks.front()->incarnation ||
        !has_last_snapshot_copy(ctx.cluster, copies, disk->host, 0)) {
      continue;
    }
    return ctx.emit(s.name, disk->host, RemoveDisk{retention_of(s.instance), true},
                    "it has snapshots that the newer disk lacks");
  }
  return Decision::pass();
}

Decision roll_back_disk_on(Context& ctx, const Subject& s, HostId host, const Rollback& rollback,
                           const std::string& why) {
  // The record is stored before the command is sent, and no replica is current then.
  // (rule 25.9: dropping all replicas)
  DiskRecord& record = ctx.ledger().records().edit(s.instance);
  if (has_replica(record.replication) || record.replication.promoted != 0)
    degrade(ctx.cluster, ctx.index, record);
  outdate_former_copies(record.replication);
  record.volumes.clear();  // The snapshot may be from before they were mounted.
  note_data_rollback(record, s.instance, rollback.id);
  RollBackDisk work{rollback.id, rollback.snapshot};
  for (const SnapshotCopy& copy : snapshot_copies_of(ctx, s)) {
    if (copy.place == SnapshotCopy::Place::disk && copy.host->id == host)
      work.volumes = value_or(copy.holder->snapshots, rollback.snapshot).volumes;
  }
  std::erase_if(work.volumes, [&](const auto& name) { return !s.instance.volumes.contains(name); });
  for (const auto& [volume, declared] : mounted_volumes(s.instance.volumes))
    work.mounted.insert(volume);
  work.pooled = storage_traits(s.instance.disk).pooled;
  work.takes_over = std::ranges::all_of(ctx.cluster.hosts, [](const HostView& other) {
    return StateIndex::answers(other) || other.state == HostState::stopped ||
           (other.state == HostState::lost && other.fencing_status == FencingStatus::proven);
  });
  return ctx.emit(s.name, host, std::move(work), why);
}

// True when nothing else is about to happen to the instance's disk and replicas.
bool is_disk_at_ease(const Context& ctx, const Subject& s) {
  const DiskRecord& record = ctx.disk_record(s);
  if (ctx.index.in_flight(s.name) || !s.copies.unknown.empty() || !s.copies.arrivals.empty() ||
      !record.restore.empty() || record.replication.state == ReplicationState::promoting ||
      syncing_replica(record.replication)) {
    return false;
  }
  if (s.vm) {
    const bool has_failed_for_space = s.vm->awaits_space && s.vm->primary.own_disk_fails;
    return can_change_disks(*s.vm) && (s.vm->primary.is_settled() || has_failed_for_space);
  }
  // A start may be waiting for the space.
  return s.ensure == Ensure::stopped ||
         std::ranges::any_of(snapshot_copies_of(ctx, s), [&](const SnapshotCopy& copy) {
           return is_full_for(*copy.host, s.instance);
         });
}

void delete_one_snapshot(Context& ctx, const Subject& s) {
  SnapshotCopies copies = snapshot_copies_of(ctx, s);
  // The VM resumes as soon as its own disk has space, so the replicas need theirs first.
  if (s.vm && s.vm->awaits_space) std::ranges::reverse(copies);
  for (const SnapshotCopy& copy : copies) {
    // A replica that was given up for lack of space needs that space to catch up.
    const bool is_in_the_way = copy.holder->replica != 0 && find_shortage(*copy.host, s.instance);
    if ((!copy.is_current() && !is_in_the_way) || ctx.index.replicating(s.name, copy.host->id))
      continue;
    for (const auto& [id, files] : copy.holder->snapshots) {
      const DeleteSnapshot work{id, copy.holder->replica, copy.holder->pooled};
      if (ctx.cluster.jobs.snapshots->may_be_wanted(id, copy.host->id) ||
          !ctx.action_obstacle(s.name, copy.host->id, work).empty()) {
        continue;
      }
      (void)ctx.emit(s.name, copy.host->id, work, "it was deleted, or never completed");
      return;
    }
  }
}

}  // namespace

Decision roll_back_instance(Context& ctx, Shutdown& shutdown, const Subject& s) {
  const Resource& resource = *s.desired.resource;
  const Rollback* rollback = ctx.cluster.jobs.snapshots
                                 ? find_value(ctx.cluster.jobs.snapshots->rollbacks, resource.name)
                                 : nullptr;
  if (rollback == nullptr || !rollback->covers(s.name) || resource.ensure == Ensure::absent)
    return Decision::pass();
  const bool is_alone = !rollback->only.value.empty();
  const std::string why = std::string(is_alone ? "it" : "its resource") +
                          " is being rolled back to snapshot " + rollback->name;
  // The order of a resource's shutdown would wait for dependent VMs, which keep running.
  if (is_alone && s.vm) return power_off(ctx, s, why, false);
  if (const Decision decision = shutdown.stop(s, why)) return decision;
  if (const Decision decision = retain_older_disk(ctx, s)) return decision;
  if (rollback->instances.contains(s.name)) {
    const RollbackProgress progress = check_rollback(ctx.cluster, ctx.index, s.desired, s.instance,
                                                     ctx.disk_record(s), *rollback);
    if (progress.state == RollbackProgress::State::due)
      return roll_back_disk_on(ctx, s, progress.host, *rollback, why);
    if (!progress.text.empty())
      return ctx.wait(s.name, ReasonCode::action_in_progress, why + "; " + progress.text);
  }
  return ctx.wait(s.name, ReasonCode::action_in_progress, why);
}

bool is_needed_for_snapshots(const Context& ctx, const Subject& s, HostId host,
                             std::uint64_t replica) {
  return has_last_snapshot_copy(ctx.cluster, snapshot_copies_of(ctx, s), host, replica);
}

std::set<std::string> snapshots_to_copy(const Context& ctx, const Subject& s) {
  const HostView* host = s.vm ? ctx.index.host(s.vm->host) : nullptr;
  if (!host || !find_by(host->snapshot_holders, &SnapshotHolder::instance, s.name)) return {};
  return find_snapshots_to_copy(ctx.cluster, snapshot_copies_of(ctx, s));
}

void delete_orphaned_snapshots(Context& ctx) {
  const ClusterState& cluster = ctx.cluster;
  if (!cluster.jobs.snapshots) return;
  std::set<InstanceName> littered;
  for (const HostView& host : cluster.hosts) {
    for (const SnapshotHolder& holder : host.snapshot_holders) {
      for (const auto& [id, files] : holder.snapshots) {
        if (holder.retained.empty() && !cluster.jobs.snapshots->names.contains(id))
          littered.insert(holder.instance);
      }
    }
  }
  if (littered.empty()) return;
  for (const Action& action : ctx.plan.actions) littered.erase(action.instance);
  for (std::size_t resource = 0; resource < cluster.desired.size(); ++resource) {
    const DesiredResource& desired = cluster.desired[resource];
    const ResourceName& name = desired.resource->name;
    // A recovered catalog may lack snapshots that are wanted. (rule 22: bootstrap and recovery)
    if (cluster.jobs.snapshots->busy.contains(name) || cluster.may_be_newer_than_catalog(name) ||
        desired.resource->ensure == Ensure::absent) {
      continue;
    }
    for (std::size_t which = 0; which < desired.instances.size(); ++which) {
      if (!littered.contains(desired.instances[which].name)) continue;
      const Subject s = ctx.subject(resource, which);
      if (is_disk_at_ease(ctx, s)) delete_one_snapshot(ctx, s);
    }
  }
}

}  // namespace cierzo::reconciler
