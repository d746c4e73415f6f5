#include "resources/reconciler/replication/cleanup.hpp"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "resources/reconciler/deletion/deleted_disks.hpp"
#include "resources/reconciler/snapshots/steps.hpp"
#include "resources/storage/damage.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::reconciler {
namespace {

// Failed attempts, after which the replica is given up.
constexpr int reverts_max = 3, confirmations_max = 6;

int count_failures(const Context& ctx, const HostedReplica& hosted, Replicate::Step step) {
  const Failure* failure =
      ctx.cluster.failure_of(hosted.replica->instance, hosted.host->id, Replicate{step});
  return failure ? failure->count : 0;
}

Decision try_on_replica(Context& ctx, const HostedReplica& hosted, Replicate::Step step,
                        std::string reason, bool spare = false) {
  const InstanceName& name = hosted.replica->instance;
  Replicate work{step, hosted.replica->generation};
  work.spare = spare;
  if (ctx.index.replicating(name, hosted.host->id) ||
      !ctx.action_obstacle(name, hosted.host->id, work).empty())
    return Decision::pass();
  return ctx.emit(name, hosted.host->id, work, std::move(reason));
}

Decision close_replica(Context& ctx, const HostedReplica& hosted, std::string reason) {
  if (hosted.replica->port == 0 && !hosted.replica->preparing) return Decision::pass();
  return try_on_replica(ctx, hosted, Replicate::Step::stop, std::move(reason));
}

// True when no VM of the instance exists or may be about to.
bool is_at_rest(const Context& ctx, const InstanceName& name) {
  return !ctx.index.may_run(name) && !ctx.index.in_flight(name);
}

Decision tidy_current_replica(Context& ctx, const Subject& s, const HostedReplica& current,
                              bool in_sync) {
  if (in_sync && !current.replica->complete) {
    return try_on_replica(ctx, current, Replicate::Step::confirm, "it is in sync");
  }
  const bool stopped = s.ensure == Ensure::stopped;
  if (!stopped || !s.copies.unknown.empty() || !is_at_rest(ctx, s.name)) return Decision::pass();
  return close_replica(ctx, current, "its VM is stopped");
}

// Returns one of the replicas that are complete and in sync if there are enough, or nullptr.
const HostedReplica* find_successor(const Context& ctx, const Subject& s) {
  std::vector<const HostedReplica*> found = find_replicas_in_sync(ctx.index, ctx.disk_record(s));
  std::erase_if(found, [](const HostedReplica* hosted) { return !hosted->replica->complete; });
  return std::ssize(found) + 1 >= s.instance.replication.copies ? found.front() : nullptr;
}

// A sync that was not finished leaves a copy with holes, or a mix of old and new blocks.
Decision undo_sync(Context& ctx, const HostedReplica& hosted) {
  const bool reverts =
      hosted.replica->reverts && count_failures(ctx, hosted, Replicate::Step::revert) < reverts_max;
  return try_on_replica(ctx, hosted, reverts ? Replicate::Step::revert : Replicate::Step::erase,
                        "its sync was not finished");
}

// A host may have lost power between the end of the sync and the confirmation.
Decision confirm_or_undo_sync(Context& ctx, const HostedReplica& incomplete,
                              const DiskRecord& disk) {
  if (incomplete.replica->generation != generation_with_all_writes(ctx.cluster, disk) &&
      !awaits_confirmation(disk.replication, incomplete))
    return undo_sync(ctx, incomplete);
  return try_on_replica(ctx, incomplete, Replicate::Step::confirm, "it was in sync");
}

Decision tidy_outdated_replica(Context& ctx, const Subject& s, const HostedReplica& old) {
  const DiskRecord& disk = ctx.disk_record(s);
  // The record changes first, so that no later leader confirms a replica that is half reverted.
  if (awaits_confirmation(disk.replication, old) &&
      count_failures(ctx, old, Replicate::Step::confirm) >= confirmations_max) {
    std::erase_if(ctx.ledger().records().edit(s.instance).replication.former,
                  [&](const FormerCopy& copy) { return copy.host == old.host->id; });
    return Decision::pass();
  }
  if (!old.replica->complete) return confirm_or_undo_sync(ctx, old, disk);
  const HostedReplica* current = find_successor(ctx, s);
  const bool superseded = current != nullptr;
  const bool unwanted = s.vm && !storage_traits(s.instance.disk).replicated;
  const std::string disk_id = superseded ? current->replica->disk_id
                              : s.vm     ? s.vm->primary.layout.id
                                         : "";
  // A replica beside the disk itself protects against nothing.
  const bool useless = s.vm && s.vm->host == old.host->id && disk_id == old.replica->disk_id;
  if (!superseded && !unwanted && !useless) return close_replica(ctx, old, "it is outdated");
  const ReplicationRecord& record = disk.replication;
  if (may_be_last_copy(ctx.cluster, record, *old.replica, disk_id)) {
    return try_on_replica(ctx, old, Replicate::Step::retain, why_retained(ctx, *old.replica));
  }
  if (is_needed_for_snapshots(ctx, s, old.host->id, old.replica->generation)) {
    return try_on_replica(ctx, old, Replicate::Step::retain,
                          "it has snapshots that the current copies lack");
  }
  if (ctx.cluster.lacks_records) {
    return try_on_replica(ctx, old, Replicate::Step::retain,
                          "the leader cannot read whether the disk is damaged");
  }
  if (content_generation_of(*old.replica) <= generation_before_damage(ctx.cluster, s.name)) {
    return try_on_replica(ctx, old, Replicate::Step::retain,
                          "it may have the right data of a damaged disk");
  }
  if (content_generation_of(*old.replica) <= record.before_start) {
    return try_on_replica(ctx, old, Replicate::Step::retain,
                          "it is the last copy from before the VM's start", true);
  }
  if (superseded && !useless && old.host->degraded) {
    return try_on_replica(ctx, old, Replicate::Step::retain,
                          "its host is degraded, so it may not have been compared with the disk",
                          true);
  }
  return try_on_replica(ctx, old, Replicate::Step::erase,
                        unwanted     ? "the disk is no longer replicated"
                        : superseded ? "a newer replica is in sync"
                                     : "the VM now runs on that host");
}

Decision collect_replica(Context& ctx, const HostedReplica& hosted) {
  const Replica& replica = *hosted.replica;
  const ClusterState& cluster = ctx.cluster;
  const DesiredResource* desired = cluster.find_desired(replica.resource);
  const bool deleted = desired && desired->resource->ensure == Ensure::absent;
  const Instance* surplus = deleted ? find_value(desired->surplus, replica.instance) : nullptr;
  if (surplus) return remove_deleted_replicas(ctx, *desired->resource, *surplus);
  if (!is_at_rest(ctx, replica.instance) || cluster.unreadable.contains(replica.resource)) {
    return Decision::pass();
  }
  const bool may_be_declared = cluster.may_be_newer_than_catalog(replica.resource);
  if (may_be_declared || cluster.disk_records.contains(replica.instance)) {
    return close_replica(ctx, hosted, "its VM is gone");
  }
  if (replica.complete && !was_declared(cluster, replica.instance, replica.resource)) {
    ctx.plan.kept.push_back({replica.instance, hosted.host->id, {}, true});
    return close_replica(ctx, hosted, "its VM is gone");
  }
  if (replica.reverts) return undo_sync(ctx, hosted);
  return try_on_replica(ctx, hosted,
                        replica.complete ? Replicate::Step::retain : Replicate::Step::erase,
                        "the replica of an instance that is no longer declared");
}

}  // namespace

