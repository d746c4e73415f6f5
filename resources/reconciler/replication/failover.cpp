#include "resources/reconciler/replication/failover.hpp"

#include <algorithm>
#include <tuple>
#include <utility>
#include <vector>

#include "resources/reconciler/standby/takeover.hpp"
#include "resources/reconciler/steps/failover_delay.hpp"
#include "resources/reconciler/steps/migration/network_faults.hpp"
#include "resources/reconciler/steps/storage/class_change.hpp"
#include "resources/reconciler/steps/storage/data_protection.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::reconciler {
namespace {

constexpr int promotions_max = 3;  // Failed attempts, after which a promotion may be canceled.
// Within this time, both hosts of a disk have evicted what they can and reported their space.
constexpr Duration space_failover_delay = std::chrono::seconds(5);
constexpr std::uint64_t space_worth_a_failover = 1 << 30;  // Bytes.

bool is_in_sync(const Context& ctx, const ReplicationRecord& record) {
  return record.state == ReplicationState::in_sync ||
         (has_replica(record) && has(ctx.cluster.mutations, Mutation::rule_25_3_promote_syncing));
}

bool is_requested(const Context& ctx, const Subject& s, const HostedReplica& replica) {
  const InstanceRequest* start = ctx.cluster.find_request(s.name, InstanceRequest::Kind::start);
  if (!start) start = ctx.cluster.find_drill(s.name);
  return start != nullptr && start->to == replica.host->id;
}

// Returns the best of these replicas, or nullptr: one whose host can run the VM, is reachable for
// clients and is not drained.
const HostedReplica* choose_replica(Context& ctx, const Subject& s,
                                    const std::vector<const HostedReplica*>& replicas) {
  const auto best = std::ranges::min_element(replicas, {}, [&](const HostedReplica* hosted) {
    return std::tuple(!why_cannot_start(ctx, s, *hosted->host).empty(),
                      !is_requested(ctx, s, *hosted),
                      !client_fault_on(ctx.index, s.instance, hosted->host->id).empty(),
                      s.vm && find_shortage(*hosted->host, s.instance), hosted->replica->unverified,
                      hosted->host->drain, hosted->host->degraded.has_value(),
                      !find_ready_standby(ctx, s, hosted->host->id));
  });
  return best == replicas.end() ? nullptr : *best;
}

// True when nothing is known against the content of the instance's disk on the primary.
bool is_disk_sound(const Context& ctx, const Subject& s) {
  const HostId primary = ctx.disk_record(s).host;
  return std::ranges::none_of(ctx.index.observed(s.name), [&](const Observed* seen) {
    return seen->host == primary && (seen->disk_unfit || seen->primary.own_disk_fails);
  });
}

// Returns why the instance must leave its disk for the replica; empty when it need not.
std::string promotion_reason(Context& ctx, const Subject& s) {
  const DiskRecord& record = ctx.disk_record(s);
  const std::string name = ctx.index.host_name(record.host);
  if (s.vm && !has_superseded_vm(ctx, s)) {
    if (s.vm->awaits_space) return "host " + name + " has no space for its disk";
    return s.vm->primary.own_disk_fails ? "its disk on " + name + " is failing" : "";
  }
  if (!s.copies.unknown.empty() || s.ensure != Ensure::running) return {};
  const HostView* primary = ctx.index.host(record.host);
  if (!primary) return "host " + name + " is lost";
  if (primary->state == HostState::lost) return "host " + name + " is " + describe_loss(*primary);
  if (!StateIndex::answers(*primary) || primary->maintenance) return {};
  const auto awaited =
      find_awaited_disk(ctx.cluster, ctx.index, s.desired, s.instance, record, s.copies);
  if (awaited) return awaited->retained ? "" : awaited->where;
  if (!can_restart_on_replica(ctx, s)) return {};
  if (is_requested(ctx, s, *find_promotable_replica(ctx, s)))
    return "it is to start on another host";
  if (primary->is_drained_for(s.instance)) return "host " + name + " " + describe_drain(*primary);
  const HostedReplica& replica = *find_promotable_replica(ctx, s);
  if (has_network_outage(ctx, s.instance, primary->id) &&
      client_fault_on(ctx.index, s.instance, replica.host->id).empty())
    return "host " + name + " has a network fault";
  if (may_restart_on_standby(ctx, s) && !replica.host->degraded && !replica.replica->unverified &&
      find_ready_standby(ctx, s, replica.host->id))
    return "its standby needs no boot";
  for (const Observed* disk : s.copies.disks) {
    if (const Reason lack = own_class_problem(ctx, *disk);
        disk->host == record.host && !lack.empty())
      return name + " " + lack.text;
  }
  // The capacity that is reserved for the instance on the primary is its own.
  if (ctx.reservations.has_restart_reservation(s.name)) return {};
  const std::string why = why_cannot_start(ctx, s, *primary);
  return why.empty() ? why : name + " " + why;
}

// True when the VM should keep its memory and wait, because it would lack space on that host too.
bool must_wait_for_space(Context& ctx, const Subject& s, const HostedReplica& to) {
  // The declared class may not be the replica's yet.
  const SpaceShortage* there =
      find_by(to.host->space_shortages, &SpaceShortage::storage_class, to.replica->storage_class);
  if (there && there->was_full) return true;
  if (!s.vm->awaits_space) return false;
  const HostView& from = *ctx.index.host(s.vm->host);
  if (from.maintenance) return true;
  const bool is_drained =
      from.drain != HostDrain::no && !from.shutdown_at && to.host->drain == HostDrain::no;
  if (there && there->was_tight && !is_drained &&
      (!is_full_for(from, s.instance) || there->free_bytes < space_worth_a_failover))
    return true;
  const Time until = s.vm->since + space_failover_delay;
  if (until > ctx.cluster.now) ctx.requeue(until);
  return until > ctx.cluster.now;
}

// Returns the replica that was in sync before starts that have all failed, or nullptr. A host
// records each VM in the disk's owner file before it runs, so none has written since.
// (rule 25.8: failing primary)
const HostedReplica* find_replica_after_failed_starts(const Context& ctx, const Subject& s) {
  const DiskRecord& record = ctx.disk_record(s);
  if (record.replication.state != ReplicationState::degraded || !s.copies.live.empty() ||
      !s.copies.unknown.empty() || s.copies.disks.empty() || s.ensure != Ensure::running) {
    return nullptr;
  }
  const Observed& disk = *s.copies.disks.front();
  if (disk.host != record.host || disk.incarnation != record.incarnation ||
      (!disk.disk_unfit && !needs_other_host(disk.start))) {
    return nullptr;
  }
  return find_replica_with_all_writes(ctx.cluster, ctx.index, record);
}

// True when the promotion cannot end, and the former disk is the better choice. That disk has every
// acknowledged write unless it is unfit, because no VM runs while the record is `promoting`. A disk
// on an unmounted drive is no choice, because the drive may be dead.
bool must_cancel_promotion(const Context& ctx, const Subject& s) {
  const DiskRecord& record = ctx.disk_record(s);
  const HostView* host = ctx.index.host(record.next_host);
  if (!host) return true;
  const auto on_primary = [&](const Observed* seen) {
    return seen->host == record.host && !seen->disk_unfit && own_class_problem(ctx, *seen).empty();
  };
  const bool can_return = std::ranges::any_of(s.copies.live, on_primary) ||
                          std::ranges::any_of(s.copies.disks, on_primary);
  const bool is_lost = host->state == HostState::lost;
  if (!is_lost && !promotion_keeps_failing(ctx.cluster, record)) return false;
  if (!record.restore.empty()) return true;  // A user wants another disk than either copy.
  if (is_lost) return can_return;
  // A replica that is no longer listed may only have been moved, and must not yield to such a disk.
  const auto is_unfit = [&](const Observed* seen) {
    return seen->host == record.host && seen->disk_unfit;
  };
  if (!can_return && std::ranges::any_of(s.copies.disks, is_unfit)) return false;
  const bool may_hide_replica =
      host->unreadable_files.contains(s.name) || host->capacity.has_unavailable_class();
  if (!can_return && may_hide_replica) return false;
  return can_return || std::ranges::none_of(host->replicas, [&](const Replica& replica) {
           return replica.instance == s.name && replica.generation == record.replication.promoted;
         });
}

Decision continue_promotion(Context& ctx, const Subject& s) {
  const DiskRecord& record = ctx.disk_record(s);
  if (!s.copies.live.empty()) {
    const Observed& vm = *s.copies.live.front();
    return ctx.emit(s.name, vm.host, StopVm{vm.incarnation, Duration::zero(), false},
                    "its replica on " + ctx.index.host_name(record.next_host) + " takes over");
  }
  if (!s.copies.unknown.empty()) {
    return ctx.wait(s.name, ReasonCode::host_unreachable, s.copies.unknown);
  }
  const HostView* host = ctx.index.host(record.next_host);
  if (host->state == HostState::lost) {
    const bool is_data_safe = has_current_replica_in_reach(ctx, s);
    return ctx.block_for_disk(
        s.name,
        "its replica was being promoted on " + host->name +
            ", which is lost. Bring back that host or " + ctx.index.host_name(record.host) +
            (is_data_safe ? ". It also starts as soon as its other replica is available"
                          : ", or give up that copy: agentctl disk abandon " + s.name.value),
        !is_data_safe);
  }
  const HostView* primary = ctx.index.host(record.host);
  std::string reason = "it takes over from the disk on " + ctx.index.host_name(record.host);
  if (primary && has_network_outage(ctx, s.instance, primary->id))
    reason = "host " + primary->name + " has a network fault";
  if (primary && primary->is_drained_for(s.instance))
    reason = "host " + primary->name + " " + describe_drain(*primary);
  if (primary && primary->state == HostState::lost)
    reason = "host " + primary->name + " " + describe_loss(*primary);
  if (record.host == HostId{}) reason = "no host has its disk";
  Replicate step{Replicate::Step::promote, record.replication.promoted};
  // See rule 25.10 (damaged or outdated disks).
  step.hurries = !primary || !StateIndex::answers(*primary);
  return ctx.emit(s.name, host->id, std::move(step), std::move(reason));
}

}  // namespace

