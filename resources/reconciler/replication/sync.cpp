#include "resources/reconciler/replication/sync.hpp"

#include <algorithm>
#include <utility>

#include "resources/common/lookup.hpp"
#include "resources/reconciler/replication/cleanup.hpp"
#include "resources/reconciler/snapshots/steps.hpp"
#include "resources/scheduler/replica_placement.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::reconciler {
namespace {

using SyncState = ReplicaLink::State;

std::string describe_sync(const HostView& host, const Replica* replica, const ReplicaLink* link) {
  const auto with = [](std::string text, std::uint64_t done, std::uint64_t bytes) {
    return bytes == 0 ? text : text + ", " + progress(done, bytes);
  };
  const std::string comparing = "comparing its disk with the copy on " + host.name;
  if (link && link->state == SyncState::hashing) return with(comparing, link->done, link->bytes);
  if (replica && replica->preparing)
    return with(comparing, replica->hashed, replica->hashing_bytes);
  const std::string syncing = "syncing its replica on " + host.name;
  return link && link->state == SyncState::copying ? with(syncing, link->done, link->bytes)
                                                   : syncing;
}

std::string why_sent(const HostView& host, SyncMethod method) {
  if (method == SyncMethod::full) return "the replica is on " + host.name;
  return "the replica on " + host.name + " needs only the blocks that " +
         (method == SyncMethod::bitmap ? "have changed" : "differ");
}

// The VM suffers from the fault for as long as it has a replica there.
bool is_too_slow_for_audit(const HostView& host) {
  return host.degraded && host.degraded != HostFault::Kind::hung_starts;
}

// The files of an audit would outlast a temporary VM.
bool is_audited(const Context& ctx, const Subject& s) { return !ctx.cluster.is_temporary(s.name); }

// Returns the replicas that the disk is compared with, because a copy of it is about to replace
// one. The move does not wait for a host that is unfit or about to go. (rule 25.15: saved blocks)
std::vector<const HostedReplica*> find_references(const Context& ctx, const Subject& s) {
  const DiskRecord& record = ctx.disk_record(s);
  if (std::ssize(record.replication.replicas) < s.instance.replication.copies ||
      !is_audited(ctx, s))
    return {};
  std::vector<const HostedReplica*> found = find_replicas_in_sync(ctx.index, record);
  std::erase_if(found, [&](const HostedReplica* hosted) {
    const HostView& host = *hosted->host;
    return hosted->replica->digested_for == 0 || is_too_slow_for_audit(host) ||
           host.misses_commands || host.maintenance || host.shutdown_at ||
           ctx.index.host(record.host)->shutdown_at ||
           ctx.cluster.failure_of(s.name, host.id, Replicate{Replicate::Step::digest});
  });
  return found;
}

// Two outdated copies agree too, so only one that was given up for a start is audited.
void order_audit(const Context& ctx, const Subject& s, const HostedReplica& target,
                 Replicate& copy) {
  if (!is_audited(ctx, s)) return;
  const ReplicationRecord& record = ctx.disk_record(s).replication;
  const FormerCopy* former = find_by(record.former, &FormerCopy::host, target.host->id);
  // A damaged VM often ends again before its resync. Two copies can still show the difference.
  const bool may_agree = copy.method == SyncMethod::comparison && s.instance.replication.copies > 2;
  if (former && (former->missed_a_run ? may_agree : former->current_after != Incarnation{}) &&
      former->generation == target.replica->history.generation) {
    copy.audit = std::max(record.before_start, former->dropped);
    copy.history = target.replica->history;
    copy.history.missed_a_run = former->missed_a_run;
    // No crash explains what a scrub has found before it.
    if (value_or(ctx.cluster.jobs.scrubs, s.name).disputed != 0) {
      copy.history.idle = copy.history.volumes;
      copy.history.has_crashed = false;
    }
  }
  if (!copy.generations.empty()) copy.audit = copy.generation;
  const std::vector<SavedResync> resyncs = value_or(ctx.cluster.jobs.scrubs, s.name).resyncs;
  if (const SavedResync* open = find_by(resyncs, &SavedResync::is_open, true))
    copy.first_open_audit = open->found.id;
}

}  // namespace

