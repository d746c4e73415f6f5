#include "resources/reconciler/steps/migration/evacuation.hpp"

#include <algorithm>
#include <utility>

#include "resources/desired/guest_needs.hpp"
#include "resources/reconciler/instances/rescue.hpp"
#include "resources/reconciler/replication/failover.hpp"
#include "resources/reconciler/steps/circuit_breaker.hpp"
#include "resources/reconciler/steps/dependencies.hpp"
#include "resources/reconciler/steps/migration/degraded_hosts.hpp"
#include "resources/reconciler/steps/migration/network_faults.hpp"
#include "resources/reconciler/steps/start.hpp"
#include "resources/reconciler/steps/stop.hpp"
#include "resources/reconciler/steps/storage/data_protection.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::reconciler {
namespace {

// True when the best host has failed repeatedly to start the instance.
bool keeps_failing(const Subject& s, const Placement& there) {
  const Failure* failure = there.host ? failed_start(s.copies.tried, there.host->id) : nullptr;
  return failure && failure->count >= starts_before_other_host;
}

// Returns true when the instance is being evacuated, and reserves a destination if it needs one.
bool reserve_evacuation(Context& ctx, const Subject& s) {
  if (s.ensure != Ensure::running) return false;
  const Observed* vm = s.vm;
  const auto& disks = s.copies.disks;
  const auto must_leave = [&](const Observed* there) {
    return !evacuation_reason(ctx, s, *there).empty();
  };
  // A VM at its destination counts until it serves and its old disk is removed.
  if (vm && !must_leave(vm))
    return find_disk_to_remove(ctx, s) && std::ranges::any_of(disks, must_leave);
  if (!vm && !s.copies.arrivals.empty()) return true;  // The destination counts its capacity.
  const Observed* from = vm ? vm : disks.empty() ? nullptr : disks.front();
  if (!from || !must_leave(from) || !s.copies.unknown.empty() ||
      !why_disk_prevents_move(ctx, s, *from).empty())
    return false;
  const InFlight* command = ctx.index.in_flight(s.name);
  const bool begun = !vm || is_taken_down(*vm) || (command && ends_service(command->action.work)) ||
                     (vm->run != RunState::running && vm->run != RunState::paused);
  if (!begun) return false;
  // The ledger already counts a start in flight.
  if (command && std::holds_alternative<StartVm>(command->action.work)) return true;
  if (const HostView* host = place(placement_request(ctx, s), ctx.ledger()).host) {
    ctx.reservations.reserve_for_evacuation(host->id, s.instance);
  }
  return true;
}

bool has_finished_move(const Context& ctx, const Subject& s) {
  if (s.ensure != Ensure::running) return true;
  if (!s.copies.unknown.empty() || !s.vm) return false;
  // The VM has arrived or returned. Nothing else moves until it serves.
  if (evacuation_reason(ctx, s, *s.vm).empty()) return is_ready(s);
  if (s.vm->run == RunState::stopping) return false;  // An earlier leader has begun the move.
  const auto is = [&](Leaving::State state) {
    return std::ranges::any_of(ctx.plan.leaving, [&](const Leaving& leaving) {
      return leaving.instance == s.name && leaving.state == state;
    });
  };
  // A live migration may have to wait: for the detach of the replica, or for its next attempt.
  if (can_migrate(*ctx.index.host(s.vm->host), s.instance, *s.vm))
    return is(Leaving::State::blocked);
  return !is(Leaving::State::in_progress);
}

}  // namespace

std::string evacuation_reason(const Context& ctx, const Subject& s, const Observed& there) {
  const HostView* host = ctx.index.host(there.host);
  if (host != nullptr && host->is_drained_for(s.instance))
    return "host " + host->name + " " + describe_drain(*host);
  const InstanceRequest* asked = ctx.cluster.find_request(s.name, InstanceRequest::Kind::migrate);
  if (asked && asked->from == there.host && there.presence == Presence::present)
    return "requested by " + asked->user;
  const InstanceRequest* drill = ctx.cluster.find_drill(s.name);
  if (drill && drill->from == there.host && there.presence == Presence::absent)
    return "drill by " + drill->user;
  if (has_network_outage(ctx, s.instance, there.host))
    return "host " + ctx.index.host_name(there.host) + " has a network fault";
  // A VM that had to return has another incarnation, and stays. A disk alone has no incarnation.
  const auto& move = ctx.cluster.move;
  const bool is_moved = move && move->instance == s.name && move->from == there.host &&
                        (there.presence != Presence::present || there.incarnation == move->copy);
  return is_moved ? "rebalancing" : "";
}

