#include "resources/reconciler/instances/requests.hpp"

#include <algorithm>
#include <utility>

#include "resources/desired/lone_vm.hpp"
#include "resources/model/cloud/view.hpp"
#include "resources/reconciler/instances/drill.hpp"
#include "resources/reconciler/instances/rescue.hpp"
#include "resources/reconciler/replication/failover.hpp"
#include "resources/reconciler/steps/dependencies.hpp"
#include "resources/reconciler/steps/migration/evacuation.hpp"
#include "resources/reconciler/steps/rolling_update.hpp"
#include "resources/reconciler/steps/start.hpp"
#include "resources/reconciler/steps/stop.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::reconciler {
namespace {

using RequestKind = InstanceRequest::Kind;

// Returns none if the VM is being migrated or waits for that, and otherwise why it cannot be.
std::optional<std::string> try_migration(Context& ctx, LiveMigration& migrations, const Subject& s,
                                         Decision& decision) {
  const HostView& home = *ctx.index.host(s.vm->host);
  if (home.shutdown_at) return home.name + " is shutting down";
  const LiveMigration::Attempt attempt = migrations.migrate(s, evacuation_reason(ctx, s, *s.vm));
  if (!attempt.decision) {
    return attempt.obstacle.empty() ? home.name + " does not support live migration"
                                    : attempt.obstacle;
  }
  decision = *attempt.decision;
  return std::nullopt;
}

// A failed migration is not repeated, because the user waits for the result.
Decision follow_migration(Context& ctx, LiveMigration& migrations, const Subject& s,
                          const InstanceRequest& request) {
  const Observed& vm = *s.vm;
  Decision decision = Decision::pass();
  if (vm.host != request.from) {
    ctx.plan.requests[s.name] = {};
  } else if (vm.outgoing_migration.failure.count > 0 &&
             vm.outgoing_migration.failure.count != request.failures) {
    ctx.plan.requests[s.name] = {"the live migration to " +
                                 ctx.index.host_name(vm.outgoing_migration.to) +
                                 " failed: " + brief(vm.outgoing_migration.failure.error)};
  } else if (vm.run == RunState::running) {
    if (const auto obstacle = try_migration(ctx, migrations, s, decision))
      ctx.plan.requests[s.name] = {"live migration is no longer possible: " + *obstacle};
  }
  return decision;
}

// Returns why the instance cannot start on that host with its data, once it has no VM.
RequestProblem check_start_on(Context& ctx, const Subject& s, const HostView& to) {
  if (!pool_rank(s.instance, to)) return {to.name + " is not in its pool"};
  const DiskRecord& record = ctx.disk_record(s);
  const HostId home = s.vm                      ? s.vm->host
                      : !s.copies.disks.empty() ? s.copies.disks.front()->host
                                                : record.host;
  std::string why;
  if (storage_traits(s.instance.disk).survives_host_loss || home == HostId{}) {
    why = refusal(placement_request(ctx, s), ctx.ledger(), *ctx.ledger().of(to.id)).text;
  } else if (home == to.id) {
    why = why_cannot_start(ctx, s, to);
  } else if (const RecordedReplica* replica = replica_on(record.replication, to.id);
             !replica || !replica->in_sync) {
    return {
        "its disk is on " + ctx.index.host_name(home) +
            (needs_replica_host(s.instance) ? ", and " + to.name + " has no replica in sync" : ""),
        "a running VM moves with its disk: agentctl migrate " + s.name.value + " --to " + to.name};
  } else {
    why = to.is_drained_for(s.instance) ? describe_drain(to) : why_cannot_start(ctx, s, to);
    if (why.empty()) why = ctx.ledger().affinity().describe_violated_rule(s.instance, to.id);
  }
  return why.empty() ? RequestProblem{}
                     : RequestProblem{to.name + " " + why, "see: agentctl host list"};
}

RequestProblem check_migration(Context& ctx, const Subject& s) {
  ImageDistribution images(ctx);
  Redundancy redundancy(ctx, images);
  LiveMigration migrations(ctx, images, redundancy);
  reserve_restart_capacity(ctx, std::nullopt);
  Decision decision = Decision::pass();
  std::optional<std::string> obstacle = try_migration(ctx, migrations, s, decision);
  if (!obstacle) return {};
  if (s.vm->is_in_rescue())
    return {std::move(*obstacle), "to end that, run: agentctl restart " + s.name.value};
  const bool can_restart_elsewhere = storage_traits(s.instance.disk).redundant &&
                                     !can_migrate(*ctx.index.host(s.vm->host), s.instance, *s.vm);
  return {std::move(*obstacle),
          can_restart_elsewhere
              ? "to move it with a restart, run: agentctl restart " + s.name.value + " --to HOST"
              : "see: agentctl host list"};
}

// Returns why the instance takes no request at all.
RequestProblem check_instance(const Context& ctx, const Subject& s,
                              const InstanceRequest& request) {
  const RequestKind kind = request.kind;
  const bool rescues = !request.rescue_cd.empty();
  const Resource& resource = *s.desired.resource;
  if (resource.ensure == Ensure::absent) return {"its resource is being deleted"};
  if (s.copies.launch || needs_cloud(resource, s.instance)) {
    return {"it runs in a cloud, where a stop would delete it",
            "to remove it, run: agentctl scale " + resource.name.value + " ROLE=COUNT"};
  }
  const bool starts_resource = rescues || (kind == RequestKind::start && find_lone_vm(s.desired));
  if (resource.ensure == Ensure::stopped && kind != RequestKind::stop && !starts_resource)
    return {"its resource is stopped", "run: agentctl start " + resource.name.value};
  if (ctx.cluster.maintenance) return {cluster_maintenance_text};
  if (const HostView* home = s.vm ? ctx.index.host(s.vm->host) : nullptr; home && home->maintenance)
    return {home->name + " is in maintenance", "run: agentctl maintenance off " + home->name};
  if (kind == RequestKind::start || kind == RequestKind::stop) return {};
  if (rescues && (s.vm || s.copies.unknown.empty())) return check_rescue(ctx, s, request.rescue_cd);
  if (s.ensure == Ensure::stopped)
    return {"it is stopped", "run: agentctl start " + s.name.value + " [--to HOST]"};
  if (s.vm && s.vm->process_hangs && kind == RequestKind::reset) return {};
  if (s.vm && (s.vm->run == RunState::running || kind == RequestKind::restart)) return {};
  return {s.copies.unknown.empty() ? "it is not running" : s.copies.unknown,
          "see: agentctl describe " + s.name.value};
}

RequestProblem check_subject(Context& ctx, const Subject& s, InstanceRequest& request) {
  if (RequestProblem problem = check_instance(ctx, s, request); !problem.text.empty())
    return problem;
  const HostView* to = s.vm && s.vm->host == request.to ? nullptr : ctx.index.host(request.to);
  switch (request.kind) {
    case RequestKind::start:
      if (to && s.vm) {
        return {"it already has a VM on " + ctx.index.host_name(s.vm->host),
                "run: agentctl migrate " + s.name.value + " --to " + to->name};
      }
      return to ? check_start_on(ctx, s, *to) : RequestProblem{};
    case RequestKind::restart:
      // This is the advised end of a rescue, and the VM serves nobody meanwhile.
      if (request.rescue_cd.empty() && s.vm && s.vm->is_in_rescue() && !to) return {};
      if (request.rescue_cd.empty() && Dependencies(ctx).await_boot_dependencies(s)) {
        return {"it could not start again: a role that it starts after is not ready",
                "a reset needs no new start"};
      }
      if (to) return check_start_on(ctx, s, *to);
      if (std::string why = s.vm ? restart_obstacle(ctx, s) : ""; !why.empty())
        return {"it could not start again: " + why, "a reset needs no new start"};
      return {};
    case RequestKind::migrate:
      if (s.vm->host == request.to) return {};  // Without `from`, it has nothing to leave.
      request.from = s.vm->host;
      request.failures = s.vm->outgoing_migration.failure.count;
      return check_migration(ctx, s);
    case RequestKind::stop:
    case RequestKind::reset:
    case RequestKind::drill:
      break;
  }
  return {};
}

// True when a failed replica has paused the VM of a deleted resource. The disk record of such a
// resource is final, so the replica cannot be dropped, and the VM can never be resumed. Both copies
// have all acknowledged writes. (rule 25.2: drop before detach)
bool is_paused_for_good(const Subject& s) {
  const auto has_failed = [](const ReplicaLink& link) {
    return link.state == ReplicaLink::State::failed;
  };
  return s.desired.resource->ensure == Ensure::absent && s.vm->run == RunState::paused &&
         std::ranges::any_of(s.vm->primary.links, has_failed);
}

}  // namespace