bool awaits_confirmation(const ReplicationRecord& record, const HostedReplica& hosted) {
  const FormerCopy* former = find_by(record.former, &FormerCopy::host, hosted.host->id);
  return !hosted.replica->complete && former && !former->is_disk &&
         former->generation == hosted.replica->generation;
}

std::string why_retained(const Context& ctx, const Replica& replica) {
  if (replica.generation >= first_trusted_generation(ctx.cluster)) {
    return "it may have data that the disk lacks";
  }
  return "it predates the recovery and may be newer than the disk; check the VM's data";
}

Decision remove_unneeded_replicas(Context& ctx, const Subject& s) {
  const DiskRecord& record = ctx.disk_record(s);
  if (record.replication.state == ReplicationState::promoting) return Decision::pass();
  for (const HostedReplica& hosted : ctx.index.replicas(s.name)) {
    const RecordedReplica* recorded = replica_on(record.replication, hosted.host->id);
    const bool is_current = recorded && recorded->generation == hosted.replica->generation;
    // A VM that may still be attached to an outdated replica would be paused by its removal.
    // The VM of a deleted resource of the same name would then be unable to shut down.
    const auto is_linked = [&](const Observed& vm) {
      return vm.primary.unknown || vm.primary.link(hosted.replica->generation) != nullptr;
    };
    const auto is_linked_predecessor = [&](const Observed* seen) {
      return seen->presence == Presence::present &&
             is_from_deleted_resource(s.instance, seen->incarnation) && is_linked(*seen);
    };
    const bool may_be_linked =
        (s.vm ? is_linked(*s.vm) : !s.copies.unknown.empty()) ||
        std::ranges::any_of(ctx.index.observed(s.name), is_linked_predecessor);
    // The sync on that host may be about to use the replica up.
    const bool is_reused = recorded && !recorded->in_sync && hosted.replica->complete;
    if (!is_current && (may_be_linked || is_reused)) continue;
    const Decision decision = is_current ? tidy_current_replica(ctx, s, hosted, recorded->in_sync)
                                         : tidy_outdated_replica(ctx, s, hosted);
    if (decision) return decision;
  }
  return Decision::pass();
}