std::string why_disk_prevents_move(const Context& ctx, const Subject& s, const Observed& there) {
  if (storage_traits(there.disk).survives_host_loss) return {};
  if (needs_replica_host(s.instance)) return "it has no replica that could take over";
  if (s.instance.stateful) return "it is stateful and has a local disk";
  const HostView* home = ctx.index.host(there.host);
  // Nobody has agreed to the loss of the disk, as one does for a drain.
  if (has_network_outage(ctx, s.instance, there.host) && !home->is_drained_for(s.instance)) {
    if (has_volumes_or_snapshots(*home, s.instance))
      return "it would lose its volumes or snapshots";
    if (ctx.cluster.releases.contains(s.name)) return "it was stateful until recently";
  }
  const bool keeps = home != nullptr && home->drain == HostDrain::keep_disks;
  return keeps ? "it has a local disk, which this drain must keep" : "";
}

std::string why_unsafe_to_move(const Context& ctx, const Subject& s) {
  if (!s.copies.unknown.empty()) return s.copies.unknown;
  // The older disk could be mistaken for the newer one, or the VM could restart on it.
  if (find_disk_to_remove(ctx, s)) return "waiting for the removal of its older disk";
  return ctx.mass_failure.exceeds_threshold ? "too many hosts are lost or unreachable" : "";
}

bool must_leave_disk_behind(Context& ctx, const Subject& s, const Observed& disk) {
  if (evacuation_reason(ctx, s, disk).empty() || !why_disk_prevents_move(ctx, s, disk).empty() ||
      is_being_rescued(ctx, s))
    return false;
  const Placement there = place(placement_request(ctx, s), ctx.ledger());
  const bool can_return =
      why_host_cannot_run(capacity_for_local_restart(*ctx.ledger().of(disk.host)), s.instance)
          .empty();
  if (there.host == nullptr || !can_return) return there.host != nullptr;
  const bool gains_no_clients = has_network_outage(ctx, s.instance, disk.host) &&
                                !ctx.index.host(disk.host)->is_drained_for(s.instance) &&
                                !client_fault_on(ctx.index, s.instance, there.host->id).empty();
  return !keeps_failing(s, there) && !gains_no_clients;
}

int reserve_evacuations(Context& ctx) {
  const ClusterState& cluster = ctx.cluster;
  const auto is_evacuated = [](const HostView& host) {
    return host.drain != HostDrain::no ||
           std::ranges::any_of(host.network_states, &NetworkState::is_outage);
  };
  const auto is_drill = [&](const auto& entry) {
    return cluster.find_drill(entry.first) != nullptr;
  };
  if (!cluster.move && std::ranges::none_of(cluster.hosts, is_evacuated) &&
      std::ranges::none_of(cluster.jobs.requests, is_drill))
    return 0;
  int evacuating = 0;
  for (std::size_t resource = 0; resource < cluster.desired.size(); ++resource) {
    if (cluster.desired[resource].resource->ensure != Ensure::running) continue;
    for (std::size_t which = 0; which < cluster.desired[resource].instances.size(); ++which) {
      if (reserve_evacuation(ctx, ctx.subject(resource, which))) ++evacuating;
    }
  }
  return evacuating;
}

// If the command is not part of the move, the move comes later. Its effect on the disk is reported
// now, so that the administrator who drains the host can be asked.
void note_evacuation(Context& ctx, const Subject& s, const Action& command) {
  if (!s.vm) return;
  const auto* migrate = std::get_if<MigrateVm>(&command.work);
  if (evacuation_reason(ctx, s, *s.vm).empty() && !(migrate && vm_leaves_degraded_host(ctx, s)))
    return;
  const StorageTraits storage = storage_traits(s.vm->disk);
  const bool loses_disk = !migrate && !storage.redundant;
  Leaving leaving{.instance = s.name,
                  .host = s.vm->host,
                  .state = Leaving::State::in_progress,
                  .loses_disk = loses_disk,
                  .live = migrate != nullptr};
  if (migrate) {
    leaving.reason = describe_migration(ctx, s, *migrate);
  } else if (!ends_service(command.work)) {
    leaving.reason = ctx.ledger().why_storage_pins_to_host(s.instance, s.vm->host);
    if (leaving.reason.empty() && !storage.redundant) {
      leaving.reason = why_disk_prevents_move(ctx, s, *s.vm);
    }
    leaving.state = leaving.reason.empty() ? Leaving::State::waiting : Leaving::State::blocked;
    if (leaving.reason.empty()) leaving.reason = ctx.describe_progress(command);
  }
  ctx.plan.leaving.push_back(std::move(leaving));
}

const Leaving* find_waiting_evacuation(const Context& ctx, const Subject& s) {
  if (ctx.plan.leaving.empty()) return nullptr;
  const Leaving& last = ctx.plan.leaving.back();
  return last.instance == s.name && last.state == Leaving::State::waiting ? &last : nullptr;
}