const HostedReplica* find_promotable_replica(Context& ctx, const Subject& s) {
  const ReplicationRecord& record = ctx.disk_record(s).replication;
  std::vector<const HostedReplica*> found;
  for (const RecordedReplica& recorded : record.replicas) {
    const HostedReplica* hosted = find_replica(ctx.index, s.name, recorded);
    if (hosted &&
        (recorded.in_sync || has(ctx.cluster.mutations, Mutation::rule_25_3_promote_syncing)) &&
        StateIndex::answers(*hosted->host)) {
      found.push_back(hosted);
    }
  }
  return choose_replica(ctx, s, found);
}

bool promotion_keeps_failing(const ClusterState& cluster, const DiskRecord& record) {
  const Failure* failure =
      cluster.failure_of(record.instance, record.next_host, Replicate{Replicate::Step::promote});
  return failure && failure->count >= promotions_max;
}

std::string why_cannot_start(Context& ctx, const Subject& s, const HostView& host) {
  if (host.maintenance) return "is in maintenance";
  if (host.shutdown_at) return describe_drain(host);
  if (ctx.cluster.losing_quorum) return "is about to lose quorum";
  if (is_full_for(host, s.instance)) return "has no free disk space";
  if (!pool_rank(s.instance, host)) return "is not in its pool";
  // After a larger failure than the reserve covers, only as many replicas are promoted as can run.
  FreeCapacity capacity = capacity_for_local_restart(*ctx.ledger().of(host.id));
  if (const DiskRecord& record = ctx.disk_record(s);
      host.id != record.host && host.id != record.next_host)
    capacity.hold(ctx.ledger().reserve(host.id).promoting());
  const Reason why = why_host_cannot_run(capacity, s.instance);
  return why.empty() ? ctx.ledger().storage_problem(s.instance, host).text : why.text;
}

