#include "resources/reconciler/replication/redundancy.hpp"

#include <algorithm>
#include <utility>

#include "resources/common/lookup.hpp"
#include "resources/model/cloud/view.hpp"
#include "resources/model/spec.hpp"
#include "resources/reconciler/replication/cleanup.hpp"
#include "resources/reconciler/replication/failover.hpp"
#include "resources/reconciler/steps/migration/evacuation.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::reconciler {
namespace {

using Link = ReplicaLink::State;
using ReplicaStep = Replicate::Step;

// After so many failures of one step, the sync is given up and another host is preferred.
constexpr int step_failures_max = 3;
// A replica needs this much space beyond the present size of the disk.
constexpr std::uint64_t replica_headroom_bytes = 64 << 20;

bool wants_replica(const Subject& s) {
  return storage_traits(s.instance.disk).replicated &&
         (!s.vm || storage_traits(s.vm->disk).replicated);
}

bool has_lost_replicas(const HostView& host) {
  return host.state == HostState::lost && !host.serves_replicas;
}

bool is_linked(const ReplicaLink& link) {
  return link.state != Link::none && link.state != Link::unknown;
}

std::uint64_t replica_bytes(const Subject& s) {
  const std::uint64_t used = s.vm ? s.vm->link.layout.used_bytes : 0;
  return std::max(used + replica_headroom_bytes, declared_disk_bytes(s.instance));
}

// Returns a step of the last sync that has failed repeatedly and is still backing off, or nullptr.
const Failure* find_repeated_failure(const Context& ctx, const Subject& s, HostId replica) {
  for (const Failure* failure :
       {ctx.cluster.failure_of(s.name, replica, Replicate{ReplicaStep::serve}),
        ctx.cluster.failure_of(s.name, s.vm->host, Replicate{ReplicaStep::copy})}) {
    if (failure && failure->count >= step_failures_max && due(*failure) > ctx.cluster.now) {
      return failure;
    }
  }
  return nullptr;
}

// Returns why the replica of an `in_sync` record cannot be relied on; empty when it can. The record
// of a disk without a VM does not change when its replica is lost.
std::string why_replica_is_gone(const Context& ctx, const DiskRecord& record) {
  const HostView* host = ctx.index.host(record.replication.replica);
  if (!host) return "the host of its replica was removed from the cluster";
  if (has_lost_replicas(*host))
    return "its replica is on " + host->name + ", which is " + describe_loss(*host);
  const bool missing = StateIndex::answers(*host) && !find_current_replica(ctx.index, record);
  return missing ? "its replica is missing on " + host->name : "";
}

DiskRedundancy describe_redundancy(const Context& ctx, const Subject& s, const DiskRecord& record,
                                   const Reason& pending) {
  DiskRedundancy entry{s.name, record.replication.state, record.host, {}, 0, 0, pending.text};
  entry.blocked = pending.code == ReasonCode::replica_missing;
  if (entry.state == ReplicationState::none) entry.state = ReplicationState::degraded;
  if (entry.state == ReplicationState::in_sync) {
    // Only a stored record allows a promotion.
    const DiskRecord* stored = find_value(ctx.cluster.disk_records, s.name);
    if (!stored || stored->replication != record.replication) {
      entry.state = ReplicationState::syncing;
    } else if (entry.reason = why_replica_is_gone(ctx, record); !entry.reason.empty()) {
      entry.state = ReplicationState::degraded;
    }
  }
  if (entry.state != ReplicationState::degraded) entry.replica = record.replication.replica;
  if (s.vm && entry.state == ReplicationState::syncing) {
    entry.bytes = s.vm->link.bytes;
    entry.done = s.vm->link.done;
  }
  if (s.vm && !wants_replica(s)) {
    entry.reason = "replication begins when the VM is restarted";
    entry.blocked = s.desired.resource->update == Update::manual;
  } else if (!s.vm && entry.reason.empty() && entry.state != ReplicationState::in_sync &&
             entry.state != ReplicationState::promoting) {
    entry.state = ReplicationState::degraded;
    entry.replica = {};
    entry.reason = "a replica is made only while the VM runs";
  }
  return entry;
}

// Returns the instances that are about to fail over to a host of the scheduler's choice.
std::vector<Subject> find_failovers(const Context& ctx) {
  std::vector<Subject> found;
  const auto is_online = [](const HostView& host) { return host.state == HostState::online; };
  if (std::ranges::all_of(ctx.cluster.hosts, is_online)) return found;
  for (const std::size_t resource : by_priority(ctx.cluster.desired)) {
    const DesiredResource& desired = ctx.cluster.desired[resource];
    if (desired.resource->ensure != Ensure::running) continue;
    for (std::size_t which = 0; which < desired.instances.size(); ++which) {
      Subject s = ctx.subject(resource, which);
      if (s.copies.lost && s.copies.lost->maintenance) continue;  // Its failover is suspended.
      const bool is_down = s.copies.live.empty() && (s.copies.lost || s.copies.on_unreachable_host);
      const bool needs_host = !s.copies.launch && !needs_cloud(*desired.resource, s.instance) &&
                              !ctx.index.in_flight<StartVm>(s.name);
      if (is_down && needs_host && fails_over(s.instance)) found.push_back(std::move(s));
    }
  }
  return found;
}

}  // namespace

