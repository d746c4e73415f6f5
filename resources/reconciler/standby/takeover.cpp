#include "resources/reconciler/standby/takeover.hpp"

#include <algorithm>

#include "resources/desired/standby/support.hpp"
#include "resources/reconciler/instances/rescue.hpp"
#include "resources/reconciler/steps/dependencies.hpp"
#include "resources/reconciler/steps/start.hpp"
#include "resources/reconciler/steps/storage/data_protection.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::reconciler {
namespace {

// The files of a mount point are on the root disk until a VM has mounted its volume.
// (rule 29.4: stateful takeover)
bool may_replace_root_disk(const Context& ctx, const Subject& s) {
  if (!s.instance.stateful || has(ctx.cluster.mutations, Mutation::rule_29_4_unmounted))
    return true;
  return std::ranges::all_of(s.instance.volumes, [&](const auto& volume) {
    return ctx.disk_record(s).volumes.contains(volume.first);
  });
}

// A snapshot would end with the retention of the root disk that a takeover replaces.
bool has_disk_with_snapshots(const Context& ctx, const Subject& s) {
  const auto is_its_disk = [&](const SnapshotHolder& holder) {
    return holder.instance == s.name && holder.retained.empty() &&
           std::ranges::any_of(holder.snapshots,
                               [](const auto& entry) { return entry.second.volumes.contains(""); });
  };
  return std::ranges::any_of(ctx.cluster.hosts, [&](const HostView& host) {
    return std::ranges::any_of(host.snapshot_holders, is_its_disk);
  });
}

}  // namespace

std::string why_no_standby(const Context& ctx, const Subject& s) {
  if (!s.instance.standby) return "no longer declared";
  if (s.ensure == Ensure::absent) return "the resource is being deleted";
  if (s.ensure == Ensure::stopped) return "the instance is stopped";
  if (s.copies.launch) return "the instance is in a cloud";
  // A takeover would replace the root disk that is being repaired.
  if (is_being_rescued(ctx, s)) return "the instance is in rescue";
  if (std::string why = standby_conflict(s.instance); !why.empty()) return why;
  if (std::string why = standby_storage_obstacle(s.instance); !why.empty()) return why;
  // The next VM must boot from the root disk that the administrator has asked for.
  const DiskRecord& record = ctx.disk_record(s);
  const auto& snapshots = ctx.cluster.jobs.snapshots;
  const Rollback* rollback =
      snapshots ? find_value(snapshots->rollbacks, s.instance.resource) : nullptr;
  const bool is_replaced =
      !record.restore.empty() || record.reset || (rollback && rollback->covers(s.name));
  return is_replaced ? "the instance's disk is being replaced" : "";
}

std::string why_unusable(const Context& ctx, const Subject& s, const HostedStandby& hosted) {
  const HostView& host = *hosted.host;
  const Standby& standby = *hosted.standby;
  if (std::string why = why_no_standby(ctx, s); !why.empty()) return why;
  if (standby.state == Standby::State::failed)
    return brief(standby.error.empty() ? "it has failed" : standby.error);
  if (is_from_deleted_resource(s.instance, standby.incarnation))
    return "it is left from a deleted resource";
  if (standby.spec != s.instance.spec)
    return "outdated: " + spec_difference(standby.spec, s.instance.spec);
  // Declared interfaces are part of the spec, and their address may be a DHCP lease.
  if (s.instance.interfaces.empty() &&
      (standby.address != s.instance.address || standby.mac != s.instance.mac))
    return "outdated: the address has changed";
  if (host.drain != HostDrain::no) return "host " + host.name + " " + describe_drain(host);
  if (!pool_rank(s.instance, host)) return host.name + " is not in its pool";
  if (!s.vm) return {};
  if (!needs_replica_host(s.instance)) {
    const std::string why = ctx.ledger().affinity().describe_violated_rule(s.instance, host.id);
    return why.empty() ? why : host.name + " " + why;
  }
  // A restart or a resize drops the replicas for a moment, and they usually return to their hosts.
  const ReplicationRecord& record = ctx.disk_record(s).replication;
  const bool has_moved = has_replica(record) && !replica_on(record, host.id);
  return has_moved ? "the replica is on another host" : "";
}

