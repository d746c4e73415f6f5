#include "resources/reconciler/instances/drill.hpp"

#include <algorithm>
#include <utility>

#include "resources/model/availability.hpp"
#include "resources/reconciler/replication/failover.hpp"
#include "resources/reconciler/standby/takeover.hpp"
#include "resources/reconciler/steps/dependencies.hpp"
#include "resources/reconciler/steps/migration/evacuation.hpp"
#include "resources/reconciler/steps/migration/network_faults.hpp"
#include "resources/reconciler/steps/start.hpp"
#include "resources/storage/damage.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::reconciler {
namespace {

struct DrillDestination {
  std::string obstacle{};
  const HostView* host = nullptr;  // Null if there is an obstacle.
};

std::string why_vm_is_not_drilled(const Context& ctx, const Subject& s) {
  const HostView& home = *ctx.index.host(s.vm->host);
  if (ctx.cluster.maintenance) return cluster_maintenance_text;
  if (ctx.cluster.network_maintenance) return "the network is in maintenance, or has just left it";
  if (ctx.cluster.losing_quorum) return losing_quorum_text;
  if (home.maintenance) return home.name + " is in maintenance";
  if (const std::string why = why_vm_is_busy(*s.vm); !why.empty()) return "it is " + why;
  if (std::string why = evacuation_reason(ctx, s, *s.vm); !why.empty())
    return "it is about to move: " + why;
  if (std::string why = outdated_settings(home, s.instance, *s.vm); !why.empty())
    return "its next start would update it: " + why;
  if (!fails_over(s.instance) && !needs_replica_host(s.instance))
    return "its only disk is on " + home.name;
  return why_unsafe_to_move(ctx, s);
}

DrillDestination find_drill_replica(Context& ctx, const Subject& s) {
  const ReplicationRecord& record = ctx.disk_record(s).replication;
  const HostedReplica* hosted = find_promotable_replica(ctx, s);
  if (!hosted || syncing_replica(record) ||
      std::ssize(record.replicas) + 1 < s.instance.replication.copies)
    return {"its disk is not in sync"};
  if (hosted->replica->unverified)
    return {"its replica is unverified; run: agentctl disk scrub " + s.name.value};
  // The replica may be the damaged copy, and its resync would overwrite the other one.
  if (!damage_warning(ctx.cluster, s.name).empty()) return {"its disk may be damaged"};
  const HostView& host = *hosted->host;
  std::string why =
      host.is_drained_for(s.instance) ? describe_drain(host) : why_cannot_start(ctx, s, host);
  // A real failover has no choice, and ignores this.
  if (why.empty()) why = ctx.ledger().affinity().describe_violated_rule(s.instance, host.id);
  if (!why.empty()) return {"its replica is on " + host.name + ", which " + why};
  return {{}, &host};
}

// Returns where the next VM would start if the present one were killed now.
DrillDestination find_drill_destination(Context& ctx, const Subject& s) {
  if (std::string why = why_vm_is_not_drilled(ctx, s); !why.empty()) return {why};
  // A standby that became ready after the confirmation would replace a disk without consent.
  const HostedStandby* standby = find_ready_standby(ctx, s);
  if (!standby && why_no_standby(ctx, s).empty()) return {"its standby is not ready"};
  DrillDestination next;
  if (needs_replica_host(s.instance)) {
    next = find_drill_replica(ctx, s);
  } else {
    PlacementRequest request = placement_request(ctx, s);
    if (standby) request.only = standby->host->id;
    request.spares_standbys = !standby;
    const Placement there = place(request, ctx.ledger());
    next = {there.reason.text, there.host};
  }
  if (!next.host) return next;
  if (failed_start(s.copies.tried, next.host->id))
    return {"its last start on " + next.host->name + " failed"};
  if (const std::string& fault = client_fault_on(ctx.index, s.instance, next.host->id);
      !fault.empty())
    return {"it would start on " + next.host->name + ", which has a network fault: " + fault};
  if (next.host->degraded) return {"it would start on the degraded host " + next.host->name};
  return next;
}

// Describes an outage that a drill of that resource would make worse; usually empty.
std::string find_outage_beside_drill(const Context& ctx, std::size_t drilled) {
  for (std::size_t resource = 0; resource < ctx.cluster.desired.size(); ++resource) {
    for (std::size_t which = 0; which < ctx.cluster.desired[resource].instances.size(); ++which) {
      const Subject s = ctx.subject(resource, which);
      if (s.vm || s.ensure != Ensure::running || ctx.cluster.find_drill(s.name)) continue;
      if (resource == drilled) return s.name.value + " is not running";
      if ((s.copies.lost || s.copies.on_unreachable_host) &&
          (fails_over(s.instance) || needs_replica_host(s.instance)))
        return s.name.value + " is waiting for a real failover";
    }
  }
  return {};
}

bool awaits_drill_kill(const Context& ctx, const Subject& s) {
  const InstanceRequest* drill = ctx.cluster.find_drill(s.name);
  return drill && s.vm && to_string(s.vm->incarnation) == drill->vm &&
         (s.vm->run == RunState::running || s.vm->run == RunState::paused) &&
         !ctx.index.in_flight<StopVm>(s.name);
}

// One VM's obstacle fails the drill, so it spares the other VMs too.
std::string why_drill_is_called_off(Context& ctx, std::size_t resource) {
  for (std::size_t which = 0; which < ctx.cluster.desired[resource].instances.size(); ++which) {
    const Subject s = ctx.subject(resource, which);
    if (!awaits_drill_kill(ctx, s)) continue;
    const auto [obstacle, host] = find_drill_destination(ctx, s);
    if (!host) return s.name.value + ": " + obstacle;
    if (const HostId to = ctx.cluster.find_drill(s.name)->to; host->id != to)
      return ctx.index.host_name(to) + " can no longer take " + s.name.value;
  }
  return find_outage_beside_drill(ctx, resource);
}

// Returns "" if the instance keeps all its disks.
std::string name_replaced_disks(const Context& ctx, const Subject& s) {
  if (!may_restart_on_empty_disk(s.instance) && !find_ready_standby(ctx, s)) return {};
  std::string text = "the root disk";
  for (const auto& volume : s.instance.volumes) {
    if (may_restart_on_empty_disk(s.instance)) text += " and the volume " + volume.first;
  }
  const bool has_snapshots =
      find_by(ctx.index.host(s.vm->host)->snapshot_holders, &SnapshotHolder::instance, s.name);
  return text + " of " + s.name.value + (has_snapshots ? ", including snapshots" : "");
}

// Completes the requests of the plan, which the context has too. Returns the obstacle, if any.
std::string assign_drill_hosts(Context& ctx, std::size_t resource, DrillPlan& drill) {
  if (std::string why = find_outage_beside_drill(ctx, resource); !why.empty()) return why;
  reserve_restart_capacity(ctx, std::nullopt);
  (void)reserve_evacuations(ctx);
  Dependencies dependencies(ctx);
  for (const std::size_t which : dependencies.placement_order(ctx.cluster.desired[resource])) {
    const Subject s = ctx.subject(resource, which);
    if (s.vm && s.vm->is_in_rescue()) return s.name.value + " is in rescue";
    if (s.ensure == Ensure::running && (!is_ready(s) || ctx.index.in_flight<MigrateVm>(s.name)))
      return s.name.value + " is not ready";
    InstanceRequest* request = find_value(drill.requests, s.name);
    if (!request) continue;
    const auto [obstacle, host] = find_drill_destination(ctx, s);
    if (!host) return s.name.value + ": " + obstacle;
    request->to = host->id;
    if (std::string disks = name_replaced_disks(ctx, s); !disks.empty())
      drill.replaced[s.name] = std::move(disks);
    ctx.reservations.note_start(host->id, s.instance);
    std::uint64_t& standbys = ctx.ledger().of(host->id)->memory_for_standbys_kib;
    if (!needs_replica_host(s.instance) && find_ready_standby(ctx, s))
      standbys -= std::min(standbys, s.instance.memory_kib);
  }
  // A promotion may use the reserve that the replicas of other hosts' VMs share with it.
  for (const auto& [name, request] : drill.requests) {
    const FreeCapacity& left = *ctx.ledger().of(request.to);
    if (left.memory_held_kib < left.held.memory_kib || left.cpus_free < 0 ||
        left.memory_free_kib < left.memory_for_standbys_kib) {
      return name.value + " would take the capacity that " + left.host->name +
             " keeps for the replicas and standbys of other VMs";
    }
  }
  return {};
}

}  // namespace