Redundancy::Redundancy(Context& ctx, ImageDistribution& images) : ctx_(ctx), images_(images) {
  for (const Observed& seen : ctx.cluster.observed) {
    if (seen.presence == Presence::present && seen.link.state == Link::copying) ++syncs_[seen.host];
  }
}

Decision Redundancy::pause(ReasonCode code, std::string text) {
  pending_ = {code, std::move(text)};
  return Decision::pass();
}

Decision Redundancy::try_step(const Subject& s, HostId on, Replicate step, std::string reason) {
  if (const Action* sent = ctx_.index.replicating(s.name, on)) {
    return pause(ReasonCode::replica_sync, ctx_.describe_progress(*sent));
  }
  if (Reason why = ctx_.obstacle(s.name, on, step); !why.empty()) {
    return pause(ReasonCode::replica_sync, std::move(why.text));
  }
  return ctx_.emit(s.name, on, std::move(step), std::move(reason));
}

// Takes the capacity for the failovers of this priority that the plan has not yet started.
// The caller gives it back. Higher priorities already have theirs (grant_claims).
std::vector<std::pair<HostId, const Instance*>> Redundancy::reserve_failovers(int priority) {
  if (!failovers_) failovers_.emplace(find_failovers(ctx_));
  const std::map<HostId, int> no_siblings;
  std::vector<std::pair<HostId, const Instance*>> taken;
  for (const Subject& s : *failovers_) {
    const auto starts_it = [&](const Action& action) {
      return std::holds_alternative<StartVm>(action.work) && action.instance == s.name;
    };
    if (s.desired.resource->priority != priority || ctx_.reservations.has_home(s.name) ||
        std::ranges::any_of(ctx_.plan.actions, starts_it)) {
      continue;
    }
    const PlacementRequest request{&s.instance, &no_siblings, &s.copies.tried};
    const HostView* host = cierzo::place(request, ctx_.ledger()).host;
    if (!host && may_copy_image(s.instance) && images_.has_source(s.instance.image))
      host = place_copy(request, ctx_.ledger());
    if (!host) continue;
    ctx_.ledger().take(host->id, s.instance);
    taken.emplace_back(host->id, &s.instance);
  }
  return taken;
}

ReplicaPlacement Redundancy::place(const Subject& s, HostId primary) {
  const std::string image = s.vm ? s.vm->spec.image : s.instance.image;
  ReplicaRequest request{&s.instance, ctx_.index.host(primary), image, replica_bytes(s)};
  const HostId last = ctx_.record(s).replication.replica;
  if (s.vm && (s.vm->replication.count > 0 ||
               ctx_.cluster.failure_of(s.name, last, Replicate{ReplicaStep::serve}) ||
               ctx_.cluster.failure_of(s.name, primary, Replicate{ReplicaStep::copy}))) {
    request.avoid = last;
  }
  // A replica keeps its capacity for good, so a VM that is down comes first.
  const auto taken = reserve_failovers(s.desired.resource->priority);
  ReplicaPlacement there = place_replica(request, ctx_.ledger());
  for (const auto& [host, instance] : taken) ctx_.ledger().give_back(host, *instance);
  if (!there.host && !taken.empty() && place_replica(request, ctx_.ledger()).host)
    there.problem +=
        "; capacity is reserved for the failover of " + taken.back().second->name.value;
  return there;
}