Decision report_evacuation(Context& ctx, const Subject& s) {
  const Leaving* leaving = find_waiting_evacuation(ctx, s);
  if (!leaving) return Decision::pass();
  return ctx.wait(
      s.name, ReasonCode::evacuation,
      "evacuation from " + ctx.index.host_name(leaving->host) + " is pending: " + leaving->reason);
}

bool is_move_over(const Context& ctx) {
  if (!ctx.cluster.move) return false;
  for (std::size_t resource = 0; resource < ctx.cluster.desired.size(); ++resource) {
    const auto& instances = ctx.cluster.desired[resource].instances;
    for (std::size_t which = 0; which < instances.size(); ++which) {
      if (instances[which].name != ctx.cluster.move->instance) continue;
      return has_finished_move(ctx, ctx.subject(resource, which));
    }
  }
  return true;
}

Decision Evacuation::evacuate(const Subject& s) {
  const Observed& vm = *s.vm;
  const std::string why = evacuation_reason(ctx_, s, vm);
  // The VMs of a host that is shutting down have a step of their own (host_shutdown.hpp).
  if (why.empty() || ctx_.index.host(vm.host)->shutdown_at) return Decision::pass();
  // So do those that a user has asked to migrate, and they are never restarted for it.
  if (ctx_.cluster.find_request(s.name, InstanceRequest::Kind::migrate)) return Decision::pass();
  if (vm.is_in_rescue()) {
    ctx_.plan.leaving.push_back({.instance = s.name,
                                 .host = vm.host,
                                 .state = Leaving::State::blocked,
                                 .reason = "it is in rescue. " + rescue_advice(s.name)});
    return Decision::pass();
  }
  const LiveMigration::Attempt live = migrations_.migrate(s, why);
  if (live.decision) return *live.decision;
  Leaving leaving{.instance = s.name,
                  .host = vm.host,
                  .state = Leaving::State::blocked,
                  .loses_disk = !storage_traits(vm.disk).survives_host_loss,
                  .reason = why_disk_prevents_move(ctx_, s, vm)};
  Decision decision = Decision::pass();
  const HostView& home = *ctx_.index.host(vm.host);
  const std::string why_not_live =
      "live migration is not possible" + (live.obstacle.empty() ? "" : ": " + live.obstacle);
  const bool has_outage = has_network_outage(ctx_, s.instance, home.id);
  const bool may_use_replica = home.drain != HostDrain::no || has_outage;
  const bool has_replica_ready = may_use_replica && can_restart_on_replica(ctx_, s);
  const HostView* next = has_replica_ready ? find_promotable_replica(ctx_, s)->host
                         : leaving.reason.empty()
                             ? place(placement_request(ctx_, s), ctx_.ledger()).host
                             : nullptr;
  const bool would_lose_clients = next &&
                                  client_fault_on(ctx_.index, s.instance, home.id).empty() &&
                                  !client_fault_on(ctx_.index, s.instance, next->id).empty();
  // A restart that has begun is finished.
  if (would_lose_clients && !is_taken_down(vm)) {
    leaving.loses_disk = false;
    leaving.reason = "it would restart on " + next->name + ", where clients cannot reach it: " +
                     client_fault_on(ctx_.index, s.instance, next->id);
  } else if (has_outage && !home.is_drained_for(s.instance) && next && !is_taken_down(vm) &&
             !restart_ends_outage(ctx_.index, s.instance, home, next->id)) {
    leaving.loses_disk = false;
    leaving.reason = why_not_live + ". A restart on " + next->name +
                     " would not help, because that host has had a network fault too";
  } else if (drain_forbids_restart(home, s.name) && !is_taken_down(vm) && next) {
    leaving.loses_disk = false;
    leaving.reason = why_not_live + ". To restart it on another host, run: agentctl host drain " +
                     home.name + (home.drained_for_reboot ? " --for-reboot" : "");
    if (live.lacks_capacity) leaving.code = ReasonCode::insufficient_capacity;
  } else if (has_replica_ready) {
    // The replica is promoted once the VM has stopped.
    leaving.state = Leaving::State::waiting;
    leaving.loses_disk = false;
    leaving.reason = is_taken_down(vm) ? "" : why_restart_must_wait(s);
    if (leaving.reason.empty()) moving_ = &s.name;
  } else if (may_use_replica &&
             ctx_.disk_record(s).replication.state == ReplicationState::syncing) {
    leaving.state = Leaving::State::waiting;
    leaving.loses_disk = false;
    leaving.reason = "waiting for the sync of its replica";
  } else if (!leaving.reason.empty()) {
    if (!live.obstacle.empty()) leaving.reason += ", and " + why_not_live;
    if (live.lacks_capacity) leaving.code = ReasonCode::insufficient_capacity;
  } else if (!ctx_.reservations.has_evacuation_reservation(s.name)) {
    decision = prepare_restart(s, leaving);
  }
  if (leaving.reason.empty()) {
    leaving.state = Leaving::State::in_progress;
    if (!live.obstacle.empty()) leaving.reason = why_not_live;
    decision = power_off(ctx_, s, why, false);  // The disk stays until the next VM serves.
  }
  if (leaving.state != Leaving::State::blocked) leaving.why_restarted = why_not_live;
  ctx_.plan.leaving.push_back(std::move(leaving));
  return decision;
}