std::uint64_t replica_bytes(const Subject& s) {
  return space_for_replica(s.instance, s.vm ? s.vm->primary.layout : DiskLayout{});
}

ReusableCopy find_reusable_copy(const Context& ctx, const Subject& s, HostId host) {
  const ReplicationRecord& record = ctx.disk_record(s).replication;
  const auto has_bitmap = [&](std::uint64_t base) {
    return s.vm && s.vm->primary.bitmaps.contains(base);
  };
  const FormerCopy* former = find_by(record.former, &FormerCopy::host, host);
  const auto is_there = [&](const Observed* disk) {
    return disk->host == host && disk->storage_class == s.instance.storage_class;
  };
  if (former && former->is_disk && std::ranges::any_of(s.copies.disks, is_there))
    return {former->generation, true, has_bitmap(former->generation)};
  ReusableCopy in_other_class{};
  for (const HostedReplica& hosted : ctx.index.replicas(s.name)) {
    const Replica& old = *hosted.replica;
    if (hosted.host->id != host) continue;
    const bool is_unconfirmed = awaits_confirmation(record, hosted);
    if (!old.complete && !old.reverts && !is_unconfirmed) continue;
    // Without a VM this is only a forecast. (rule 25.5: keeping old replicas)
    if (s.vm && may_be_last_copy(ctx.cluster, record, old, s.vm->primary.layout.id)) continue;
    if (old.storage_class == s.instance.storage_class)
      return {old.generation, false, has_bitmap(is_unconfirmed ? old.generation : old.base)};
    // A duplicate of the old replica lets the audit find damage of the disk, but needs the space of
    // a new replica.
    const ClassCapacity space = hosted.host->capacity.space_of(s.instance.storage_class);
    if (old.complete && space.problem.empty() && space.free_bytes >= replica_bytes(s))
      in_other_class = {old.generation, false, false};
  }
  return in_other_class;
}

ReplicaSync::ReplicaSync(Context& ctx, Reason& pending) : ctx_(ctx), pending_(pending) {
  for (const Observed& seen : ctx.cluster.observed) {
    const bool is_busy =
        seen.primary.has_link(SyncState::copying) || seen.primary.has_link(SyncState::hashing);
    if (seen.presence == Presence::present && is_busy) ++syncs_[seen.host];
  }
}

Decision ReplicaSync::try_step(const Subject& s, HostId on, Replicate step, std::string reason) {
  const Action* sent = ctx_.index.replicating(s.name, on);
  std::string why =
      sent ? ctx_.describe_progress(*sent) : ctx_.action_obstacle(s.name, on, step).text;
  if (why.empty()) return ctx_.emit(s.name, on, std::move(step), std::move(reason));
  pending_ = {ReasonCode::replica_sync, std::move(why)};
  return Decision::pass();
}

Decision ReplicaSync::try_step_within_sync_limit(const Subject& s, Replicate step,
                                                 std::string reason) {
  const HostId primary = s.vm->host;
  if (syncs_[primary] >= syncs_per_host_max) {
    pending_.text =
        "the sync of its replica is queued behind others on " + ctx_.index.host_name(primary);
    return Decision::pass();
  }
  const Decision decision = try_step(s, primary, std::move(step), std::move(reason));
  if (decision.acts()) ++syncs_[primary];
  return decision;
}

