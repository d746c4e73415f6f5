#include "resources/reconciler/replication/relocation.hpp"

#include <algorithm>
#include <span>

#include "resources/reconciler/instances/growth.hpp"
#include "resources/reconciler/replication/sync.hpp"
#include "resources/reconciler/snapshots/steps.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::reconciler {
namespace {

// A sync that fails can stall the guest, so each further failure adds this much to the pause.
constexpr int relocation_failures_tolerated = 2;
constexpr Duration relocation_retry_step = std::chrono::hours(1);
// The share is of the new host's disk space.
constexpr std::uint64_t relocation_spare_percent = 10;

// Leaves out the surplus replica of a move.
std::span<const RecordedReplica> regular_replicas(const Context& ctx, const Subject& s) {
  const auto& all = ctx.disk_record(s).replication.replicas;
  return {all.data(),
          std::min(all.size(), static_cast<std::size_t>(s.instance.replication.copies - 1))};
}

// True when `needed` does not fit beside the VMs that the host has had for `age`. Unlike the free
// memory of a report, this does not vary with caches and other programs.
bool is_overbooked(const Context& ctx, const HostView& host, Footprint needed, Duration age = {}) {
  for (const Observed& seen : ctx.cluster.observed) {
    if (seen.host == host.id && seen.presence == Presence::present &&
        (age == Duration{} || seen.since + age <= ctx.cluster.now)) {
      needed =
          needed + Footprint{seen.spec.memory_kib + host.capacity.vm_overhead_kib, seen.spec.vcpus};
    }
  }
  return needed.memory_kib > host.capacity.memory_total_kib ||
         needed.cpus > host.capacity.cpus_total;
}

// True when a promotion on the host could fail. The ledger would count a start in flight twice.
bool lacks_reserve(const Context& ctx, const Subject& s, const HostView& host, Duration age = {}) {
  const PromotionReserve& reserve = ctx.ledger().reserve(host.id);
  const Footprint needed =
      reserve.standbys() + reserve.needed_after_loss_of(*ctx.index.host(s.vm->host));
  const HostCapacity& has = host.capacity;
  return host.inventory_known &&
         (needed.memory_kib > std::max(has.memory_free_kib, has.memory_returning_kib) ||
          needed.cpus > has.cpus_free) &&
         is_overbooked(ctx, host, needed, age);
}

// True when the host's zone has a copy besides the one on `except`.
bool has_copy_in_zone(const Context& ctx, const Subject& s, const HostView& host, HostId except) {
  const auto is_there = [&](const RecordedReplica& recorded) {
    const HostView* other = ctx.index.host(recorded.host);
    return recorded.host != except && other && shares_zone(host, *other);
  };
  return ctx.ledger().has_zones() && (shares_zone(host, *ctx.index.host(s.vm->host)) ||
                                      std::ranges::any_of(regular_replicas(ctx, s), is_there));
}

bool is_worth_a_move(const Context& ctx, const Subject& s, const HostView& from, const HostView& to,
                     bool is_full) {
  const bool was_apart = !has_copy_in_zone(ctx, s, from, from.id);
  const bool is_apart = !has_copy_in_zone(ctx, s, to, from.id);
  return was_apart == is_apart ? is_full : is_apart;
}

// A replica that has caught up lacks the snapshots from its absence. Only a new one gets them.
bool lacks_snapshots(const Context& ctx, const Subject& s, const HostView& host) {
  const RecordedReplica* replica = replica_on(ctx.disk_record(s).replication, host.id);
  const auto is_missing = [&](const std::string& id) {
    return std::ranges::none_of(host.snapshot_holders, [&](const SnapshotHolder& holder) {
      return holder.replica == replica->generation && holder.instance == s.name &&
             holder.snapshots.contains(id);
    });
  };
  return replica && std::ranges::any_of(snapshots_to_copy(ctx, s), is_missing);
}

// No disk grows and no snapshot is deleted during a sync, and the guest may need the space now.
bool needs_disk_without_sync(const Context& ctx, const Subject& s) {
  const auto grown = pending_growth(ctx.cluster, s.desired, s.instance, *s.vm);
  return (grown && grown->disk_sizes != s.vm->spec.disk_sizes) || s.vm->awaits_space;
}

}  // namespace