const Action* find_standby_command(const Context& ctx, const InstanceName& name, HostId on) {
  for (const InFlight& command : ctx.cluster.in_flight) {
    const Action& action = command.action;
    if (!is_for_standby(action.work) || action.instance != name) continue;
    // PrepareStandby delays nothing.
    if (std::holds_alternative<PrepareStandby>(action.work)) continue;
    const HostView* host = ctx.index.host(action.on);
    if (host && StateIndex::answers(*host) && (on == HostId{} || on == action.on)) return &action;
  }
  return nullptr;
}

bool may_restart_on_standby(const Context& ctx, const Subject& s) {
  // The user of a drill has accepted what a failover costs.
  if (!s.vm && ctx.cluster.find_drill(s.name)) return s.instance.standby;
  const auto& move = ctx.cluster.move;
  return s.instance.standby && (s.instance.stateful || s.instance.volumes.empty()) &&
         may_replace_root_disk(ctx, s) && !ctx.cluster.jobs.requests.contains(s.name) &&
         !(move && move->instance == s.name) && !has_disk_with_snapshots(ctx, s);
}

const HostedStandby* find_ready_standby(const Context& ctx, const Subject& s, HostId on) {
  for (const HostedStandby& hosted : ctx.index.standbys(s.name)) {
    if ((on != HostId{} && on != hosted.host->id) || !StateIndex::answers(*hosted.host)) continue;
    if (hosted.standby->state == Standby::State::ready && why_unusable(ctx, s, hosted).empty() &&
        may_replace_root_disk(ctx, s) && !find_standby_command(ctx, s.name, hosted.host->id) &&
        !failed_start(s.copies.tried, hosted.host->id)) {
      return &hosted;
    }
  }
  return nullptr;
}

void use_standby(const Context& ctx, const Subject& s, HostId on, StartVm& start,
                 std::string& reason) {
  const HostedStandby* ready = find_ready_standby(ctx, s, on);
  if (!ready) return;
  start.standby = ready->standby->incarnation;
  reason += "; its standby takes over";
}

bool is_finishing_takeover(Context& ctx, const Subject& s) {
  constexpr Duration head_start = std::chrono::seconds(5);
  const bool is_finishing = s.instance.standby && (s.copies.lost || !s.copies.disks.empty()) &&
                            ctx.cluster.now < s.vm->since + head_start && !is_ready(s);
  if (is_finishing) ctx.requeue(s.vm->since + head_start);
  return is_finishing;
}

Decision start_on_standby(Context& ctx, const Subject& s) {
  const HostedStandby* ready =
      may_restart_on_empty_disk(s.instance) ? find_ready_standby(ctx, s) : nullptr;
  if (!ready) return Decision::pass();
  std::string reason = "not running";
  if (!s.copies.disks.empty()) {
    const HostView& home = *ctx.index.host(s.copies.disks.front()->host);
    if (home.maintenance || !may_restart_on_standby(ctx, s)) return Decision::pass();
  } else if (s.copies.lost) {
    // The volumes are worth the wait for a host that is about to return.
    if (!s.instance.volumes.empty() && ctx.cluster.now < s.copies.lost->boot_grace_end)
      return Decision::pass();
    reason = "host " + s.copies.lost->name + " " + describe_loss(*s.copies.lost);
  }
  const HostId on = ready->host->id;
  ctx.reservations.release_evacuation_reservation(s.instance);
  if (!refusal(placement_request(ctx, s), ctx.ledger(), *ctx.ledger().of(on)).empty())
    return Decision::pass();
  StartVm start{.instance = s.instance, .incarnation = {}, .new_disk = true, .replaces = true};
  use_standby(ctx, s, on, start, reason);
  return run_vm(ctx, s, on, std::move(start), std::move(reason));
}

}  // namespace cierzo::reconciler