Decision stop_instance(Context& ctx, const Subject& s) {
  if (s.vm) {
    const InstanceRequest* request = ctx.cluster.find_request(s.name, RequestKind::stop);
    return power_off(ctx, s, "stopped by " + *ctx.cluster.stopped_by(s.name),
                     request != nullptr && request->force);
  }
  return await_stop_of_unknown_vm(ctx, s);
}

// This command is sent beside another one. Both destroy the same incarnation.
Decision force_pending_shutdown(Context& ctx, const Subject& s) {
  const InstanceRequest* request = ctx.cluster.find_request(
      s.name, s.ensure == Ensure::running ? RequestKind::restart : RequestKind::stop);
  const bool is_forced = request && request->force;
  if (!s.vm || !(is_forced || is_paused_for_good(s))) return Decision::pass();
  const Action* shutdown = ctx.index.in_flight<StopVm>(s.name);
  if (!shutdown || shutdown->on != s.vm->host) return Decision::pass();
  const auto is_other_command = [&](const InFlight& command) {
    return command.action.instance == s.name && !is_graceful_stop(command.action.work) &&
           !is_for_standby(command.action.work);
  };
  if (std::ranges::any_of(ctx.cluster.in_flight, is_other_command)) return Decision::pass();
  return power_off(ctx, s,
                   is_forced ? "powered off by " + request->user
                             : "its replica has failed, so its guest cannot shut down",
                   true);
}

