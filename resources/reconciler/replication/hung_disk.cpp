#include "resources/reconciler/replication/hung_disk.hpp"

#include <algorithm>

#include "resources/reconciler/replication/failover.hpp"
#include "resources/reconciler/steps/dependencies.hpp"
#include "resources/reconciler/steps/start.hpp"
#include "resources/reconciler/steps/storage/data_protection.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::reconciler {
namespace {

// StateIndex has only the first command of an instance, and several can wait for a hung disk.
template <class Work>
const Action* find_sent_to(const Context& ctx, const Observed& seen) {
  for (const InFlight& sent : ctx.cluster.in_flight) {
    const Action& action = sent.action;
    if (std::holds_alternative<Work>(action.work) && action.on == seen.host &&
        action.instance == seen.name)
      return &action;
  }
  return nullptr;
}

// Returns why the VM must not be killed, whatever its replicas are; empty if it may.
std::string why_not_fenced(const Context& ctx, const Subject& s, const Observed& seen) {
  if (ctx.cluster.maintenance || ctx.cluster.network_maintenance ||
      ctx.index.host(seen.host)->maintenance)
    return "failover is suspended during maintenance";
  if (seen.external_disks || !s.instance.external_disks.empty())
    return "it may still write to its external disks";
  return find_sent_to<StartVm>(ctx, seen) ? "its start has not ended" : "";
}

// Makes the record `promoting`, or returns why no replica can take over.
// (rule 37.2: record before kill)
std::string promote_from_hung_disk(Context& ctx, const Subject& s) {
  const DiskRecord& record = ctx.disk_record(s);
  if (record.replication.state == ReplicationState::promoting) {
    const HostView* next = ctx.index.host(record.next_host);
    if (next && StateIndex::answers(*next)) return {};
    if (!next || next->state != HostState::lost) return "the host of its replica does not respond";
  }
  const HostedReplica* replica = find_promotable_replica(ctx, s);
  if (!replica)
    return has(ctx.cluster.mutations, Mutation::rule_37_2_no_replica)
               ? ""
               : "no working host has a replica that is in sync";
  // Storage that both hosts share does not return to both at the same instant.
  if (replica->host->disk_health.recovering)
    return "the disk of " + replica->host->name + ", which has its replica, has just hung too";
  // The arrival of a live migration holds the capacity, and is discarded after the fencing.
  const bool arrives =
      std::ranges::count(s.copies.arrivals, replica->host->id, &Observed::host) > 0;
  if (const std::string lacks = why_cannot_start(ctx, s, *replica->host);
      !lacks.empty() && !arrives)
    return "its replica is on " + replica->host->name + ", which " + lacks;
  begin_promotion(ctx.cluster, ctx.index, ctx.ledger().records().edit(s.instance), *replica, false);
  return {};
}

// A stateless VM may still serve from its memory, so it is killed only if a new one can serve at
// once. Takes the capacity for that one, or returns why there will be none.
// (rule 37.6: hung stateless VMs)
std::string reserve_replacement(Context& ctx, const Subject& s, const Observed& seen) {
  if (has_volumes_or_snapshots(*ctx.index.host(seen.host), s.instance))
    return "it would lose its volumes or snapshots";
  if (ctx.mass_failure.is_active) return "mass-failure protection is active";
  if (ctx.cluster.losing_quorum) return losing_quorum_text;
  if (ctx.cluster.releases.contains(s.name)) return "it was stateful until recently";
  if (find_sent_to<MigrateVm>(ctx, seen) || s.copies.left || seen.arrival != Arrival::no ||
      !s.copies.arrivals.empty() || find_disk_to_remove(ctx, s) ||
      std::ranges::any_of(s.copies.live, [&](const Observed* vm) { return vm != &seen; }) ||
      ctx.index.observed(s.name).size() > s.copies.tried.size() + 1)
    return "another host may have a copy of it";
  for (const HostView& host : ctx.cluster.hosts) {
    const bool is_away = host.state == HostState::lost || host.state == HostState::stopped;
    if ((!host.inventory_known && !is_away) || &host == s.copies.unfenced)
      return why_unreachable(host);
  }
  if (const RoleName* role = Dependencies(ctx).find_unready_dependency(s))
    return "it starts after the role " + role->value + ", which is not ready";
  PlacementRequest request = placement_request(ctx, s);
  request.avoid = seen.host;
  const HostView* next = place(request, ctx.ledger()).host;
  if (!next) return "no other host has its image and room for it";
  if (next->disk_health.recovering || next->disk_health.failing)
    return "the disk of " + next->name + " has just failed too";
  if (failed_start(s.copies.tried, next->id)) return "its last start on " + next->name + " failed";
  ctx.ledger().take(next->id, s.instance);
  return {};
}

}  // namespace