// Returns why the VM must give up the record's replica; empty when it need not.
std::string Redundancy::why_replica_is_lost(const Subject& s) {
  const DiskRecord& record = ctx_.record(s);
  const ReplicationRecord& replication = record.replication;
  const ReplicaLink& link = s.vm->link;
  const HostView* host = ctx_.index.host(replication.replica);
  if (!host) return "its host was removed from the cluster";
  if (has_lost_replicas(*host)) return "host " + host->name + " is " + describe_loss(*host);
  if (!wants_replica(s)) return "the disk is no longer replicated";
  // QEMU closes its connections when it exits. If the replica has really failed, the guest's next
  // write pauses the VM.
  const bool may_be_exiting = s.vm->run == RunState::running
                                  ? ctx_.index.in_flight<StopVm>(s.name) != nullptr
                                  : s.vm->run != RunState::paused;
  if (link.state == Link::failed && !may_be_exiting) return link.error;
  if (host->id == s.vm->host) return "the VM has moved to its host";
  const bool in_sync = replication.state == ReplicationState::in_sync;
  if (in_sync && link.state == Link::none) return "the VM is not attached to it";
  if (!in_sync) {
    if (const Failure* failure = find_repeated_failure(ctx_, s, host->id)) return failure->error;
    const HostedReplica* current = find_current_replica(ctx_.index, record);
    const bool ended = current && current->replica->port == 0;
    if (ended && !ctx_.index.replicating(s.name, host->id)) return "its server has ended";
    if (!is_linked(link) && (host->state == HostState::stopped || host->vacated)) {
      return "the agent of " + host->name + " is stopped";
    }
  }
  // A replica stays on a drained host while no other host can take it, because one is better than
  // none. It also stays until its host is off, because the VM's own host may be next.
  const bool must_move =
      (host->drain != HostDrain::no && !host->shutdown_at) || !pool_rank(s.instance, *host);
  if (!must_move || !place(s, s.vm->host).host) return {};
  return "host " + host->name + (host->drain != HostDrain::no ? " is drained" : " left its pool");
}

// Without a VM nothing is written, so the record stays as it is and the replica stays current.
void Redundancy::update_record(const Subject& s) {
  DiskRecords& records = ctx_.ledger().records();
  const ReplicationRecord replication = records.of(s.instance).replication;
  if (!s.vm || replication.state == ReplicationState::promoting) return;
  const ReplicaLink& link = s.vm->link;
  // The replica has all acknowledged writes, which a failing disk may not have. (rule 25.8)
  const bool fails = link.own_disk_fails && !ignores_clause(ctx_.cluster, 8);
  if (fails && replication.state == ReplicationState::in_sync) return;
  const bool attached =
      link.state == Link::attached || (is_linked(link) && ignores_clause(ctx_.cluster, 1));
  // Only a lost catalog can leave the record behind a link.
  const bool is_ahead = is_linked(link) && link.generation >= replication.generation &&
                        !(has_replica(replication) && link.generation == replication.generation);
  const bool is_other = is_linked(link) && link.generation != replication.generation;
  if (is_ahead || (has_replica(replication) && (is_other || !why_replica_is_lost(s).empty())) ||
      (replication.state == ReplicationState::none && wants_replica(s))) {
    records.change_replication(s.instance, ReplicationState::degraded);
  } else if (replication.state == ReplicationState::syncing && attached) {
    records.edit(s.instance).replication.state = ReplicationState::in_sync;  // rule 25.1
  } else if (replication.state == ReplicationState::degraded && link.state == Link::none &&
             !storage_traits(s.instance.disk).replicated) {
    // The generations stay, because replicas that must be retained may still exist. (rule 25.5)
    records.edit(s.instance).replication = {
        ReplicationState::none, replication.generation, {}, 0, replication.before_start};
  }
}

// The record has a higher generation than the link, and is stored before the command is sent.
// (rule 25.2)
Decision Redundancy::detach(const Subject& s) {
  const Observed& vm = *s.vm;
  if (const Action* sent = ctx_.index.replicating(s.name, vm.host)) return ctx_.await(*sent);
  const ReplicationRecord& replication = ctx_.record(s).replication;
  std::string reason = why_replica_is_lost(s);
  if (reason.empty()) reason = "the VM or its disk is about to change";
  return ctx_.emit(s.name, vm.host, Replicate{ReplicaStep::detach, replication.generation},
                   std::move(reason));
}