Decision reset_hung_process(Context& ctx, const Subject& s) {
  if (!s.vm || !s.vm->process_hangs) return Decision::pass();
  const InstanceRequest* request = ctx.cluster.find_request(s.name, RequestKind::reset);
  if (!request || s.vm->last_reset == request->id) return Decision::pass();
  const auto is_this_reset = [&](const InFlight& command) {
    const auto* reset = std::get_if<ResetVm>(&command.action.work);
    return reset && reset->request == request->id;
  };
  if (std::ranges::any_of(ctx.cluster.in_flight, is_this_reset)) return Decision::pass();
  return ctx.emit(s.name, s.vm->host, ResetVm{s.vm->incarnation, false, request->id},
                  "requested by " + request->user);
}

Decision advance_user_request(Context& ctx, ImageDistribution& images, LiveMigration& migrations,
                              const Subject& s) {
  const InstanceRequest* request = find_value(ctx.cluster.jobs.requests, s.name);
  if (!request || request->kind == RequestKind::stop) return Decision::pass();
  const bool rescues = !request->rescue_cd.empty();
  if (request->kind == RequestKind::start)
    return rescues ? follow_rescue_boot(ctx, s, *request) : Decision::pass();
  if (request->kind == RequestKind::drill) return kill_for_drill(ctx, s, *request);
  const bool migrates = request->kind == RequestKind::migrate;
  if (!s.vm || s.copies.launch) {
    ctx.plan.requests[s.name] = {migrates ? "the VM has ended before it was migrated" : "",
                                 count_failed_starts(s)};
    return ctx.wait(s.name, ReasonCode::action_in_progress, "about to start again");
  }
  if (migrates) return follow_migration(ctx, migrations, s, *request);
  const Observed& vm = *s.vm;
  const std::string why = "requested by " + request->user;
  if (request->kind == RequestKind::reset) {
    if (vm.last_reset == request->id) ctx.plan.requests[s.name] = {};
    if (vm.last_reset == request->id || vm.run != RunState::running) return Decision::pass();
    return ctx.emit(s.name, vm.host, ResetVm{vm.incarnation, false, request->id}, why);
  }
  // A paused VM is resumed first, so that its guest can shut down.
  if (vm.run == RunState::paused && vm.resume.count == 0 && !vm.awaits_space && !request->force)
    return Decision::pass();
  if (!s.copies.unknown.empty()) {
    return ctx.wait(s.name, ReasonCode::host_unreachable,
                    "it could not start again: " + s.copies.unknown);
  }
  const HostId next_host = request->to == HostId{} ? vm.host : request->to;
  if (const Decision decision = fetch_rescue_cd(ctx, images, s, next_host)) return decision;
  // A guest that does not boot neither drains nor obeys the power button.
  if (rescues && !request->force && vm.run == RunState::running && !vm.is_up()) {
    StopVm stop = make_stop(s.instance, vm);
    stop.grace = std::min(stop.grace, short_stop_grace);
    return ctx.emit(s.name, vm.host, stop, "rescue " + why);
  }
  return power_off(ctx, s, (rescues ? "rescue " : "restart ") + why, request->force);
}

}  // namespace cierzo::reconciler

namespace cierzo {

RequestProblem check_request(ClusterState cluster, const InstanceName& name,
                             InstanceRequest& request) {
  // The planner's functions find the request in the state, so it is completed there.
  InstanceRequest& checked = cluster.jobs.requests[name] = request;
  reconciler::Context ctx(cluster);
  RequestProblem problem;
  for (std::size_t resource = 0; resource < cluster.desired.size(); ++resource) {
    const std::vector<Instance>& all = cluster.desired[resource].instances;
    const auto found = std::ranges::find(all, name, &Instance::name);
    if (found == all.end()) continue;
    const auto which = static_cast<std::size_t>(found - all.begin());
    problem = reconciler::check_subject(ctx, ctx.subject(resource, which), checked);
  }
  request = checked;
  return problem;
}

}  // namespace cierzo