Decision kill_for_drill(Context& ctx, const Subject& s, const InstanceRequest& drill) {
  if (!awaits_drill_kill(ctx, s)) return Decision::pass();
  const std::string why = why_drill_is_called_off(ctx, s.resource);
  if (why.empty())
    return ctx.emit(s.name, s.vm->host, StopVm{s.vm->incarnation},
                    "killed in a drill by " + drill.user);
  ctx.plan.requests[s.name] = {why};
  return Decision::pass();
}

}  // namespace cierzo::reconciler

namespace cierzo {

DrillPlan plan_drill(ClusterState cluster, const ResourceName& name, HostId from) {
  const DesiredResource* desired = cluster.find_desired(name);
  const StateIndex index(cluster);
  DrillPlan drill;
  for (const Instance& instance : desired->instances) {
    if (const InstanceRequest* other = find_value(cluster.jobs.requests, instance.name)) {
      return {{"job " + other->id + " is working on " + instance.name.value,
               "run: agentctl job show --wait " + other->id}};
    }
    const Observed* vm = index.copies(instance).current_vm();
    if (vm && vm->host == from &&
        cluster.desired_state_of(*desired, instance.name) == Ensure::running)
      drill.requests[instance.name] = {
          .kind = InstanceRequest::Kind::drill, .from = from, .vm = to_string(vm->incarnation)};
  }
  // The planner's functions find the requests in the state.
  cluster.jobs.requests.insert(drill.requests.begin(), drill.requests.end());
  reconciler::Context ctx(cluster);
  const auto resource = static_cast<std::size_t>(desired - cluster.desired.data());
  drill.problem = {drill.requests.empty() ? "it has no running VM on " + index.host_name(from)
                                          : reconciler::assign_drill_hosts(ctx, resource, drill),
                   "see: agentctl describe " + name.value};
  return drill;
}

}  // namespace cierzo