Decision ReplicaSync::start_replica_server(const Subject& s, const RecordedReplica& recorded) {
  const Observed& vm = *s.vm;
  const HostView& primary = *ctx_.index.host(vm.host);
  const HostView& host = *ctx_.index.host(recorded.host);
  const bool has_others = ctx_.disk_record(s).replication.state == ReplicationState::in_sync;
  const ReusableCopy copy = find_reusable_copy(ctx_, s, host.id);
  Replicate step{Replicate::Step::serve, recorded.generation, s.instance.resource,
                 vm.spec.image,          vm.primary.layout,   primary.address};
  step.layout.used_bytes = replica_bytes(s);
  if (s.instance.disk_bytes != 0) step.reserved_disks.insert("");
  for (const auto& [name, volume] : s.instance.volumes) {
    if (!volume.thin) step.reserved_disks.insert(name);
  }
  step.generations = vm.primary.bitmaps;
  step.snapshots = snapshots_to_copy(ctx_, s);
  if (!step.snapshots.empty()) step.primary = vm.host;
  step.method = has_others ? SyncMethod::comparison : SyncMethod::full;
  step.reuses = copy.generation;
  step.reuses_disk = copy.is_disk;
  step.storage_class = s.instance.storage_class;
  const ClassCapacity space = host.capacity.space_of(step.storage_class);
  step.lacks_space = space.total_bytes != 0 && space.free_bytes < step.layout.used_bytes;
  return try_step(s, host.id, std::move(step),
                  has_others ? "the disk needs another copy"
                             : "only " + primary.name + " has the current disk");
}

Decision ReplicaSync::advance(const Subject& s) {
  const RecordedReplica& recorded = *syncing_replica(ctx_.disk_record(s).replication);
  const Observed& vm = *s.vm;
  const HostView& host = *ctx_.index.host(recorded.host);
  const HostedReplica* found = find_replica(ctx_.index, s.name, recorded);
  const Replica* replica = found ? found->replica : nullptr;
  const ReplicaLink* link = vm.primary.link(recorded.generation);
  pending_ = {ReasonCode::replica_sync, describe_sync(host, replica, link)};
  // The replication steps must not meet the start, the stop or the live migration of the VM.
  const InFlight* command = ctx_.index.in_flight(s.name);
  if (!can_change_disks(vm) || vm.primary.unknown ||
      (command && loads_host(command->action.work))) {
    return Decision::pass();
  }
  Replicate step{Replicate::Step::attach, recorded.generation};
  if (replica) step.base = replica->base;
  if (link && link->state == SyncState::copied)
    return try_step(s, vm.host, step, "the copy has caught up");
  if (link && (link->state == SyncState::hashing || link->state == SyncState::hashed)) {
    const std::vector<const HostedReplica*> references = find_references(ctx_, s);
    for (const HostedReplica* reference : references) {
      Replicate digest{Replicate::Step::digest, reference->replica->generation};
      digest.audit = recorded.generation;
      if (reference->replica->digested_for != digest.audit)
        return try_step(s, reference->host->id, digest,
                        "the disk is compared with it before it is copied");
      if (!reference->replica->digesting) {
        step.generations.insert(digest.generation);
      } else if (link->state == SyncState::hashed) {
        pending_.text = "comparing its disk with the copy on " + reference->host->name;
      }
    }
    if (step.generations.size() < references.size()) return Decision::pass();
  }
  if (link && link->state != SyncState::hashed) return Decision::pass();
  if (!replica) return start_replica_server(s, recorded);
  if (!StateIndex::answers(host) || (replica->port == 0 && !replica->preparing))
    return Decision::pass();
  if (replica->method == SyncMethod::comparison && !link) {
    step.step = Replicate::Step::hash;
    return try_step_within_sync_limit(s, step, host.name + " needs only the blocks that it lacks");
  }
  if (replica->preparing) return Decision::pass();
  step.step = Replicate::Step::copy;
  step.address = host.address;
  step.port = replica->port;
  step.key = replica->key;
  step.with_image = is_same_image(*ctx_.index.host(vm.host), host, vm.spec.image) != true;
  step.method = replica->method;
  order_audit(ctx_, s, *found, step);
  std::string reason = why_sent(host, step.method);
  return step.method == SyncMethod::full
             ? try_step_within_sync_limit(s, std::move(step), std::move(reason))
             : try_step(s, vm.host, std::move(step), std::move(reason));
}

}  // namespace cierzo::reconciler