Decision Redundancy::continue_sync(const Subject& s) {
  const DiskRecord& record = ctx_.record(s);
  const Observed& vm = *s.vm;
  const HostView& primary = *ctx_.index.host(vm.host);
  const HostView& host = *ctx_.index.host(record.replication.replica);
  const std::string image = vm.spec.image;
  Replicate step{ReplicaStep::attach, record.replication.generation};
  pending_ = {ReasonCode::replica_sync, "syncing its replica on " + host.name};
  if (vm.link.state == Link::copying && vm.link.bytes > 0) {
    pending_.text += ", " + progress(vm.link.done, vm.link.bytes);
  }
  // These steps must not meet the start, the stop or the live migration of the VM.
  const InFlight* command = ctx_.index.in_flight(s.name);
  if (vm.run != RunState::running || (command && loads_host(command->action.work))) {
    return Decision::pass();
  }
  if (vm.link.state == Link::copied) return try_step(s, vm.host, step, "the copy has caught up");
  if (vm.link.state != Link::none) return Decision::pass();
  const HostedReplica* current = find_current_replica(ctx_.index, record);
  if (!current) {
    step.step = ReplicaStep::serve;
    step.resource = s.instance.resource;
    step.image = image;
    step.address = primary.address;
    step.layout = vm.link.layout;
    step.layout.used_bytes = replica_bytes(s);
    return try_step(s, host.id, std::move(step), "only " + primary.name + " has the current disk");
  }
  if (!StateIndex::answers(host) || current->replica->port == 0) return Decision::pass();
  if (syncs_[vm.host] >= syncs_per_host_max) {
    return pause(ReasonCode::replica_sync,
                 "the sync of its replica is queued behind others on " + primary.name);
  }
  step.step = ReplicaStep::copy;
  step.address = host.address;
  step.port = current->replica->port;
  step.key = current->replica->key;
  step.with_image = is_same_image(primary, host, image) != true;
  const Decision decision = try_step(s, vm.host, std::move(step), "the replica is on " + host.name);
  if (decision.acts()) ++syncs_[vm.host];
  return decision;
}

Decision Redundancy::maintain(const Subject& s) {
  pending_ = {};
  is_unreserved_ = ctx_.ledger().release_for_migration(s.instance);
  const DiskRecords& records = ctx_.ledger().records();
  if (!storage_traits(s.instance.disk).replicated && !(s.vm && is_linked(s.vm->link)) &&
      records.of(s.instance).replication.state == ReplicationState::none &&
      ctx_.index.replicas(s.name).empty()) {
    return Decision::pass();
  }
  if (s.desired.resource->ensure == Ensure::absent) return erase_replicas(ctx_, s.name);
  if (has_superseded_vm(ctx_, s)) return Decision::pass();
  update_record(s);
  const ReplicationRecord& replication = records.of(s.instance).replication;
  if (s.vm && replication.state != ReplicationState::promoting) {
    // A process that the guard has stopped takes no commands. It is resumed first, which is safe
    // because it cannot write without its replica.
    const bool outdated = is_linked(s.vm->link) && s.vm->link.generation < replication.generation;
    if (outdated && s.vm->paused_under == 0) return detach(s);
    if (replication.state == ReplicationState::syncing) {
      if (const Decision decision = continue_sync(s)) return decision;
    }
  }
  return tidy_replicas(ctx_, s);
}

Decision Redundancy::fetch_image(const Subject& s, const HostView& to) {
  if (const auto delay = images_.check_transfer(s.instance.image, to)) {
    return pause(delay->waiting ? ReasonCode::replica_sync : ReasonCode::replica_missing,
                 delay->why.empty() ? to.name + " has no image " + s.instance.image : delay->why);
  }
  return images_.transfer(s, to, "needed for the replica of " + s.name.value);
}

