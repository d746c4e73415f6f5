#include "resources/reconciler/steps/migration/live_migration.hpp"

#include <algorithm>
#include <utility>

#include "resources/desired/interfaces.hpp"
#include "resources/model/availability.hpp"
#include "resources/model/network/unreachable_hosts.hpp"
#include "resources/reconciler/replication/failover.hpp"
#include "resources/reconciler/replication/reboot.hpp"
#include "resources/reconciler/snapshots/steps.hpp"
#include "resources/reconciler/steps/migration/degraded_hosts.hpp"
#include "resources/reconciler/steps/migration/evacuation.hpp"
#include "resources/reconciler/steps/migration/network_faults.hpp"
#include "resources/reconciler/steps/release.hpp"
#include "resources/reconciler/steps/start.hpp"
#include "resources/reconciler/steps/storage/data_protection.hpp"
#include "resources/storage/promotion.hpp"
#include "resources/storage/same_storage.hpp"

namespace cierzo::reconciler {
namespace {

// The time for the destination to report a VM that the source says has left.
constexpr Duration arrival_timeout = std::chrono::seconds(10);
// After so many failures the VM is stopped and started elsewhere, if its disk allows that.
constexpr int migrations_max = 3;

// A user's request is tried at once, whatever has failed before.
const InstanceRequest* find_migration_request(const Context& ctx, const Subject& s) {
  return ctx.cluster.find_request(s.name, InstanceRequest::Kind::migrate);
}

// Returns why the VM or its host rules out a live migration, or none. The text may be empty.
std::optional<std::string> why_vm_cannot_migrate(const HostView& home, const Instance& instance,
                                                 const Observed& vm) {
  // A VM that is paused for lack of disk space can still leave.
  if (const std::string why = why_vm_is_busy(vm, true); !why.empty()) return "it is " + why;
  if (!home.supports(Capability::live_migration)) {
    const std::string why = home.why_capability_is_missing(Capability::live_migration);
    return why.empty() ? why : home.name + " does not support it: " + why;
  }
  if (is_taken_down(vm)) return "its services are being stopped";
  const std::string differs = outdated_settings(home, instance, vm);
  if (!differs.empty()) return "the VM is outdated: " + differs;
  if (instance.access == GuestAccess::ssh)
    return "the VM uses channel: ssh, which ties it to its host";
  return std::nullopt;
}

// Returns why the VM is not live-migrated to any host now, or none. The text may be empty.
std::optional<std::string> migration_obstacle(Context& ctx, const Subject& s) {
  const Observed& vm = *s.vm;
  const HostView& home = *ctx.index.host(vm.host);
  if (auto why = why_vm_cannot_migrate(home, s.instance, vm)) return why;
  // A VM that has no other way to leave is retried forever, with a growing backoff.
  const Failure& failure = vm.outgoing_migration.failure;
  if (failure.count >= migrations_max && !find_migration_request(ctx, s) &&
      !drain_forbids_restart(home, s.name) &&
      (why_disk_prevents_move(ctx, s, vm).empty() || can_restart_on_replica(ctx, s))) {
    return "it failed " + counted(failure.count, "time") + ": " + brief(failure.error);
  }
  return std::nullopt;
}

// Names a report that may still yield a destination; empty when there is none. A host reads its
// images soon after its agent has started.
std::string pending_report(const Context& ctx, const Subject& s, const HostView& home) {
  const std::string& image = s.instance.image;
  std::string unread;
  bool has_target = false;
  for (const HostView& host : ctx.cluster.hosts) {
    const bool counts = host.id == home.id || (host.supports(Capability::live_migration) &&
                                               !host.is_drained_for(s.instance));
    if (!counts || !StateIndex::answers(host)) continue;
    if (const ExternalDisk* disk = find_unreported_external_disk(s.instance, host)) {
      return host.name + " has not reported on " + disk->source + " yet";
    }
    if (host.id != home.id) {
      if (!ctx.ledger().storage_problem(s.instance, host, true).empty()) continue;
      has_target = true;
    }
    if (unread.empty() && may_copy_image(s.instance) && host.images.contains(image) &&
        !host.contents.contains(image)) {
      unread = host.name + " has not read " + image + " yet";
    }
  }
  return has_target || s.instance.external_disks.empty() ? unread : "";
}

// Waits for the destination to report a VM that has left its source.
Decision await_arrival(Context& ctx, const Subject& s) {
  const Observed* left = s.copies.left;
  if (!left || !s.copies.live.empty() || !s.copies.unknown.empty()) return Decision::pass();
  const auto is_newer = [&](const Observed* seen) {
    return seen->incarnation > left->outgoing_migration.copy;
  };
  if (std::ranges::any_of(s.copies.tried, is_newer)) return Decision::pass();
  const HostView* to = ctx.index.host(left->outgoing_migration.to);
  const Time until = left->since + arrival_timeout;
  if (!to || to->state == HostState::lost || until <= ctx.cluster.now) return Decision::pass();
  ctx.requeue(until);
  return ctx.wait(s.name, ReasonCode::live_migration,
                  "migrated to " + to->name + ", which has not reported it yet");
}

// Prefers a host that has a replica, because any other needs a full copy first. It takes a second
// failed migration to make that worthwhile.
void prefer_replica(Context& ctx, const Subject& s, PlacementRequest& request) {
  request.may_use_own_reserve = true;
  if (s.vm->outgoing_migration.failure.count < 2) request.avoid.reset();
  for (const RecordedReplica& replica : ctx.disk_record(s).replication.replicas) {
    const FreeCapacity* capacity = ctx.ledger().of(replica.host);
    if (!request.towards && capacity && !capacity->host->degraded &&
        request.avoid != replica.host && pool_rank(s.instance, *capacity->host) &&
        refusal(request, ctx.ledger(), *capacity).empty()) {
      request.towards = replica.host;
    }
  }
}

// Returns the entry of a VM that does not migrate to `to` yet, because a reboot of its host is not
// worth a full copy. A VM does not wait on a host that is faulty or already shutting down.
std::optional<Leaving> avoid_full_copy(Context& ctx, Redundancy& redundancy, const Subject& s,
                                       const HostView& to) {
  const HostView& home = *ctx.index.host(s.vm->host);
  if (!home.drained_for_reboot || home.shutdown_at || vm_leaves_degraded_host(ctx, s) ||
      find_migration_request(ctx, s) || has_lost_uplink(ctx, s) ||
      replica_on(ctx.disk_record(s).replication, to.id) ||
      find_reusable_copy(ctx, s, to.id).has_bitmap) {
    return std::nullopt;
  }
  if (!redundancy.restores_replica_first(s)) return describe_wait_for_replica_host(ctx, s);
  return Leaving{.instance = s.name,
                 .host = home.id,
                 .state = Leaving::State::waiting,
                 .reason = "waiting until its disk has a replica again; see: agentctl disk list",
                 .live = true};
}

// Returns what the replica on the destination still lacks; empty when the VM can arrive on it. No
// other sync may run, because its block job cannot migrate.
std::string why_replica_is_unready(const Context& ctx, const Subject& s, const HostView& to) {
  const ReplicationRecord& record = ctx.disk_record(s).replication;
  const RecordedReplica* recorded = replica_on(record, to.id);
  const HostedReplica* replica = recorded ? find_replica(ctx.index, s.name, *recorded) : nullptr;
  const bool is_ready = replica && replica->replica->complete && replica->replica->port != 0 &&
                        !syncing_replica(record) && s.vm->primary.is_settled() &&
                        s.vm->primary.links.size() == record.replicas.size() &&
                        !ctx.index.replicating(s.name, s.vm->host) &&
                        !ctx.index.replicating(s.name, to.id);
  return is_ready ? "" : "waiting for the sync of its replica on " + to.name;
}

// Makes the record name the replica on which the VM has arrived as the next disk. The replica has
// every write only if it was in sync throughout the migration.
// (rule 25.13: migration onto a replica)
void accept_replica(Context& ctx, const Subject& s, const Observed& arrival) {
  const ReplicationRecord& record = ctx.disk_record(s).replication;
  const RecordedReplica* replica = replica_on(record, arrival.host);
  if (record.state == ReplicationState::in_sync && replica && replica->in_sync &&
      replica->generation == s.copies.left->outgoing_migration.replica) {
    hand_over(ctx.cluster, ctx.index, ctx.ledger().records().edit(s.instance), arrival.host);
  }
}

// Only the source knows that a migration has failed. The VM may since have been moved or restarted,
// and may not run.
std::string describe_leftover(const Context& ctx, const Observed& vm, const Observed& arrival) {
  const char* state = vm.run == RunState::running  ? "runs"
                      : vm.run == RunState::paused ? "is paused"
                                                   : "is stopping";
  const bool has_failed =
      vm.outgoing_migration.to == arrival.host && vm.outgoing_migration.failure.count > 0;
  return std::string("left over from ") + (has_failed ? "a failed" : "an earlier") +
         " live migration; the VM " + state + " on " + ctx.index.host_name(vm.host);
}

// Returns why the migration in flight is to be canceled; empty while it is wanted.
std::string why_migration_is_unwanted(const Context& ctx, const Subject& s, const MigrateVm& work) {
  using Kind = InstanceRequest::Kind;
  if (s.ensure != Ensure::running) return "the VM is to be stopped";
  if (const InstanceRequest* asked = find_value(ctx.cluster.jobs.requests, s.name)) {
    if (asked->kind == Kind::restart) return asked->user + " has asked for a restart";
    if (asked->kind == Kind::reset && s.vm->last_reset != asked->id)
      return asked->user + " has asked for a reset";
    if (asked->kind == Kind::migrate && asked->to != HostId{} && asked->to != work.to)
      return asked->user + " has asked for another host";
  }
  // The guest and the other VMs there keep writing, so the data may no longer fit.
  if (const HostView* to = ctx.index.host(work.to);
      to && !disk_space_problem({to}, s.vm->storage_class, 1).empty() &&
      ctx.ledger().data_to_migrate(s.instance, work.to) > 0) {
    return to->name + " has run out of disk space";
  }
  const bool must_leave = !evacuation_reason(ctx, s, *s.vm).empty() ||
                          ctx.index.host(s.vm->host)->shutdown_at ||
                          vm_leaves_degraded_host(ctx, s);
  return work.evacuates && !must_leave ? "it is no longer requested" : "";
}

}  // namespace

bool can_migrate(const HostView& home, const Instance& instance, const Observed& vm) {
  return vm.outgoing_migration.failure.count < migrations_max &&
         !why_vm_cannot_migrate(home, instance, vm);
}

std::string describe_migration(const Context& ctx, const Subject& s, const MigrateVm& migrate) {
  std::string text = "migrating to " + ctx.index.host_name(migrate.to);
  if (!s.vm || s.vm->outgoing_migration.state != OutgoingMigration::State::in_progress ||
      s.vm->outgoing_migration.bytes == 0)
    return text;
  const std::uint64_t done = s.vm->outgoing_migration.done * 100 / s.vm->outgoing_migration.bytes;
  return text + ", " + std::to_string(std::min<std::uint64_t>(done, 99)) + " %";
}

// A cancellation makes no VM run, so it needs no exclusion from other commands, and no maintenance
// holds it back.
Decision cancel_migration(Context& ctx, const Action& sent, std::string why) {
  for (const InFlight& command : ctx.cluster.in_flight) {
    if (command.action.instance == sent.instance && command.action.on == sent.on &&
        std::holds_alternative<CancelMigration>(command.action.work)) {
      return ctx.wait(sent.instance, ReasonCode::live_migration,
                      ctx.describe_progress(command.action));
    }
  }
  const CancelMigration work{std::get<MigrateVm>(sent.work).incarnation};
  return ctx.emit(sent.instance, sent.on, work, std::move(why), true);
}

Decision follow_sent_migration(Context& ctx, const Subject& s, const Action& sent) {
  const MigrateVm& work = std::get<MigrateVm>(sent.work);
  if (s.vm && s.vm->host == sent.on) {
    if (std::string why = why_migration_is_unwanted(ctx, s, work); !why.empty())
      return cancel_migration(ctx, sent, std::move(why));
  }
  return ctx.wait(s.name, ReasonCode::live_migration, describe_migration(ctx, s, work));
}

Decision finish_migration(Context& ctx, const Subject& s) {
  const Copies& copies = s.copies;
  if (copies.arrivals.empty()) return await_arrival(ctx, s);
  const Observed& arrival = *copies.arrivals.front();
  if (!copies.unknown.empty()) {
    if (s.vm) return Decision::pass();  // The instance is maintained where it runs.
    return ctx.wait(s.name, ReasonCode::host_unreachable,
                    "migrated to " + ctx.index.host_name(arrival.host) + "; " + copies.unknown);
  }
  const bool disk_is_copy = storage_traits(arrival.disk).copied_on_migration;
  const auto discard = [&](const std::string& why) {
    if (arrival.presence == Presence::absent)
      return ctx.emit(s.name, arrival.host, RemoveDisk{Disposal::erase}, why);
    return ctx.emit(s.name, arrival.host,
                    StopVm{arrival.incarnation, Duration::zero(), disk_is_copy, Disposal::erase},
                    why);
  };
  const auto resume = [&](const std::string& why) {
    Resume work{arrival.incarnation, {}, arrival.paused_under};
    work.leases = recorded_leases(*s.desired.resource, s.instance);
    work.replicas = replicas_handed_over(ctx.disk_record(s), arrival.host);
    return run_vm(ctx, s, arrival.host, std::move(work), why, true);
  };
  if (s.vm) return discard(describe_leftover(ctx, *s.vm, arrival));
  const bool has_left = copies.left && copies.left->outgoing_migration.copy == arrival.incarnation;
  const bool confirmed = has_left && copies.left->outgoing_migration.to == arrival.host;
  // The result of an earlier attempt has the same incarnation, but lacks everything written since.
  const HostView* went_to =
      has_left && !confirmed ? ctx.index.host(copies.left->outgoing_migration.to) : nullptr;
  if (went_to && went_to->state != HostState::lost) {
    return discard("left over from a failed live migration; the VM has since moved to " +
                   went_to->name);
  }
  const bool whole = arrival.arrival == Arrival::whole;
  if (whole && storage_traits(arrival.disk).replicated) {
    if (confirmed && !has(ctx.cluster.mutations, Mutation::rule_25_9_keep_generation))
      accept_replica(ctx, s, arrival);
    const bool is_mutated = has(ctx.cluster.mutations, Mutation::rule_25_9_keep_generation) ||
                            has(ctx.cluster.mutations, Mutation::rule_25_13_dropped_replica);
    if (!replicas_handed_over(ctx.disk_record(s), arrival.host).empty() ||
        (confirmed && is_mutated))
      return resume("live-migrated from " + ctx.index.host_name(ctx.disk_record(s).host));
    return discard(confirmed ? "its replica fell out of sync during the live migration"
                             : "the live migration was not confirmed as complete");
  }
  if (confirmed) {
    if (whole) return resume("live-migrated from " + ctx.index.host_name(copies.left->host));
    // The destination's report is older than the source's.
    if (const Decision decision = await_arrival(ctx, s)) return decision;
  }
  // Without confirmation the source may have let the VM run on, so the arrival may be older than a
  // shared disk or the source's disk. If no such disk exists, the arrival is the newest state.
  // So is a replica, if the disk has been replicated since.
  const DiskRecord& record = ctx.disk_record(s);
  const auto newer = std::ranges::find_if(copies.disks, [&](const Observed* disk) {
    return !is_abandoned(record, *disk) &&
           (disk->host == record.host || !is_older_disk(*disk, arrival));
  });
  const bool is_complete_copy =
      whole && disk_is_copy && record.replication.state == ReplicationState::none;
  if (is_complete_copy && newer != copies.disks.end()) {
    // The arrival is all that is left if the source's drive is dead.
    if (const Decision decision = await_unusable_disk(ctx, s, **newer, arrival)) return decision;
  }
  if (!is_complete_copy || newer != copies.disks.end())
    return discard("the live migration was not confirmed as complete");
  if (const Decision decision = ctx.block_in_mass_failure(s)) return decision;
  if (const Decision decision = await_disk(ctx, s)) return decision;
  return resume("the live migration is complete, and no other VM or disk of the instance remains");
}

std::map<HostId, InstanceName>& LiveMigration::migrations_by_host() {
  if (migrating_) return *migrating_;
  migrating_.emplace();
  for (const InFlight& command : ctx_.cluster.in_flight) {
    const auto* work = std::get_if<MigrateVm>(&command.action.work);
    if (!work || !will_report_command_results(ctx_.index.host(command.action.on))) continue;
    migrating_->emplace(command.action.on, command.action.instance);
    migrating_->emplace(work->to, command.action.instance);
  }
  return *migrating_;
}

// Returns what the migration waits for; empty when it may begin. A host takes part in one migration
// at a time, because two would only share its network. The VM keeps serving, so the instances of a
// resource need not wait for one another.
std::string LiveMigration::why_migration_must_wait(const Subject& s, const HostView& to) {
  if (std::string why = why_unsafe_to_move(ctx_, s); !why.empty()) return why;
  if (find_by(s.copies.disks, &Observed::host, to.id))
    return "waiting for the removal of its older disk on " + to.name;
  const OutgoingMigration& last = s.vm->outgoing_migration;
  if (!find_migration_request(ctx_, s) && ctx_.requeue_retry(last.failure)) {
    return ctx_.describe_retry("live migration to " + ctx_.index.host_name(last.to), last.failure);
  }
  if (needs_replica_host(s.instance)) {
    if (std::string why = why_replica_is_unready(ctx_, s, to); !why.empty()) return why;
  }
  for (const HostId host : {s.vm->host, to.id}) {
    const auto busy = migrations_by_host().find(host);
    if (busy != migrations_by_host().end())
      return "waiting for the live migration of " + busy->second.value;
  }
  return {};
}

LiveMigration::Attempt LiveMigration::migrate(const Subject& s, const std::string& reason) {
  if (auto obstacle = migration_obstacle(ctx_, s)) return {std::nullopt, std::move(*obstacle)};
  const Observed& vm = *s.vm;
  PlacementRequest request = placement_request(ctx_, s);
  request.live_from = ctx_.index.host(vm.host);
  if (vm.outgoing_migration.failure.count > 0) request.avoid = vm.outgoing_migration.to;
  if (const InstanceRequest* asked = find_migration_request(ctx_, s)) {
    request.leaves = vm.host;
    if (asked->to != HostId{}) request.only = asked->to;
  }
  if (needs_replica_host(s.instance)) prefer_replica(ctx_, s, request);
  const Placement there = place(request, ctx_.ledger());
  Leaving leaving{
      .instance = s.name, .host = vm.host, .state = Leaving::State::waiting, .live = true};
  if (there.host && needs_replica_host(s.instance)) {
    if (auto held = avoid_full_copy(ctx_, redundancy_, s, *there.host)) {
      ctx_.plan.leaving.push_back(std::move(*held));
      return {Decision::pass()};
    }
    const ReplicationRecord& record = ctx_.disk_record(s).replication;
    const auto others = std::ssize(record.replicas) - (replica_on(record, there.host->id) ? 1 : 0);
    leaving.replaces_copy = others + 1 >= s.instance.replication.copies;
    if (std::string why = redundancy_.prepare_migration(s, *there.host); !why.empty())
      return {std::nullopt, std::move(why)};
  }
  Decision decision = Decision::pass();
  if (!there.host) {
    decision = images_.fetch_for_evacuation(s, request, leaving);
    if (leaving.reason.empty()) leaving.reason = pending_report(ctx_, s, *request.live_from);
    if (leaving.reason.empty()) {
      const bool is_full = there.reason.code == ReasonCode::insufficient_capacity;
      return {std::nullopt, there.reason.text, is_full};
    }
  } else if (leaving.reason = why_migration_must_wait(s, *there.host); leaving.reason.empty()) {
    const HostView& to = *there.host;
    ctx_.ledger().take(to.id, s.instance);
    ctx_.ledger().take_disk_space(to.id, s.instance.storage_class,
                                  ctx_.ledger().data_to_migrate(s.instance, to.id));
    migrations_by_host().emplace(vm.host, s.name);
    migrations_by_host().emplace(to.id, s.name);
    leaving.state = Leaving::State::in_progress;
    leaving.reason = "live migration to " + to.name;
    leaving.has_turn = true;
    if (may_be_released(ctx_, vm) && !has(ctx_.cluster.mutations, Mutation::rule_35_5_migrate)) {
      ctx_.plan.leaving.push_back(std::move(leaving));
      return {ctx_.wait(s.name, ReasonCode::live_migration,
                        progress_of(SetGuarding{}, request.live_from->name))};
    }
    MigrateVm work{with_sizes_of(s.instance, vm.spec), vm.incarnation, to.id, to.name};
    if (const RecordedReplica* replica = replica_on(ctx_.disk_record(s).replication, to.id))
      work.replica = replica->generation;
    if (!storage_traits(vm.disk).replicated) work.snapshots = snapshots_to_copy(ctx_, s);
    work.evacuates = !evacuation_reason(ctx_, s, vm).empty() || vm_leaves_degraded_host(ctx_, s);
    decision = ctx_.emit(s.name, vm.host, std::move(work), reason);
    if (!decision.acts() && ctx_.plan.blocked.back().reason.code == ReasonCode::maintenance) {
      leaving.state = Leaving::State::waiting;
      leaving.reason = ctx_.plan.blocked.back().reason.text;
    }
  }
  ctx_.plan.leaving.push_back(std::move(leaving));
  return {decision};
}

Decision LiveMigration::migrate_or_stay(const Subject& s, const std::string& reason) {
  const Attempt live = migrate(s, reason);
  if (live.decision) return *live.decision;
  ctx_.plan.leaving.push_back({.instance = s.name,
                               .host = s.vm->host,
                               .state = Leaving::State::blocked,
                               .reason = "live migration is not possible" +
                                         (live.obstacle.empty() ? "" : ": " + live.obstacle)});
  if (live.lacks_capacity) ctx_.plan.leaving.back().code = ReasonCode::insufficient_capacity;
  return Decision::pass();
}

}  // namespace cierzo::reconciler
