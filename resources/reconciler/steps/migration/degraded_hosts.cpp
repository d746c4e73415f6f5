#include "resources/reconciler/steps/migration/degraded_hosts.hpp"

#include "resources/model/restart_policy.hpp"
#include "resources/reconciler/snapshots/copies.hpp"
#include "resources/reconciler/steps/migration/evacuation.hpp"
#include "resources/reconciler/steps/migration/network_faults.hpp"

namespace cierzo::reconciler {
namespace {

// This leaves one attempt to a later drain, which restarts the VM after the third failure.
constexpr int automatic_migrations_max = 2;

bool has_sole_snapshots(const Context& ctx, const Subject& s, HostId host) {
  const auto& known = ctx.cluster.jobs.snapshots;
  if (known ? known->names.empty() : !ctx.cluster.lacks_records) return false;
  const SnapshotCopies copies =
      find_snapshot_copies(ctx.cluster, ctx.index, s.instance, ctx.disk_record(s));
  return !find_snapshots_on(ctx.cluster, copies, host, std::nullopt).only_there.empty();
}

// A move would cancel the backup, which may have taken hours. A replica does not wait, because it
// slows down a VM on a healthy host.
bool move_awaits_backup(const Context& ctx, const Subject& s, const HostView& from) {
  return ctx.cluster.jobs.backing_up.contains(s.instance.resource) && !from.disk_health.failing;
}

bool is_among_degraded_moves(const Context& ctx, const Subject& s) {
  const HostView* host = s.vm ? ctx.index.host(s.vm->host) : nullptr;
  return host && host->moves == DegradedMoves::all;
}

// Returns why no live migration is attempted; empty if one is.
std::string why_vm_stays_degraded(const Context& ctx, const Subject& s) {
  if (stalls_transfers(*ctx.index.host(s.vm->host)))
    return "the fault of its host would stall a live migration";
  if (const Failure& failure = s.vm->outgoing_migration.failure;
      failure.count >= automatic_migrations_max)
    return "live migration failed " + counted(failure.count, "time") + ": " + brief(failure.error);
  if (move_awaits_backup(ctx, s, *ctx.index.host(s.vm->host)) &&
      !ctx.index.in_flight<MigrateVm>(s.name))
    return "waiting for the end of a backup; see: agentctl job list";
  return has_sole_snapshots(ctx, s, s.vm->host) ? "it would leave snapshots behind" : "";
}

// A guest gets no commands during a live migration, so its services would be down for all of it.
bool is_starting_services(const Context& ctx, const Subject& s) {
  const Observed& vm = *s.vm;
  if (!needs_guest_commands(s.desired, s.instance) || vm.readiness == Readiness::unresponsive ||
      ctx.cluster.now >= vm.since + usual_boot_time || vm.configure.count > 0)
    return false;
  for (std::size_t i = 0; i < s.instance.roles.size(); ++i) {
    const RoleObserved& seen = role_of(vm, s.role(i).name);
    if (s.role(i).start && seen.configured_digest.empty() && seen.start.count == 0) return true;
  }
  return vm.network_digest.empty();
}

}  // namespace

bool replica_leaves_degraded_host(const Context& ctx, const Subject& s, const HostView& host) {
  return host.moves != DegradedMoves::none && !has_sole_snapshots(ctx, s, host.id);
}

bool vm_leaves_degraded_host(const Context& ctx, const Subject& s) {
  return is_among_degraded_moves(ctx, s) && why_vm_stays_degraded(ctx, s).empty();
}

Decision leave_degraded_host(Context& ctx, LiveMigration& migrations, const Subject& s) {
  if (!is_among_degraded_moves(ctx, s) || has_lost_uplink(ctx, s) ||
      !evacuation_reason(ctx, s, *s.vm).empty()) {
    return Decision::pass();
  }
  const std::string why = why_vm_stays_degraded(ctx, s);
  if (why.empty() && is_starting_services(ctx, s)) {
    ctx.requeue(s.vm->since + usual_boot_time);
    ctx.plan.leaving.push_back({.instance = s.name,
                                .host = s.vm->host,
                                .state = Leaving::State::waiting,
                                .reason = "waiting for its services to start",
                                .live = true});
    return Decision::pass();
  }
  if (why.empty())
    return migrations.migrate_or_stay(s,
                                      "host " + ctx.index.host_name(s.vm->host) + " is degraded");
  ctx.plan.leaving.push_back(
      {.instance = s.name, .host = s.vm->host, .state = Leaving::State::blocked, .reason = why});
  return Decision::pass();
}

}  // namespace cierzo::reconciler
