#include "resources/reconciler/replication/relocation.hpp"

#include <algorithm>

#include "resources/reconciler/steps/migration/degraded_hosts.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::reconciler {
namespace {

// A sync that fails can stall the guest, so one that is not needed is then tried rarely.
constexpr int relocation_failures_max = 3;
constexpr Duration relocation_retry_interval = std::chrono::hours(1);

// It uses the report, because the ledger counts a start in flight twice. A new replica must pass a
// stricter test, so that a replica does not move back and forth.
bool lacks_reserve(const Context& ctx, const Subject& s, const HostView& host) {
  const PromotionReserve& reserve = ctx.ledger().reserve(host.id);
  const Footprint needed = reserve.standbys() + reserve.loss_of(*ctx.index.host(s.vm->host));
  const HostCapacity& has = host.capacity;
  return needed.memory_kib > std::max(has.memory_free_kib, has.memory_returning_kib) ||
         needed.cpus > has.cpus_free;
}

// True when the host's zone has a current copy besides the one on `except`.
bool has_copy_in_zone(const Context& ctx, const Subject& s, const HostView& host, HostId except) {
  const auto is_there = [&](const RecordedReplica& one) {
    const HostView* other = ctx.index.host(one.host);
    return one.in_sync && one.host != except && other && shares_zone(host, *other);
  };
  return ctx.ledger().has_zones() &&
         (shares_zone(host, *ctx.index.host(s.vm->host)) ||
          std::ranges::any_of(ctx.record(s).replication.replicas, is_there));
}

}  // namespace

const HostView* find_misplaced_replica(const Context& ctx, const Subject& s) {
  const HostView* found = nullptr;
  for (const RecordedReplica& replica : ctx.record(s).replication.replicas) {
    const HostView* host = ctx.index.host(replica.host);
    if (!replica.in_sync || !host || host->maintenance) continue;
    const bool is_full = host->inventory_known && lacks_reserve(ctx, s, *host);
    if (!is_full && !has_copy_in_zone(ctx, s, *host, host->id)) continue;
    if (has_sole_snapshots(ctx, s, host->id)) continue;
    if (is_full) return host;
    found = host;  // The newest has the fewest snapshots.
  }
  return found;
}

bool is_better_for_replica(const Context& ctx, const Subject& s, const HostView& from,
                           const HostView& to) {
  return !has_copy_in_zone(ctx, s, to, from.id) ||
         (has_copy_in_zone(ctx, s, from, from.id) && lacks_reserve(ctx, s, from));
}

std::set<HostId>& RelocationTurns::busy(const Context& ctx) {
  if (busy_) return *busy_;
  busy_.emplace();
  for (const auto& [name, record] : ctx.cluster.disk_records) {
    if (syncing_replica(record.replication)) busy_->insert(record.host);
  }
  return *busy_;
}

bool RelocationTurns::may_begin(Context& ctx, const Subject& s) {
  const ClusterState& cluster = ctx.cluster;
  const HostView& primary = *ctx.index.host(s.vm->host);
  // The hosts are full only until a rebooting one is back.
  const auto is_in_transition = [](const HostView& host) {
    return host.drained_for_reboot || host.shutdown_at || host.state == HostState::unreachable;
  };
  if (busy(ctx).contains(primary.id) || primary.degraded || primary.maintenance ||
      cluster.maintenance || cluster.network_maintenance || cluster.move ||
      cluster.backing_up.contains(s.instance.resource) ||
      (cluster.snapshots && cluster.snapshots->busy.contains(s.instance.resource)) ||
      std::ranges::any_of(cluster.hosts, is_in_transition))
    return false;
  const Time retry = s.vm->replication.last + relocation_retry_interval;
  if (s.vm->replication.count <= relocation_failures_max || retry <= cluster.now) return true;
  ctx.requeue(retry);
  return false;
}

}  // namespace cierzo::reconciler