// Takes the capacity for a restart elsewhere, or sets `leaving.reason` to why that cannot begin. It
// passes unless it sends the image ahead.
Decision Evacuation::prepare_restart(const Subject& s, Leaving& leaving) {
  const PlacementRequest request = placement_request(ctx_, s);
  const Placement there = place(request, ctx_.ledger());
  if (!there.host) {
    leaving.reason = there.reason.text;
    // The advice that belongs to a storage mismatch is given only to a VM that does not run.
    if (!includes_advice(there.reason.code)) leaving.code = there.reason.code;
    return images_.fetch_for_evacuation(s, request, leaving);
  }
  if (keeps_failing(s, there)) {
    leaving.reason =
        "start on " + there.host->name + " failed: " + brief(there.reason.text) +
        ". Fix the cause and restart agentd there; otherwise it is retried after a day";
  } else if (find_by(s.copies.disks, &Observed::host, there.host->id)) {
    leaving.state = Leaving::State::waiting;
    leaving.reason = "waiting for the removal of its older disk on " + there.host->name;
  } else if (there.not_before.value_or(Time{}) > ctx_.cluster.now) {
    ctx_.requeue(*there.not_before);
    leaving.state = Leaving::State::waiting;
    leaving.reason = "start on " + there.host->name + " failed: " + brief(there.reason.text);
  } else if (leaving.reason = why_restart_must_wait(s); !leaving.reason.empty()) {
    leaving.state = Leaving::State::waiting;
  } else {
    ctx_.ledger().take(there.host->id, s.instance);
    moving_ = &s.name;
    ++evacuating_;
  }
  return Decision::pass();
}

// Returns what the VM waits for before it is stopped; empty when it may be. A VM that does not
// serve does not wait for the other instances, which might be waiting for it.
std::string Evacuation::why_restart_must_wait(const Subject& s) {
  if (std::string why = why_unsafe_to_move(ctx_, s); !why.empty()) return why;
  const bool has_outage = has_network_outage(ctx_, s.instance, s.vm->host);
  // Such a VM would not boot again before that role is ready, even if the network returns.
  if (has_outage && starts_services_at_boot(s.desired, s.instance)) {
    if (const RoleName* role = Dependencies(ctx_).find_unready_dependency(s))
      return "waiting for the role " + role->value + " to become ready";
  }
  bool serving = s.vm->run == RunState::running && !has_outage;
  for (std::size_t i = 0; i < s.instance.roles.size(); ++i) {
    const bool fails = role_of(*s.vm, s.instance.roles[i]).health == Health::failing;
    if (fails || find_open_breaker(ctx_, s, i)) serving = false;
  }
  if (serving) {
    if (moving_) return "waiting for " + moving_->value + " to move";
    const auto& updated = update_.choose_next_restart(s.resource).whose;
    if (updated && *updated != s.which) {
      return "waiting for " + s.desired.instances[*updated].name.value + " to restart";
    }
    if (const InstanceName* other = find_other_unready(s))
      return "waiting for " + other->value + " to become ready";
  }
  const int starts_max = ctx_.cluster.policy.starts_max;
  const int limit = starts_max > 0 ? std::min(moves_max, starts_max) : moves_max;
  return evacuating_ < limit
             ? ""
             : "waiting for other evacuations (" + std::to_string(evacuating_) + " in progress)";
}

const InstanceName* Evacuation::find_other_unready(const Subject& s) {
  if (!unready_) {
    unready_.emplace();
    for (std::size_t which = 0; which < s.desired.instances.size() && unready_->size() < 2;
         ++which) {
      const Subject other = ctx_.subject(s.resource, which);
      if (other.ensure != Ensure::running) continue;
      const InFlight* command = ctx_.index.in_flight(other.name);
      const bool stops = command && ends_service(command->action.work);
      if (stops || !is_ready(other)) unready_->push_back(&other.name);
    }
  }
  for (const InstanceName* name : *unready_) {
    if (*name != s.name) return name;
  }
  return nullptr;
}

}  // namespace cierzo::reconciler
