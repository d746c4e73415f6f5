#include "resources/reconciler/replication/redundancy.hpp"

#include <algorithm>
#include <utility>

#include "resources/common/lookup.hpp"
#include "resources/model/cloud/view.hpp"
#include "resources/model/spec.hpp"
#include "resources/reconciler/replication/cleanup.hpp"
#include "resources/reconciler/replication/failover.hpp"
#include "resources/reconciler/replication/reboot.hpp"
#include "resources/reconciler/replication/slow_replica.hpp"
#include "resources/reconciler/snapshots/steps.hpp"
#include "resources/reconciler/standby/takeover.hpp"
#include "resources/reconciler/steps/failover_delay.hpp"
#include "resources/reconciler/steps/migration/degraded_hosts.hpp"
#include "resources/reconciler/steps/migration/evacuation.hpp"
#include "resources/reconciler/steps/migration/network_faults.hpp"
#include "resources/scheduler/plan_scope.hpp"
#include "resources/scheduler/platforms.hpp"
#include "resources/storage/promotion.hpp"
#include "resources/storage/same_storage.hpp"

namespace cierzo::reconciler {
namespace {

using Link = ReplicaLink::State;
using ReplicaStep = Replicate::Step;

// After so many failures of one step, the sync is given up and another host is preferred.
constexpr int step_failures_max = 3;
// A disk waits for the host of a former copy for about three times as long as a full copy takes at
// 100 MiB/s. A small disk is copied sooner than any host boots.
constexpr Duration replica_timeout_per_gib = std::chrono::seconds(30);
constexpr Duration replica_timeout_max = std::chrono::minutes(30);
constexpr std::uint64_t small_disk_bytes = 512 << 20;
// A healthy host gets a full copy of this much within about ten seconds.
constexpr std::uint64_t quickly_copied_bytes = 1 << 30;
constexpr Duration mtu_retry_interval = std::chrono::minutes(10);

bool wants_replica(const Subject& s) {
  return storage_traits(s.instance.disk).replicated &&
         (!s.vm || storage_traits(s.vm->disk).replicated);
}

bool has_lost_replicas(const HostView& host) {
  return host.state == HostState::lost && !host.serves_replicas;
}

bool has_listed_all_replicas(const HostView& host, const InstanceName& name) {
  return StateIndex::answers(host) && !host.capacity.has_unavailable_class() &&
         !host.unreadable_files.contains(name);
}

bool lacks_current_copies(const ReplicationRecord& record, const Instance& instance) {
  return std::ranges::count_if(record.replicas, &RecordedReplica::in_sync) + 1 <
         instance.replication.copies;
}

bool is_leaving(const Context& ctx, const Subject& s) {
  return !evacuation_reason(ctx, s, *s.vm).empty() || has_lost_uplink(ctx, s) ||
         vm_leaves_degraded_host(ctx, s);
}

// True when the host lacks the CPU, the firmware or the QEMU for the VM. Networks, devices and
// mounted files do not count, because they are often back sooner than a disk is copied.
bool lacks_virtual_hardware(const HostView& host, const Instance& instance) {
  const auto is_lacking = [&](const Requirement& need) {
    using Of = Requirement::Kind;
    const bool is_lasting = need.is_for_boot() || need.kind == Of::cpu_features ||
                            need.kind == Of::cpu_model || need.kind == Of::emulator ||
                            need.kind == Of::machine_type || need.kind == Of::qemu_module ||
                            need.kind == Of::program;
    return is_lasting && !requirement_problem(host, instance, need).empty();
  };
  return !platform_problem(host, instance).empty() ||
         std::ranges::any_of(instance.requirements, is_lacking);
}

bool must_move(const Context& ctx, const Subject& s, const RecordedReplica& replica) {
  const HostView* host = ctx.index.host(replica.host);
  return host &&
         (drain_moves_replicas(*host, s.instance) || !pool_rank(s.instance, *host) ||
          replica_leaves_degraded_host(ctx, s, *host) || lacks_virtual_hardware(*host, s.instance));
}

// The next step of a sync would cancel the backup. A move that only improves the placement waits.
bool sync_awaits_backup(const Context& ctx, const Subject& s) {
  if (!ctx.cluster.jobs.backing_up.contains(s.instance.resource)) return false;
  const ReplicationRecord& record = ctx.disk_record(s).replication;
  const auto moves = [&](const RecordedReplica& recorded) { return must_move(ctx, s, recorded); };
  return !s.vm->primary.has_link(Link::hashing) && !s.vm->primary.has_link(Link::copying) &&
         !lacks_current_copies(record, s.instance) && !is_leaving(ctx, s) &&
         std::ranges::none_of(record.replicas, moves);
}

// True when a disk that lacks a copy is better off with a full sync to another host. A large disk
// would lack the copy for too long, so it catches up on a degraded host first, and moves later.
bool is_poor_sync_target(const Subject& s, const HostView& host) {
  const bool is_large = s.vm && s.vm->primary.layout.used_bytes > quickly_copied_bytes;
  return host.misses_commands || stalls_transfers(host) || (host.degraded && !is_large);
}

Duration replica_timeout_of(const Subject& s) {
  const std::uint64_t bytes = s.vm->primary.layout.used_bytes;
  const auto mib = static_cast<std::int64_t>(bytes < small_disk_bytes ? 0 : bytes >> 20);
  return s.instance.replication.timeout.value_or(
      std::min<Duration>(replica_timeout_per_gib / 1024 * mib, replica_timeout_max));
}

// Returns the hosts with a former copy that are away, and may be back soon.
std::vector<const HostView*> find_awaited_hosts(const Context& ctx, const Subject& s) {
  std::vector<const HostView*> hosts;
  for (const FormerCopy& copy : ctx.disk_record(s).replication.former) {
    const HostView* host = ctx.index.host(copy.host);
    if (!host || host->id == s.vm->host || !pool_rank(s.instance, *host)) continue;
    if (is_poor_sync_target(s, *host) || find_protected_copy(ctx, s) == host->id) continue;
    // After a boot, the agent reports before the guard and the bridges are ready.
    const bool is_away = !could_run_if_empty(*host, s.instance) ||
                         find_unreported_external_disk(s.instance, *host) || host->shutdown_at ||
                         host->maintenance;
    if (is_away && !drain_moves_replicas(*host, s.instance) &&
        (!host->confirmed_lost || host->vacated))
      hosts.push_back(host);
  }
  return hosts;
}

// Returns a step of the last sync that has failed repeatedly and is still backing off, or nullptr.
const Failure* find_repeated_failure(const Context& ctx, const Subject& s, HostId replica) {
  for (const Failure* failure :
       {ctx.cluster.failure_of(s.name, replica, Replicate{ReplicaStep::serve}),
        ctx.cluster.failure_of(s.name, s.vm->host, Replicate{ReplicaStep::hash}),
        ctx.cluster.failure_of(s.name, s.vm->host, Replicate{ReplicaStep::copy})}) {
    if (failure && failure->count >= step_failures_max && due(*failure) > ctx.cluster.now) {
      return failure;
    }
  }
  return nullptr;
}

// A sync from a host that drops large packets stalls the guest until it fails. It is still tried
// now and then, because the diagnosis may be wrong.
Reason await_mtu_repair(Context& ctx, const Observed& vm) {
  const HostFault* fault = find_value(ctx.cluster.host_faults, vm.host);
  const Time until = vm.replication.last + mtu_retry_interval;
  if (!fault || fault->kind != HostFault::Kind::mtu || vm.replication.count == 0 ||
      until <= ctx.cluster.now) {
    return {};
  }
  ctx.requeue(until);
  return {ReasonCode::replica_missing, "large packets from " + ctx.index.host_name(vm.host) +
                                           " do not pass; check the MTU of its switch port"};
}

bool hangs_for(const Context& ctx, const Subject& s, const HostView& host,
               const RecordedReplica& replica) {
  if (!host.disk_health.hung) return false;
  const HostedReplica* found = find_replica(ctx.index, s.name, replica);
  return !found || !host.disk_health.working_classes.contains(found->replica->storage_class);
}

// Returns why the VM must give up this replica at once; empty when it need not.
std::string why_replica_is_lost(const Context& ctx, const Subject& s,
                                const RecordedReplica& replica) {
  const Observed& vm = *s.vm;
  const ReplicaLink* link = vm.primary.link(replica.generation);
  const HostView* host = ctx.index.host(replica.host);
  if (!host) return "its host was removed from the cluster";
  if (has_lost_replicas(*host)) return "host " + host->name + " is " + describe_loss(*host);
  if (!wants_replica(s)) return "the disk is no longer replicated";
  // QEMU closes its connections when it exits. If the replica has really failed, the guest's next
  // write pauses the VM, and ends a live migration.
  const bool may_be_exiting =
      (ctx.index.in_flight<MigrateVm>(s.name) &&
       !has(ctx.cluster.mutations, Mutation::rule_25_13_dropped_replica)) ||
      (vm.run == RunState::running ? ctx.index.in_flight<StopVm>(s.name) != nullptr
                                   : vm.run != RunState::paused);
  const bool has_failed = link && link->state == Link::failed && !may_be_exiting;
  if (host->state == HostState::online &&
      (has_failed ? host->disk_health.stalled : hangs_for(ctx, s, *host, replica)))
    return why_unreachable(*host);
  if (has_failed) return link->error;
  if (!host->capacity.space_of(s.instance.storage_class).problem.empty() &&
      !find_replica(ctx.index, s.name, replica))
    return host->name + " " + storage_class_problem(*host, s.instance.storage_class).text;
  if (host->id == vm.host) return "the VM has moved to its host";
  if (const HostedReplica* hosted = find_replica(ctx.index, s.name, replica)) {
    const std::string server = host->capacity.space_of(hosted->replica->storage_class).file_server;
    if (!server.empty() && vm.lost_files.disks.empty() &&
        server == ctx.index.host(vm.host)->capacity.space_of(vm.storage_class).file_server)
      return "it is on the same file server as the disk (" + server + ")";
  }
  const HostedReplica* found = find_replica(ctx.index, s.name, replica);
  if (found && found->replica->outgrown && vm.run == RunState::running && !may_be_exiting)
    return "it needs more space than " + host->name + " has left for it";
  // The link does not fail while the guest is idle, or while the server has the deleted files open.
  if (replica.in_sync && !found && has_listed_all_replicas(*host, s.name) &&
      vm.run == RunState::running && !may_be_exiting && vm.lost_files.disks.empty())
    return "its files are missing on " + host->name;
  if (replica.in_sync) return link || vm.primary.unknown ? "" : "the VM is not attached to it";
  if (const Failure* failure = find_repeated_failure(ctx, s, host->id)) return failure->error;
  const bool ended = found && found->replica->port == 0 && !found->replica->preparing;
  if (ended && !ctx.index.replicating(s.name, host->id)) return "its server has ended";
  const bool is_connected = link && link->state != Link::hashing && link->state != Link::hashed;
  if (!is_connected && (host->state == HostState::stopped || host->vacated))
    return "the agent of " + host->name + " is stopped";
  return {};
}

// Returns a link to a replica that the record does not have, or nullptr.
const ReplicaLink* find_unrecorded_link(const ReplicationRecord& record, const Observed& vm) {
  for (const ReplicaLink& link : vm.primary.links) {
    if (!find_by(record.replicas, &RecordedReplica::generation, link.generation)) return &link;
  }
  return nullptr;
}

bool is_ready_for_sync(Context& ctx, const Subject& s) {
  const DiskRecord& record = ctx.disk_record(s);
  return s.vm->primary.is_settled() && !find_unrecorded_link(record.replication, *s.vm) &&
         record.host == s.vm->host && record.next_host == HostId{} && record.restore.empty() &&
         !record.abandoned && !(s.copies.disks.empty() && is_finishing_takeover(ctx, s));
}

// A process that the guard has stopped takes no commands. It is resumed first, which is safe
// because it cannot write without its replicas.
bool must_detach(const ReplicationRecord& record, const Observed& vm) {
  const ReplicaLink* outdated = find_unrecorded_link(record, vm);
  return outdated && outdated->generation < record.generation && vm.paused_under == 0;
}

// Returns why a replica that is recorded as in sync cannot be relied on; empty when it can. The
// record of a disk without a VM does not change when its replica is lost.
std::string why_replica_is_gone(const Context& ctx, const InstanceName& name,
                                const RecordedReplica& replica) {
  const HostView* host = ctx.index.host(replica.host);
  if (!host) return "the host of its replica was removed from the cluster";
  if (has_lost_replicas(*host))
    return "its replica is on " + host->name + ", which is " + describe_loss(*host);
  const bool missing = StateIndex::answers(*host) && !find_replica(ctx.index, name, replica);
  if (missing && host->unreadable_files.contains(name))
    return describe_unreadable_file(*host, name);
  return missing ? "its replica is missing on " + host->name : "";
}

DiskRedundancy describe_redundancy(const Context& ctx, const Subject& s, const Reason& pending) {
  const DiskRecord& record = ctx.disk_record(s);
  DiskRedundancy entry{s.name, record.replication.state, record.host, {}, 0, 0, pending.text};
  entry.blocked = pending.code == ReasonCode::replica_missing;
  entry.copies = s.instance.replication.copies;
  entry.scrub = value_or(ctx.cluster.jobs.scrubs, s.name);
  if (entry.state == ReplicationState::promoting) {
    entry.replica = record.replication.replica;
    return entry;
  }
  const DiskRecord* stored = find_value(ctx.cluster.disk_records, s.name);
  for (const RecordedReplica& replica : record.replication.replicas) {
    // Only a stored record allows a promotion.
    const RecordedReplica* known = stored ? replica_on(stored->replication, replica.host) : nullptr;
    if (!replica.in_sync || !known || *known != replica) {
      entry.target = replica.host;
    } else if (std::string why = why_replica_is_gone(ctx, s.name, replica); !why.empty()) {
      entry.reason = std::move(why);
    } else {
      entry.in_sync.push_back(replica.host);
      const HostedReplica* found = find_replica(ctx.index, s.name, replica);
      if (found && found->replica->unverified) entry.unverified.push_back(replica.host);
    }
    if (const ReplicaLink* link = s.vm ? s.vm->primary.link(replica.generation) : nullptr;
        link && link->state == Link::copying) {
      entry.bytes = link->bytes;
      entry.done = link->done;
    }
  }
  entry.state = std::ssize(entry.in_sync) + 1 >= entry.copies ? ReplicationState::in_sync
                : entry.target != HostId{}                    ? ReplicationState::syncing
                                                              : ReplicationState::degraded;
  // The record keeps the sync, because the host may return and continue it.
  if (const HostView* source = ctx.index.host(record.host);
      entry.state == ReplicationState::syncing && s.copies.unknown.empty() && source &&
      source->state == HostState::lost) {
    entry.state = ReplicationState::degraded;
    entry.reason =
        "its sync is interrupted, because " + source->name + " is " + describe_loss(*source);
  }
  entry.replica = entry.in_sync.empty() ? entry.target : entry.in_sync.front();
  if (s.vm && !wants_replica(s)) {
    entry.reason = "replication begins when the VM is restarted";
    entry.blocked = s.desired.resource->defers_restart(s.name);
  } else if (!s.vm && entry.reason.empty() && entry.state == ReplicationState::degraded) {
    entry.reason = "a replica is made only while the VM runs";
  }
  return entry;
}

// Returns the instances that are about to fail over to a host of the scheduler's choice.
std::vector<Subject> find_failovers(const Context& ctx) {
  std::vector<Subject> found;
  const auto is_online = [](const HostView& host) { return host.state == HostState::online; };
  if (std::ranges::all_of(ctx.cluster.hosts, is_online)) return found;
  for (const std::size_t resource : resource_indexes_by_priority(ctx.cluster.desired)) {
    const DesiredResource& desired = ctx.cluster.desired[resource];
    if (desired.resource->ensure != Ensure::running) continue;
    for (std::size_t which = 0; which < desired.instances.size(); ++which) {
      Subject s = ctx.subject(resource, which);
      if (s.ensure != Ensure::running) continue;
      // The instance's failover is suspended.
      if (s.copies.lost && s.copies.lost->maintenance) continue;
      const bool is_down = s.copies.live.empty() && (s.copies.lost || s.copies.on_unreachable_host);
      const bool needs_host = !s.copies.launch && !needs_cloud(*desired.resource, s.instance) &&
                              !ctx.index.in_flight<StartVm>(s.name);
      if (is_down && needs_host && fails_over(s.instance)) found.push_back(std::move(s));
    }
  }
  return found;
}

}  // namespace

Decision Redundancy::postpone_sync(ReasonCode code, std::string text) {
  current_.pending = {code, std::move(text)};
  return Decision::pass();
}

// Takes the capacity for the failovers of this priority that the plan has not yet started.
// The caller gives it back. Higher priorities already have theirs (reserve_for_waiting_instances).
std::vector<std::pair<HostId, const Instance*>> Redundancy::reserve_failovers(int priority) {
  if (!failovers_) failovers_.emplace(find_failovers(ctx_));
  const std::map<HostId, int> no_siblings;
  std::vector<std::pair<HostId, const Instance*>> taken;
  for (const Subject& s : *failovers_) {
    const auto starts_it = [&](const Action& action) {
      return std::holds_alternative<StartVm>(action.work) && action.instance == s.name;
    };
    if (s.desired.resource->priority != priority ||
        ctx_.reservations.has_restart_reservation(s.name) ||
        std::ranges::any_of(ctx_.plan.actions, starts_it)) {
      continue;
    }
    PlacementRequest request{&s.instance, &no_siblings, &s.copies.tried};
    request.is_displaced = true;
    const HostView* host = cierzo::place(request, ctx_.ledger()).host;
    if (!host && may_copy_image(s.instance) && images_.has_source(s.instance.image))
      host = choose_host_for_image_copy(request, ctx_.ledger());
    if (!host) continue;
    ctx_.ledger().take(host->id, s.instance);
    taken.emplace_back(host->id, &s.instance);
  }
  return taken;
}

// `relocates` is the host of a misplaced replica that the new one is to replace.
ReplicaPlacement Redundancy::choose_replica_host(const Subject& s, HostId primary,
                                                 const HostView* relocates) {
  const ReplicationRecord& record = ctx_.disk_record(s).replication;
  const std::string image = s.vm ? s.vm->spec.image : s.instance.image;
  ReplicaRequest request{&s.instance, ctx_.index.host(primary), image, replica_bytes(s)};
  request.only = current_.destination;
  request.too_slow = find_protected_copy(ctx_, s);
  request.is_urgent = lacks_current_copies(record, s.instance);
  for (const RecordedReplica& replica : record.replicas) {
    request.taken.insert(replica.host);
    const HostView* host = ctx_.index.host(replica.host);
    if (host && host != relocates && replica.in_sync && !must_move(ctx_, s, replica))
      request.zones.insert(host->zone);
  }
  for (const HostView& host : ctx_.cluster.hosts) {
    if (relocates && !relocations_.allows_move(s, *relocates, host)) request.taken.insert(host.id);
  }
  std::set<HostId> with_bitmap;
  const auto note_copy = [&](HostId host) {
    const ReusableCopy copy = find_reusable_copy(ctx_, s, host);
    if (copy.generation != 0) request.reusable.insert(host);
    if (copy.has_bitmap && !request.taken.contains(host)) with_bitmap.insert(host);
    if (copy.has_bitmap && !is_poor_sync_target(s, *ctx_.index.host(host)))
      request.tolerated.insert(host);
  };
  for (const HostedReplica& hosted : ctx_.index.replicas(s.name)) note_copy(hosted.host->id);
  for (const Observed* disk : s.copies.disks) note_copy(disk->host);
  // A host whose copy can catch up gets a second chance, because the alternative is a full copy.
  const int tolerated = request.reusable.contains(record.failed) ? 1 : 0;
  const HostView* failed = ctx_.index.host(record.failed);
  if (s.vm && tolerated > 0 && failed && is_expected_after_reboot(*failed)) {
    // Each reboot breaks a link, and may interrupt a step.
    if (s.vm->replication.count > step_failures_max || find_repeated_failure(ctx_, s, failed->id))
      request.avoid = record.failed;
  } else if (s.vm &&
             (s.vm->replication.count > tolerated ||
              ctx_.cluster.failure_of(s.name, record.failed, Replicate{ReplicaStep::serve}) ||
              ctx_.cluster.failure_of(s.name, primary, Replicate{ReplicaStep::copy}))) {
    request.avoid = record.failed;
  }
  // Only the last failure is recorded, so two hosts behind a faulty path would take turns forever.
  if (failed && request.is_urgent && s.vm && s.vm->replication.count > step_failures_max)
    request.in_turn_after = request.avoid;
  // A replica keeps its capacity for good, so a VM that is down comes first.
  const auto taken = reserve_failovers(s.desired.resource->priority);
  // After its successor has failed, a slow replica returns only if no other host can be synced.
  if (const FormerCopy* slow = find_slow_copy(record); slow && s.vm && !request.too_slow) {
    const HostView* host = ctx_.index.host(slow->host);
    request.too_slow = slow->host;
    const HostView* other = place_replica(request, ctx_.ledger()).host;
    if (!host || !host->degraded || !other || other->degraded || other->misses_commands ||
        s.vm->replication.count > step_failures_max || find_repeated_failure(ctx_, s, other->id))
      request.too_slow.reset();
  }
  ReplicaPlacement there = place_replica(request, ctx_.ledger());
  // A comparison reads the whole disk, which is too slow while copies are missing.
  if (request.is_urgent && there.host && !with_bitmap.contains(there.host->id)) {
    ReplicaRequest faster = request;
    faster.reusable = with_bitmap;
    const ReplicaPlacement other = place_replica(faster, ctx_.ledger());
    if (other.host && with_bitmap.contains(other.host->id)) there = other;
  }
  for (const auto& [host, instance] : taken) ctx_.ledger().give_back(host, *instance);
  if (!there.host && !taken.empty() && place_replica(request, ctx_.ledger()).host)
    there.problem +=
        "; capacity is reserved for the failover of " + taken.back().second->name.value;
  return there;
}

// Counts the replicas that the disk lacks, and those that must move. A sync counts as a replica.
int Redundancy::missing_replicas(const Subject& s) const {
  const auto stays = [&](const RecordedReplica& recorded) { return !must_move(ctx_, s, recorded); };
  const auto staying = std::ranges::count_if(ctx_.disk_record(s).replication.replicas, stays);
  return s.instance.replication.copies - 1 - static_cast<int>(staying);
}

void Redundancy::drop_recorded_replica(const Subject& s, HostId host) {
  drop_replica(ctx_.cluster, ctx_.index, ctx_.ledger().records().edit(s.instance), host);
  current_.has_dropped = true;
}

// True when a long sync should make way for a host that has returned with a former copy.
bool Redundancy::has_faster_host(const Subject& s, const RecordedReplica& syncing) {
  const ReplicaLink* link = s.vm->primary.link(syncing.generation);
  const HostedReplica* replica = find_replica(ctx_.index, s.name, syncing);
  if (!link || !replica || replica->replica->method == SyncMethod::bitmap ||
      link->bytes < link->done + small_disk_bytes ||
      ctx_.disk_record(s).replication.former.empty() || s.vm->replication.count > 1 ||
      is_leaving(ctx_, s)) {
    return false;
  }
  const HostView* other = choose_replica_host(s, s.vm->host).host;
  return other && other->drain == HostDrain::no && !is_poor_sync_target(s, *other) &&
         find_reusable_copy(ctx_, s, other->id).has_bitmap;
}

// True when a sync should start over on another host, because its own is to be left or is unfit.
bool Redundancy::has_better_host(const Subject& s, const RecordedReplica& syncing) {
  const ReplicationRecord& record = ctx_.disk_record(s).replication;
  const HostView& host = *ctx_.index.host(syncing.host);
  const bool lacks_copies = lacks_current_copies(record, s.instance);
  const bool is_stuck = host.misses_commands && !s.vm->primary.link(syncing.generation);
  if (is_stuck || (host.degraded && lacks_copies)) {
    const HostView* other =
        is_poor_sync_target(s, host) ? choose_replica_host(s, s.vm->host).host : nullptr;
    // The sync may be here because the other host has failed. They must not take turns forever.
    return other && !is_poor_sync_target(s, *other) &&
           (other->id != record.failed || is_stuck || stalls_transfers(host));
  }
  // A copy on a drained host may catch up first, because that is the fastest way to redundancy.
  const HostedReplica* replica = find_replica(ctx_.index, s.name, syncing);
  const bool is_urgent = lacks_copies && (!replica || replica->replica->method != SyncMethod::full);
  return must_move(ctx_, s, syncing) && !is_urgent && choose_replica_host(s, s.vm->host).host;
}

void Redundancy::drop_surplus(const Subject& s) {
  const ReplicationRecord& record = ctx_.disk_record(s).replication;
  if (ctx_.index.in_flight<MigrateVm>(s.name)) return;  // A detach would end the migration.
  if (const RecordedReplica* syncing = syncing_replica(record)) {
    const HostId host = syncing->host;
    const bool is_unneeded =
        !is_leaving(ctx_, s) && missing_replicas(s) < 0 && !find_replaced_replica(ctx_, s);
    if (has_better_host(s, *syncing) || is_unneeded || has_faster_host(s, *syncing))
      drop_recorded_replica(s, host);
    return;
  }
  const auto moves = [&](const RecordedReplica& recorded) { return must_move(ctx_, s, recorded); };
  if (std::ssize(record.replicas) >= s.instance.replication.copies) {
    // The newest replica of a VM that is to leave is its destination.
    if (const auto old = std::ranges::find_if(record.replicas, moves);
        old != record.replicas.end()) {
      drop_recorded_replica(s, old->host);
    } else if (!is_leaving(ctx_, s)) {
      const HostView* replaced = find_replaced_replica(ctx_, s);
      const HostView& newest = *ctx_.index.host(record.replicas.back().host);
      if (!replaced)
        drop_recorded_replica(s, newest.id);
      else if (replaced->inventory_known && StateIndex::answers(newest) &&
               !newest.unreadable_files.contains(s.name))
        drop_recorded_replica(s, replaced->id);
    }
  }
  if (!record.former.empty() && missing_replicas(s) <= 0)
    ctx_.ledger().records().edit(s.instance).replication.former.clear();
}

void Redundancy::update_record(const Subject& s) {
  DiskRecords& records = ctx_.ledger().records();
  const ReplicationRecord before = records.of(s.instance).replication;
  if (before.state == ReplicationState::promoting) return;
  const RecordedReplica* syncing = syncing_replica(before);
  // Without a VM nothing is written, so the replicas that are in sync stay current.
  if (!s.vm) {
    if (!syncing || !s.copies.unknown.empty() ||
        has(ctx_.cluster.mutations, Mutation::rule_25_3_promote_syncing))
      return;
    // A lost host may return and continue the sync. A catch-up is undone all the same, so that an
    // administrator can promote the outdated replica.
    const HostedReplica* replica = find_replica(ctx_.index, s.name, *syncing);
    if (!s.copies.lost || (replica && replica->replica->reverts))
      drop_recorded_replica(s, syncing->host);
    return;
  }
  const PrimaryState& primary = s.vm->primary;
  // A replica has all acknowledged writes, which a failing disk may not have.
  // (rule 25.8: failing primary)
  const bool fails =
      primary.own_disk_fails && !has(ctx_.cluster.mutations, Mutation::rule_25_8_failing_disk);
  if (fails && before.state == ReplicationState::in_sync) return;
  // Only a lost catalog can leave the record behind a link.
  const auto is_ahead = [&](const ReplicaLink& link) {
    return link.generation >= before.generation &&
           !find_by(before.replicas, &RecordedReplica::generation, link.generation);
  };
  if (std::ranges::any_of(primary.links, is_ahead) ||
      (before.state == ReplicationState::none && wants_replica(s))) {
    return degrade(ctx_.cluster, ctx_.index, records.edit(s.instance));
  }
  for (const RecordedReplica& replica : before.replicas) {
    if (!why_replica_is_lost(ctx_, s, replica).empty()) drop_recorded_replica(s, replica.host);
  }
  if (current_.has_dropped || primary.unknown) return;
  if (may_forget_slow_replica(ctx_, s)) records.edit(s.instance).replication.slow.reset();
  const ReplicaLink* link = syncing ? primary.link(syncing->generation) : nullptr;
  if (link && (link->state == Link::attached ||
               has(ctx_.cluster.mutations, Mutation::rule_25_1_early_in_sync))) {
    note_in_sync(records.edit(s.instance).replication);  // (rule 25.1: in sync after attach)
  } else if (has_replica(before)) {
    if (ctx_.cluster.quarantined.contains(s.instance.resource)) return;
    drop_surplus(s);
    if (const auto slow = find_slow_replica(ctx_, s); slow && !current_.has_dropped) {
      drop_recorded_replica(s, slow->host);
      records.edit(s.instance).replication.slow = slow;
    }
  } else if (before.state == ReplicationState::degraded && primary.links.empty() &&
             !storage_traits(s.instance.disk).replicated) {
    // The generations stay, because replicas that must be retained may still exist.
    // (rule 25.5: keeping old replicas)
    records.edit(s.instance).replication = {
        ReplicationState::none, before.generation, {}, 0, before.before_start};
  }
}

// The record has a higher generation than the link, and is stored before the command is sent.
// (rule 25.2: drop before detach)
Decision Redundancy::detach_dropped_replica(const Subject& s) {
  const Observed& vm = *s.vm;
  if (const Action* sent = ctx_.index.replicating(s.name, vm.host))
    return ctx_.wait_for_command(*sent);
  const ReplicationRecord& record = ctx_.disk_record(s).replication;
  const ReplicaLink& link = *find_unrecorded_link(record, vm);
  std::string reason = link.error;
  if (record.failed != HostId{})
    reason = why_replica_is_lost(ctx_, s, {record.failed, link.generation, true});
  if (record.slow && record.slow->generation == link.generation) {
    reason = "the slow disk of " + ctx_.index.host_name(record.slow->host) +
             " holds up the guest's writes";
  } else if (reason.empty()) {
    reason = record.state == ReplicationState::in_sync ? "the disk has enough other copies"
                                                       : "the VM or its disk is about to change";
  }
  Replicate step{ReplicaStep::detach, record.generation};
  for (const RecordedReplica& replica : record.replicas)
    step.generations.insert(replica.generation);
  return ctx_.emit(s.name, vm.host, std::move(step), std::move(reason));
}

Decision Redundancy::maintain_replicas(const Subject& s) {
  current_ = {};
  const DiskRecords& records = ctx_.ledger().records();
  if (!storage_traits(s.instance.disk).replicated && (!s.vm || s.vm->primary.links.empty()) &&
      records.of(s.instance).replication.state == ReplicationState::none &&
      ctx_.index.replicas(s.name).empty()) {
    return Decision::pass();
  }
  if (s.desired.resource->ensure == Ensure::absent)
    return remove_deleted_replicas(ctx_, *s.desired.resource, s.instance);
  // The links of a VM with a closed disk cannot change, and its replicas may be needed next.
  if (has_superseded_vm(ctx_, s) || (s.vm && s.vm->disk_closed)) return Decision::pass();
  update_record(s);
  const ReplicationRecord& record = records.of(s.instance).replication;
  if (s.vm && record.state != ReplicationState::promoting) {
    if (must_detach(record, *s.vm)) return detach_dropped_replica(s);
    const ReplicaLink* outdated = find_unrecorded_link(record, *s.vm);
    if (syncing_replica(record) && !outdated && ctx_.index.host(syncing_replica(record)->host)) {
      if (sync_awaits_backup(ctx_, s)) {
        current_.pending = {ReasonCode::replica_sync, "the move of its replica waits for a backup"};
      } else if (const Decision decision = sync_.advance(s)) {
        return decision;
      }
    }
  }
  // The guest is paused until its arrival is resumed, so nothing else comes first.
  return s.copies.arrivals.empty() ? remove_unneeded_replicas(ctx_, s) : Decision::pass();
}

Decision Redundancy::drop_lost_replicas(const Subject& s) {
  current_ = {};
  if (!s.vm || s.vm->disk_closed || has_superseded_vm(ctx_, s) ||
      (s.vm->primary.links.empty() &&
       ctx_.disk_record(s).replication.state == ReplicationState::none)) {
    return Decision::pass();
  }
  update_record(s);
  return must_detach(ctx_.disk_record(s).replication, *s.vm) ? detach_dropped_replica(s)
                                                             : Decision::pass();
}

bool Redundancy::restores_replica_first(const Subject& s) {
  return missing_replicas(s) > 0 && !ctx_.disk_record(s).replication.former.empty() &&
         choose_replica_host(s, s.vm->host).host;
}

std::string Redundancy::prepare_migration(const Subject& s, const HostView& to) {
  current_.destination = to.id;
  // The migration would wait for that sync, which may take hours.
  if (const RecordedReplica* syncing = syncing_replica(ctx_.disk_record(s).replication);
      syncing && syncing->host != to.id && replica_on(ctx_.disk_record(s).replication, to.id) &&
      missing_replicas(s) < 0)
    drop_recorded_replica(s, syncing->host);
  if (replica_on(ctx_.disk_record(s).replication, to.id)) return {};
  const ReplicaPlacement there = choose_replica_host(s, s.vm->host);
  if (!there.host) current_.destination.reset();
  return there.problem;
}

// Returns why no replica is made on that host now; empty if one is.
Reason Redundancy::why_not_placed(const Subject& s, const ReplicaPlacement& there) {
  const bool has_all =
      std::ssize(ctx_.disk_record(s).replication.replicas) + 1 >= s.instance.replication.copies;
  const bool needs_full_copy =
      !there.host || find_reusable_copy(ctx_, s, there.host->id).generation == 0;
  if (needs_full_copy && !has_all) {
    if (Reason why = why_sync_awaits_former_primary(ctx_, s); !why.empty()) return why;
  }
  // A replica stays on a drained host while no other host can take it.
  if (!there.host) return {has_all ? ReasonCode::none : ReasonCode::replica_missing, there.problem};
  if (Reason why = await_mtu_repair(ctx_, *s.vm); !why.empty()) return why;
  if (current_.destination || !needs_full_copy) return {};
  const std::vector<const HostView*> awaited = find_awaited_hosts(ctx_, s);
  Time until = s.vm->primary.since + replica_timeout_of(s);
  // Not even a small disk is copied for a glitch. (rule 33: failover delay)
  if (!s.instance.replication.timeout) {
    for (const HostView* host : awaited) {
      until = std::max(until, failover_delay_end(ctx_, s, *host));
      if (is_expected_after_reboot(*host))
        until = std::max(until, s.vm->primary.since + replica_timeout_max);
    }
  }
  if (std::ssize(awaited) < missing_replicas(s) || until <= ctx_.cluster.now) return {};
  ctx_.requeue(until);
  const std::string& name = awaited.front()->name;
  if (const Reason lack = storage_class_problem(*awaited.front(), s.instance.storage_class);
      StateIndex::answers(*awaited.front()) && !lack.empty()) {
    return {ReasonCode::replica_missing, "waiting up to " +
                                             format_duration(until - ctx_.cluster.now) + " for " +
                                             name + ", which " + lack.text};
  }
  return {ReasonCode::replica_missing,
          "waiting up to " + format_duration(until - ctx_.cluster.now) + " for " + name +
              ", whose copy needs only the changes. If that host stays down, run: agentctl "
              "host confirm-lost " +
              name};
}

// Provides the image and the space for a replica. It passes without a reason once both are there.
Decision Redundancy::prepare_host(const Subject& s, const ReplicaPlacement& there) {
  const HostView& host = *there.host;
  const std::string& image = s.vm->spec.image;
  const std::string need = "needed for the replica of " + s.name.value;
  // The steps that spread images do not run while an installer does. The sync does not wait.
  for (const std::string& iso : s.instance.cdroms) {
    if (host.images.contains(image) && !host.images.contains(iso) &&
        why_image_is_unusable(host, iso).empty() && !images_.check_transfer(iso, host)) {
      return images_.transfer(s, iso, host, need);
    }
  }
  if (!host.images.contains(image)) {
    const auto delay = images_.check_transfer(s.instance.image, host);
    if (!delay) return images_.transfer(s, s.instance.image, host, need);
    return postpone_sync(
        delay->waiting ? ReasonCode::replica_sync : ReasonCode::replica_missing,
        delay->why.empty() ? host.name + " has no image " + s.instance.image : delay->why);
  }
  // A full copy leaves out the image only if both hosts are known to have the same.
  const ReusableCopy reusable = find_reusable_copy(ctx_, s, host.id);
  for (const HostView* holder : {ctx_.index.host(s.vm->host), &host}) {
    if (reusable.generation != 0 || image.starts_with('/') || holder->contents.contains(image) ||
        !holder->images.contains(image)) {
      continue;
    }
    return postpone_sync(ReasonCode::replica_sync,
                         holder->name + " has not read " + image + " yet");
  }
  const ReplicationRecord& record = ctx_.disk_record(s).replication;
  for (const HostedReplica& old : ctx_.index.replicas(s.name)) {
    if (old.host != &host) continue;
    if (awaits_confirmation(record, old))
      return postpone_sync(ReasonCode::replica_sync, "preparing a replica on " + host.name);
    if (old.replica->reverts)
      return postpone_sync(ReasonCode::replica_sync, "undoing an unfinished sync on " + host.name);
    if (!there.lacks_space || reusable.generation != 0) continue;
    if (may_be_last_copy(ctx_.cluster, record, *old.replica, s.vm->primary.layout.id)) {
      return sync_.try_step(s, host.id, Replicate{ReplicaStep::retain, old.replica->generation},
                            why_retained(ctx_, *old.replica));
    }
    if (is_needed_for_snapshots(ctx_, s, host.id, old.replica->generation)) {
      return sync_.try_step(s, host.id, Replicate{ReplicaStep::retain, old.replica->generation},
                            "it has snapshots that the current copies lack");
    }
    return sync_.try_step(s, host.id, Replicate{ReplicaStep::erase, old.replica->generation},
                          "it is outdated, and the next replica needs its space");
  }
  return Decision::pass();
}

Decision Redundancy::rebuild_replica(const Subject& s) {
  const DiskRecord& record = ctx_.disk_record(s);
  const ReplicationState state = record.replication.state;
  const bool is_needed = current_.destination
                             ? !replica_on(record.replication, *current_.destination)
                             : missing_replicas(s) > 0;
  if (state == ReplicationState::none || state == ReplicationState::promoting ||
      !wants_replica(s) || syncing_replica(record.replication)) {
    return Decision::pass();
  }
  if (!is_needed) return relocate_replica(s);
  const Observed& vm = *s.vm;
  const HostView& primary = *ctx_.index.host(vm.host);
  if (!primary.supports(Capability::replication)) {
    return postpone_sync(ReasonCode::replica_missing,
                         primary.name + " cannot replicate disks: " +
                             primary.why_capability_is_missing(Capability::replication));
  }
  if (current_.has_dropped || !is_ready_for_sync(ctx_, s)) {
    return postpone_sync(ReasonCode::replica_sync, "preparing a replica");
  }
  const ReplicaPlacement there = choose_replica_host(s, vm.host);
  if (Reason why = why_not_placed(s, there); !there.host || !why.empty())
    return why.code == ReasonCode::none ? Decision::pass()
                                        : postpone_sync(why.code, std::move(why.text));
  return begin_sync(s, there);
}

Decision Redundancy::relocate_replica(const Subject& s) {
  const HostView* from = relocations_.find_replica_to_move(s, replica_timeout_of(s));
  if (!from || current_.has_dropped || is_leaving(ctx_, s) || !is_ready_for_sync(ctx_, s) ||
      std::ssize(ctx_.disk_record(s).replication.replicas) >= s.instance.replication.copies)
    return Decision::pass();
  const ReplicaPlacement there = choose_replica_host(s, s.vm->host, from);
  if (!there.host) return Decision::pass();
  const Decision decision = begin_sync(s, there);
  // The disk has all its copies, so an obstacle is no problem of the instance.
  if (!syncing_replica(ctx_.disk_record(s).replication)) current_.pending = {};
  return decision;
}

Decision Redundancy::begin_sync(const Subject& s, const ReplicaPlacement& there) {
  const DiskRecord& record = ctx_.disk_record(s);
  const Observed& vm = *s.vm;
  const HostView& host = *there.host;
  // The first failure is retried at once, because it is usually the end of the replica's host.
  const Failure* failure = find_repeated_failure(ctx_, s, host.id);
  // Another host is tried at once too, until the failures seem to be the primary's.
  const int free_failures = host.id == record.replication.failed ? 1 : step_failures_max;
  if (!failure && vm.replication.count > free_failures) failure = &vm.replication;
  if (failure && ctx_.requeue_retry(*failure)) {
    return postpone_sync(ReasonCode::replica_missing, ctx_.describe_retry("replication", *failure));
  }
  if (const Decision decision = prepare_host(s, there); decision || !current_.pending.empty())
    return decision;
  add_replica(ctx_.cluster, ctx_.index, ctx_.ledger().records().edit(s.instance), host.id);
  ctx_.ledger().reserve_for_promotion(host.id, s.instance, ctx_.index.host(vm.host));
  relocations_.note_sync(vm.host, host.id);
  ctx_.ledger().take_disk_space(host.id, s.instance.storage_class, replica_bytes(s));
  return sync_.advance(s);
}

bool Redundancy::needs_disk_on(const Subject& s, HostId host) const {
  const ReplicationRecord& record = ctx_.disk_record(s).replication;
  const FormerCopy* copy = find_by(record.former, &FormerCopy::host, host);
  if (!copy || !copy->is_disk) return false;
  const RecordedReplica* syncing = syncing_replica(record);
  // The sync would wait for the removal, which a degraded host is slow to finish.
  if (syncing)
    return syncing->host == host || ctx_.index.host(host)->degraded || missing_replicas(s) > 0;
  const HostView& view = *ctx_.index.host(host);
  return current_.pending.code == ReasonCode::replica_sync || view.shutdown_at ||
         (is_expected_after_reboot(view) && !current_.pending.empty() &&
          std::ranges::count(find_awaited_hosts(ctx_, s), &view) > 0);
}

Decision Redundancy::report_pending_sync(const Subject& s) {
  const Reason& pending = current_.pending;
  if (pending.empty()) return Decision::pass();
  const auto copies = 1 + std::ssize(ctx_.disk_record(s).replication.replicas);
  if (pending.code == ReasonCode::replica_sync || copies >= s.instance.replication.copies)
    return ctx_.wait(s.name, ReasonCode::replica_sync, pending.text);
  return ctx_.block(s.name, pending.code,
                    (copies == 1 ? "its disk has no replica, so it cannot fail over: "
                                 : "its disk has only two of three copies: ") +
                        pending.text);
}

void Redundancy::record_redundancy(const Subject& s) {
  if (!storage_traits(s.instance.disk).replicated) return;
  if (s.desired.resource->ensure == Ensure::absent) return;
  const DiskRecord& record = ctx_.disk_record(s);
  const ReplicationRecord& replication = record.replication;
  const bool lacks_replica = replication.state != ReplicationState::promoting &&
                             !syncing_replica(replication) && missing_replicas(s) > 0 &&
                             s.ensure == Ensure::running;
  // Another step may have come before rebuild_replica(). The status must not change with every
  // command.
  Reason& pending = current_.pending;
  if (pending.empty() && lacks_replica && s.vm && wants_replica(s) &&
      evacuation_reason(ctx_, s, *s.vm).empty()) {
    const ReplicaPlacement there = choose_replica_host(s, s.vm->host);
    pending = why_not_placed(s, there);
    if (pending.code == ReasonCode::none) pending = {};
    if (there.host && pending.empty() && has_replica(replication))
      pending = {ReasonCode::replica_sync, "preparing a replica"};
  }
  if (record.host != HostId{})
    ctx_.plan.redundancy.push_back(describe_redundancy(ctx_, s, pending));
  // Instances that are planned later must leave capacity for this one's replicas.
  if (replication.state == ReplicationState::promoting && s.ensure == Ensure::running)
    ctx_.ledger().reserve_for_promotion(replication.replica, s.instance, nullptr);
  const HostId primary = record.next_host == HostId{} ? record.host : record.next_host;
  if (!lacks_replica || !ctx_.index.host(primary)) return;
  if (ctx_.index.host(primary)->state == HostState::lost) return;
  if (const PlanScope* scope = ctx_.cluster.scope;
      scope && !scope->places_all_replicas && !s.instance.standby)
    return;
  if (const HostView* host = choose_replica_host(s, primary).host) {
    ctx_.ledger().reserve_for_promotion(host->id, s.instance, ctx_.index.host(primary));
  }
}

}  // namespace cierzo::reconciler