Decision fail_over_from_hung_disk(Context& ctx, const Subject& s) {
  const bool is_replicated = storage_traits(s.instance.disk).replicated;
  const bool is_replaced =
      !is_replicated && may_restart_on_empty_disk(s.instance) && !s.copies.launch;
  if ((!is_replicated && (!is_replaced || s.copies.unknown.empty())) || s.ensure != Ensure::running)
    return Decision::pass();
  for (const Observed* seen : ctx.index.observed(s.name)) {
    const HostView& host = *ctx.index.host(seen->host);
    const bool is_suspended = is_in_suspended_class(host, *seen);
    if (host.state != HostState::online || (!host.disk_health.hung && !is_suspended) ||
        host.disk_health.fenced.contains(s.name)) {
      continue;
    }
    // An older VM or disk on such a host would keep the instance from starting too.
    const DiskRecord& record = ctx.disk_record(s);
    const bool has_left = seen == s.copies.left &&
                          (seen->outgoing_migration.to == record.host ||
                           !replicas_handed_over(record, seen->outgoing_migration.to).empty());
    const bool is_primary = host.id == record.host && !has_left;
    const bool is_superseded =
        (has_left || seen->incarnation < record.incarnation) && host.id != record.next_host;
    if (is_replicated && !is_primary && (!is_superseded || s.copies.unknown.empty())) continue;
    if (is_replaced && seen->presence == Presence::absent && !seen->has_local_disk) continue;
    // A VM in another storage class still serves.
    if (host.disk_health.hung && host.disk_health.working_classes.contains(seen->storage_class) &&
        seen->presence != Presence::absent && seen->run == RunState::running && !is_superseded &&
        record.replication.state != ReplicationState::promoting)
      continue;
    const std::string fault =
        is_suspended ? describe_suspension(host, *seen) : why_unreachable(host);
    std::string why = why_not_fenced(ctx, s, *seen);
    if (why.empty() && is_replaced) why = reserve_replacement(ctx, s, *seen);
    if (const Action* sent = find_sent_to<FenceVm>(ctx, *seen)) return ctx.wait_for_command(*sent);
    if (why.empty() && is_replicated && is_primary) why = promote_from_hung_disk(ctx, s);
    if (why.empty() && has(ctx.cluster.mutations, Mutation::rule_37_3_unfenced)) continue;
    if (why.empty()) return ctx.emit(s.name, host.id, FenceVm{seen->incarnation}, fault);
    if (s.copies.unknown.empty()) continue;
    return ctx.block(s.name, ReasonCode::disk_unavailable,
                     fault + ", and the VM cannot fail over: " + why);
  }
  return Decision::pass();
}

// The test write alone can fail for one bad sector.
bool has_dead_disk(const HostView& host, const Observed& seen) {
  return host.disk_health.failing && !storage_traits(seen.disk).redundant && seen.had_io_error;
}

std::string describe_dead_disk(const HostView& host) {
  return "its disk on " + host.name + " returns I/O errors";
}

Decision stop_vm_on_dead_disk(Context& ctx, const Subject& s) {
  const Observed& vm = *s.vm;
  const HostView& host = *ctx.index.host(vm.host);
  if (!has_dead_disk(host, vm) || !may_restart_on_empty_disk(s.instance) ||
      !why_not_fenced(ctx, s, vm).empty() || !reserve_replacement(ctx, s, vm).empty())
    return Decision::pass();
  // The guest could not shut down without its disk.
  return ctx.emit(s.name, vm.host, StopVm{vm.incarnation}, describe_dead_disk(host));
}

}  // namespace cierzo::reconciler