bool has_superseded_vm(const Context& ctx, const Subject& s) {
  const DiskRecord& record = ctx.disk_record(s);
  return s.vm && record.host != HostId{} && s.vm->host != record.host &&
         s.vm->host != record.next_host;
}

bool can_restart_on_replica(Context& ctx, const Subject& s) {
  if (!is_in_sync(ctx, ctx.disk_record(s).replication)) return false;
  const HostedReplica* replica = find_promotable_replica(ctx, s);
  return replica && !replica->host->is_drained_for(s.instance) &&
         why_cannot_start(ctx, s, *replica->host).empty();
}

Decision promote_replica(Context& ctx, ImageDistribution& images, const Subject& s) {
  DiskRecords& records = ctx.ledger().records();
  const ReplicationRecord replication = records.of(s.instance).replication;
  if (s.desired.resource->ensure == Ensure::absent) return Decision::pass();
  if (replication.state == ReplicationState::promoting) {
    // No VM has run since the other replicas were in sync, so any of them can take over instead.
    const HostView* host = ctx.index.host(replication.replica);
    if (!host || host->state == HostState::lost ||
        promotion_keeps_failing(ctx.cluster, ctx.disk_record(s))) {
      if (const HostedReplica* other = find_promotable_replica(ctx, s))
        begin_promotion(ctx.cluster, ctx.index, records.edit(s.instance), *other);
    }
    if (!must_cancel_promotion(ctx, s)) return continue_promotion(ctx, s);
    degrade(ctx.cluster, ctx.index, records.edit(s.instance));
    records.edit(s.instance).next_host = {};
    return ctx.wait(
        s.name, ReasonCode::action_in_progress,
        "canceling the promotion of its replica on " + ctx.index.host_name(replication.replica));
  }
  if (const HostedReplica* replica = find_replica_after_failed_starts(ctx, s);
      replica && !ctx.cluster.maintenance && why_cannot_start(ctx, s, *replica->host).empty()) {
    begin_promotion(ctx.cluster, ctx.index, records.edit(s.instance), *replica);
    return continue_promotion(ctx, s);
  }
  if (!is_in_sync(ctx, replication)) return Decision::pass();
  const std::string why = promotion_reason(ctx, s);
  if (why.empty()) return Decision::pass();
  if (const Decision decision = ctx.block_in_mass_failure(s)) return decision;
  const HostedReplica* replica = find_promotable_replica(ctx, s);
  if (!replica) return Decision::pass();  // The instance waits for whichever host returns first.
  if (s.vm && must_wait_for_space(ctx, s, *replica)) return Decision::pass();
  // A VM that still exists must not wait for a transfer, which may never succeed. Its replica's
  // host gets the image in a later step.
  if (!s.vm) {
    if (const Decision decision = images.fetch_for_disk(s, *replica->host)) return decision;
  }
  // The promotion would tie the instance to a host that cannot run it, though its own may return.
  if (const std::string lacks = why_cannot_start(ctx, s, *replica->host); !lacks.empty()) {
    if (s.vm) return Decision::pass();
    return ctx.block(s.name, ReasonCode::no_eligible_host,
                     why + ", and its replica is on " + replica->host->name + ", which " + lacks);
  }
  if (ctx.cluster.maintenance) {
    if (s.vm || s.ensure != Ensure::running) return Decision::pass();
    return ctx.block(s.name, ReasonCode::maintenance,
                     why + ". Its replica on " + replica->host->name + " has its data, but " +
                         cluster_maintenance_text);
  }
  if (!find_ready_standby(ctx, s, replica->host->id)) {
    if (const Decision decision = delay_failover(ctx, s)) return decision;
  }
  if (s.vm && s.vm->awaits_space && ctx.index.host(s.vm->host)->drain != HostDrain::no) {
    ctx.plan.leaving.push_back(
        {.instance = s.name,
         .host = s.vm->host,
         .state = Leaving::State::in_progress,
         .reason = "it is paused for lack of disk space, and restarts on its replica"});
    ctx.plan.leaving.back().why_restarted = "it is paused for lack of disk space";
  }
  begin_promotion(ctx.cluster, ctx.index, records.edit(s.instance), *replica,
                  is_disk_sound(ctx, s));
  return continue_promotion(ctx, s);
}

}  // namespace cierzo::reconciler