const HostView* find_replaced_replica(const Context& ctx, const Subject& s) {
  const RecordedReplica& surplus = ctx.disk_record(s).replication.replicas.back();
  const HostView& to = *ctx.index.host(surplus.host);
  if (lacks_reserve(ctx, s, to) || (!surplus.in_sync && needs_disk_without_sync(ctx, s)))
    return nullptr;
  const HostView* found = nullptr;
  for (const RecordedReplica& replica : regular_replicas(ctx, s)) {
    const HostView& from = *ctx.index.host(replica.host);
    // This is easier to meet than lacks_reserve(), so that no glitch wastes hours of copying.
    const PromotionReserve& reserve = ctx.ledger().reserve(from.id);
    const bool is_full =
        !from.inventory_known ||
        is_overbooked(ctx, from,
                      reserve.due() + reserve.needed_after_loss_of(*ctx.index.host(s.vm->host)));
    if (!is_worth_a_move(ctx, s, from, to, is_full || lacks_snapshots(ctx, s, from))) continue;
    if (lacks_reserve(ctx, s, from)) return &from;
    if (!found || has_copy_in_zone(ctx, s, from, from.id)) found = &from;
  }
  return found;
}

const HostView* Relocations::find_replica_to_move(const Subject& s, Duration delay) {
  const HostView* found = nullptr;
  for (const RecordedReplica& replica : regular_replicas(ctx_, s)) {
    const HostView* host = ctx_.index.host(replica.host);
    if (!host || !StateIndex::answers(*host) || host->maintenance) return nullptr;
    const bool is_beside_copy = has_copy_in_zone(ctx_, s, *host, host->id);
    const bool is_full = lacks_reserve(ctx_, s, *host);
    const bool is_deficient = is_beside_copy || lacks_snapshots(ctx_, s, *host);
    if (!is_full && !is_deficient) continue;
    if (!is_deficient && !lacks_reserve(ctx_, s, *host, delay))
      ctx_.requeue(ctx_.cluster.now + delay / 4);
    else if (!found || is_full)
      found = host;
  }
  return found && may_begin(s, delay) ? found : nullptr;
}

bool Relocations::allows_move(const Subject& s, const HostView& from, const HostView& to) {
  const std::string& storage = s.instance.storage_class;
  const std::uint64_t spare =
      to.capacity.space_of(storage).total_bytes / 100 * relocation_spare_percent;
  return !syncing_hosts().contains(to.id) && !to.misses_commands &&
         !find_shortage(to, s.instance) &&
         disk_space_problem(*ctx_.ledger().of(to.id), storage, replica_bytes(s) + spare).empty() &&
         is_worth_a_move(ctx_, s, from, to, true) &&
         (!has_copy_in_zone(ctx_, s, to, from.id) || lacks_reserve(ctx_, s, from));
}

std::set<HostId>& Relocations::syncing_hosts() {
  if (busy_) return *busy_;
  busy_.emplace();
  for (const auto& [name, record] : ctx_.cluster.disk_records) {
    const RecordedReplica* syncing = syncing_replica(record.replication);
    const HostView* primary = syncing ? ctx_.index.host(record.host) : nullptr;
    if (primary && primary->state != HostState::lost) busy_->insert({record.host, syncing->host});
  }
  // The reserve counts a replaced replica until it is dropped, so one move too many would begin.
  for (const DesiredResource& desired : ctx_.cluster.desired) {
    for (const Instance& instance : desired.instances) {
      const DiskRecord* record = find_value(ctx_.cluster.disk_records, instance.name);
      if (record && std::ssize(record->replication.replicas) >= instance.replication.copies &&
          ctx_.index.may_run(instance.name))
        busy_->insert(record->host);
    }
  }
  return *busy_;
}

bool Relocations::may_begin(const Subject& s, Duration delay) {
  const ClusterState& cluster = ctx_.cluster;
  const HostView& primary = *ctx_.index.host(s.vm->host);
  // The hosts are full only until a rebooting one is back.
  const auto is_in_transition = [](const HostView& host) {
    return host.drained_for_reboot || host.shutdown_at || host.state == HostState::unreachable;
  };
  if (syncing_hosts().contains(primary.id) || primary.degraded || primary.maintenance ||
      cluster.maintenance || cluster.network_maintenance || cluster.move ||
      cluster.jobs.backing_up.contains(s.instance.resource) ||
      (cluster.jobs.snapshots && cluster.jobs.snapshots->busy.contains(s.instance.resource)) ||
      std::ranges::any_of(cluster.hosts, is_in_transition) || needs_disk_without_sync(ctx_, s))
    return false;
  const Failure& failure = s.vm->replication;
  Time until = s.vm->primary.since + delay;
  if (failure.count > 0) {
    const int excess = std::max(failure.count - relocation_failures_tolerated, 0);
    until = std::max(until, failure.last + delay + excess * relocation_retry_step);
  }
  if (until > cluster.now) ctx_.requeue(until);
  return until <= cluster.now;
}

}  // namespace cierzo::reconciler