Decision Redundancy::rebuild(const Subject& s) {
  DiskRecords& records = ctx_.ledger().records();
  const DiskRecord& record = records.of(s.instance);
  if (record.replication.state != ReplicationState::degraded || !wants_replica(s)) {
    return Decision::pass();
  }
  const Observed& vm = *s.vm;
  const HostView& primary = *ctx_.index.host(vm.host);
  if (!primary.supports(Capability::replication)) {
    return pause(ReasonCode::replica_missing, primary.name + " cannot replicate disks: " +
                                                  primary.problem_with(Capability::replication));
  }
  const bool is_recorded = record.host == vm.host && record.next_host == HostId{};
  if (vm.link.state != Link::none || !is_recorded || !record.restore.empty() || record.abandoned) {
    return pause(ReasonCode::replica_sync, "preparing a replica");
  }
  const ReplicaPlacement there = place(s, vm.host);
  if (!there.host) return pause(ReasonCode::replica_missing, there.problem);
  const HostView& host = *there.host;
  // The first failure is retried at once, because it is usually the end of the replica's host.
  const Failure* failure = find_repeated_failure(ctx_, s, host.id);
  // Another host is tried at once too, until the failures seem to be the primary's.
  const int free_failures = host.id == record.replication.replica ? 1 : step_failures_max;
  if (!failure && vm.replication.count > free_failures) failure = &vm.replication;
  if (failure && ctx_.requeue_retry(*failure)) {
    return pause(ReasonCode::replica_missing, ctx_.describe_retry("replication", *failure));
  }
  const std::string image = vm.spec.image;
  if (!host.images.contains(image)) return fetch_image(s, host);
  for (const HostView* one : {&primary, &host}) {
    if (image.starts_with('/') || one->contents.contains(image) || !one->images.contains(image)) {
      continue;
    }
    return pause(ReasonCode::replica_sync, one->name + " has not read " + image + " yet");
  }
  for (const HostedReplica& old : ctx_.index.replicas(s.name)) {
    if (!there.lacks_space || old.host != &host) continue;
    if (may_be_last_copy(ctx_.cluster, record.replication, *old.replica, vm.link.layout.id)) {
      return try_step(s, host.id, Replicate{ReplicaStep::retain, old.replica->generation},
                      why_retained(ctx_, *old.replica));
    }
    // A spare copy lasts until its space is really needed. (rule 25.10)
    Replicate step{ReplicaStep::erase, old.replica->generation};
    step.spare = old.replica->complete && step.generation <= record.replication.before_start;
    if (step.spare) step.step = ReplicaStep::retain;
    return try_step(s, host.id, std::move(step),
                    "it is outdated, and the next replica needs its space");
  }
  records.change_replication(s.instance, ReplicationState::syncing);
  records.edit(s.instance).replication.replica = host.id;
  is_unreserved_ = true;
  std::uint64_t& free_bytes = ctx_.ledger().of(host.id)->disk_free_bytes;
  free_bytes -= std::min(free_bytes, replica_bytes(s));
  return continue_sync(s);
}

Decision Redundancy::report(const Subject& s) {
  if (pending_.code == ReasonCode::replica_sync) {
    return ctx_.wait(s.name, pending_.code, pending_.text);
  }
  if (pending_.empty()) return Decision::pass();
  return ctx_.block(s.name, pending_.code,
                    "its disk has no replica, so it cannot fail over: " + pending_.text);
}

void Redundancy::finish(const Subject& s) {
  Reason pending = std::exchange(pending_, {});
  const bool is_unreserved = std::exchange(is_unreserved_, false);
  if (!storage_traits(s.instance.disk).replicated) return;
  if (s.desired.resource->ensure == Ensure::absent) return;
  const DiskRecord& record = ctx_.record(s);
  const ReplicationRecord& replication = record.replication;
  const bool has_host =
      has_replica(replication) || replication.state == ReplicationState::promoting;
  // Another step may have come before rebuild(). The status must not change with every command.
  if (pending.empty() && !has_host && s.vm && wants_replica(s) &&
      s.desired.resource->ensure == Ensure::running && evacuation_reason(ctx_, s, *s.vm).empty()) {
    const ReplicaPlacement there = place(s, s.vm->host);
    if (!there.host) pending = {ReasonCode::replica_missing, there.problem};
  }
  if (record.host != HostId{}) {
    ctx_.plan.redundancy.push_back(describe_redundancy(ctx_, s, record, pending));
  }
  // Instances that are planned later must leave capacity for this one's replica.
  if (has_host && is_unreserved)
    ctx_.ledger().reserve_for_promotion(replication.replica, s.instance);
  const HostId primary = record.next_host == HostId{} ? record.host : record.next_host;
  if (has_host || s.desired.resource->ensure != Ensure::running || !ctx_.index.host(primary))
    return;
  if (ctx_.index.host(primary)->state == HostState::lost) return;
  if (const HostView* host = place(s, primary).host) {
    ctx_.ledger().reserve_for_promotion(host->id, s.instance);
  }
}

bool release_replica(Context& ctx, const Subject& s) {
  if (ignores_clause(ctx.cluster, 9)) return true;
  DiskRecords& records = ctx.ledger().records();
  if (has_replica(records.of(s.instance).replication)) {
    records.change_replication(s.instance, ReplicationState::degraded);
  }
  return s.vm->link.state == Link::none && !ctx.index.replicating(s.name, s.vm->host);
}

}  // namespace cierzo::reconciler