Decision remove_deleted_replicas(Context& ctx, const Resource& resource, const Instance& instance) {
  if (ctx.index.may_run(instance.name)) return Decision::pass();
  const bool retains = survives_deletion(resource, instance);
  const auto deletions = find_deletions(ctx.cluster, resource.name);
  const DiskRecord* record = deletions.empty() ? nullptr
                                               : find_by(deletions.back()->disk_records,
                                                         &DiskRecord::instance, instance.name);
  const auto is_current = [&](const Observed* seen) {
    return seen->has_local_disk && !seen->disk_unfit && record &&
           seen->incarnation >= record->incarnation;
  };
  // A spare copy can be evicted, so the disk itself must be known to exist.
  const bool is_spare = retains && std::ranges::all_of(ctx.cluster.hosts, StateIndex::answers) &&
                        std::ranges::any_of(ctx.index.observed(instance.name), is_current);
  for (const HostedReplica& hosted : ctx.index.replicas(instance.name)) {
    const Decision decision =
        retains && !hosted.replica->complete
            ? confirm_or_undo_sync(ctx, hosted, record ? *record : DiskRecord{})
            : try_on_replica(ctx, hosted,
                             retains ? Replicate::Step::retain : Replicate::Step::erase,
                             "its resource is being deleted", is_spare);
    if (decision) return decision;
  }
  return Decision::pass();
}

void clean_up_orphaned_replicas(Context& ctx) {
  const auto has_none = [](const HostView& host) { return host.replicas.empty(); };
  if (std::ranges::all_of(ctx.cluster.hosts, has_none)) return;
  std::set<std::string_view> decided;  // An instance gets at most one action.
  for (const Action& action : ctx.plan.actions) decided.insert(action.instance.value);
  for (const DesiredResource& desired : ctx.cluster.desired) {
    for (const Instance& instance : desired.instances) decided.insert(instance.name.value);
  }
  std::vector<HostedReplica> orphans;
  for (const HostView& host : ctx.cluster.hosts) {
    for (const Replica& replica : host.replicas) {
      if (!decided.contains(replica.instance.value)) orphans.push_back({&host, &replica});
    }
  }
  decided.clear();  // The next action may move the names that it points to.
  for (const HostedReplica& hosted : orphans) {
    const std::string& name = hosted.replica->instance.value;
    if (!decided.contains(name) && collect_replica(ctx, hosted)) decided.insert(name);
  }
}

}  // namespace cierzo::reconciler
