// Decides where and on which disk an instance without a VM starts. Begin at try_start(). It first
// waits for whatever could make a start unsafe or lose data. It then either starts the VM on the
// host that has its disk (start_on_disk), or lets the scheduler choose a host (place_and_start).
//
// `s.copies` is what the hosts have reported of the instance. Its `disks` are ordered newest first.
// `lost` is a lost host that may have had the instance, and `lost_seen` is true if that host has
// reported it.
#include "resources/reconciler/steps/start.hpp"

#include <algorithm>
#include <utility>

#include "resources/common/lookup.hpp"
#include "resources/reconciler/instances/rescue.hpp"
#include "resources/reconciler/replication/comparison.hpp"
#include "resources/reconciler/replication/hung_disk.hpp"
#include "resources/reconciler/standby/takeover.hpp"
#include "resources/reconciler/steps/circuit_breaker.hpp"
#include "resources/reconciler/steps/failover_delay.hpp"
#include "resources/reconciler/steps/migration/evacuation.hpp"
#include "resources/reconciler/steps/migration/network_faults.hpp"
#include "resources/reconciler/steps/storage/class_change.hpp"
#include "resources/reconciler/steps/storage/data_protection.hpp"
#include "resources/scheduler/optional_instances.hpp"
#include "resources/scheduler/platforms.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::reconciler {
namespace {

// True when starts on the disk keep failing, a start on a disk that was never used has timed out,
// or the restart policy has not made its VM healthy. The restart policy does not count once the
// instance has a circuit breaker: every repair has then been tried, including a new disk where that
// is allowed, so another disk would not help.
bool is_unusable(const Context& ctx, const Subject& s, const Observed& disk) {
  return (is_restart_policy_exhausted(disk) && !has_breaker(ctx, s.name)) ||
         disk.start.count >= starts_before_new_disk || (disk.disk_unused && disk.start.timed_out);
}

// True when the instance must start without this disk: an administrator has abandoned it, or no VM
// can run on it and it has no data to keep. A stateful instance keeps a used disk even if nothing
// starts on it, because that may be its host's fault.
bool must_give_up(const Context& ctx, const Subject& s, const Observed& disk) {
  if (is_abandoned(ctx.disk_record(s), disk)) return true;
  if (is_being_rescued(ctx, s)) return false;
  const HostView& host = *ctx.index.host(disk.host);
  const bool is_dead_and_replaceable = has_dead_disk(host, disk) &&
                                       !has_volumes_or_snapshots(host, s.instance) &&
                                       !ctx.cluster.releases.contains(s.name);
  const bool lacks_filter = !host.filter.error.empty();
  const bool is_unavailable =
      !own_class_problem(ctx, disk).empty() || is_dead_and_replaceable || lacks_filter;
  const bool cannot_start =
      is_unusable(ctx, s, disk) || !requirement_problem(host, s.instance).empty() ||
      (lacks_filter && disk.disk_unused) || (s.instance.volumes.empty() && is_unavailable);
  return cannot_start && (disk.disk_unused || may_restart_on_empty_disk(s.instance));
}

// True when the host of `capacity` is in the instance's pool and could restart its VM.
bool can_return_to(const FreeCapacity& capacity, const Instance& instance) {
  return pool_rank(instance, *capacity.host) &&
         why_host_cannot_run(capacity_for_local_restart(capacity), instance).empty();
}

// Returns a used disk that may be newer than the first of `disks`, or nullptr. `disks` is ordered
// newest first, by the last VM that each disk's owner file names. That order proves nothing if the
// file names no VM, or the same VM as the first disk's.
const Observed* find_rival_disk(const std::vector<const Observed*>& disks) {
  const auto rival = std::ranges::find_if(disks, [&](const Observed* disk) {
    const bool is_older =
        disk->incarnation != Incarnation{} && disk->incarnation != disks.front()->incarnation;
    return disk != disks.front() && !disk->disk_unused && !is_older;
  });
  return rival == disks.end() ? nullptr : *rival;
}

// Returns the disk to start on, which is normally the newest. If that one must be given up, an
// older usable disk is better than an empty one. Without such a disk, it returns the newest all the
// same.
const Observed& choose_disk(Context& ctx, const Subject& s) {
  const Observed& newest = *s.copies.disks.front();
  if (!must_give_up(ctx, s, newest)) return newest;
  for (const Observed* disk : s.copies.disks) {
    const FreeCapacity& capacity = *ctx.ledger().of(disk->host);
    if (is_unusable(ctx, s, *disk) || must_give_up(ctx, s, *disk)) continue;
    if (may_restart_on_empty_disk(s.instance) && is_stranded(*capacity.host, *disk, newest))
      continue;
    if (!capacity.host->maintenance && can_return_to(capacity, s.instance)) return *disk;
  }
  return newest;
}

// Returns a host that may have the instance's disk and may be back soon, after its shutdown or a
// full-cluster outage, or nullptr. A start elsewhere would use a new disk and lose that one.
const HostView* find_booting_host(const Context& ctx, const Subject& s) {
  if (s.copies.lost_seen && ctx.cluster.now < s.copies.lost->boot_grace_end &&
      !storage_traits(s.instance.disk).survives_host_loss) {
    return s.copies.lost;
  }
  const auto& outage = ctx.cluster.outage;
  if (!outage || outage->until <= ctx.cluster.now ||
      storage_traits(s.instance.disk).survives_host_loss ||
      !outage->declared.contains(s.desired.resource->name)) {
    return nullptr;
  }
  // The instance was seen after the outage, on a host that was lost later.
  if (s.copies.lost_seen && !outage->missing.contains(s.copies.lost->id)) return nullptr;
  for (const HostId id : outage->missing) {
    const HostView* host = ctx.index.host(id);
    const bool may_boot =
        host && host->state == HostState::lost && host->fencing_status != FencingStatus::proven;
    if (may_boot && pool_rank(s.instance, *host)) return host;
  }
  return nullptr;
}

// True when the instance needs another host because its own has failed, is drained or has a network
// outage.
bool is_displaced(const Context& ctx, const Subject& s) {
  const HostView* from =
      ctx.index.host(s.vm ? s.vm->host : previous_host_of(s.copies).value_or(HostId{}));
  if (from && (from->is_drained_for(s.instance) || has_network_outage(ctx, s.instance, from->id)))
    return true;
  if (s.vm || has_local_data(s.instance)) return false;
  return s.copies.lost ||
         std::ranges::any_of(ctx.index.observed(s.name), [&](const Observed* seen) {
           const HostView* host = ctx.index.host(seen->host);
           return host && !StateIndex::answers(*host);
         });
}

// Returns the instance's previous host if the instance will restart there and fits there. Returns
// nothing if that capacity is already reserved, or a start is in flight.
std::optional<HostId> find_home_to_reserve(Context& ctx, const Subject& s) {
  const std::optional<HostId> home = previous_host_of(s.copies);
  const Action* starts = ctx.index.in_flight<StartVm>(s.name);
  if (!home || starts || ctx.reservations.has_restart_reservation(s.name)) return std::nullopt;
  const Observed& last = **std::ranges::find(s.copies.tried, *home, &Observed::host);
  if (!evacuation_reason(ctx, s, last).empty() || must_give_up(ctx, s, last)) return std::nullopt;
  return can_return_to(*ctx.ledger().of(*home), s.instance) ? home : std::nullopt;
}

// True when the instance's disk was a replica until the loss of a host that is still away.
bool has_failed_over_to_replica(const Context& ctx, const Subject& s) {
  return std::ranges::any_of(ctx.disk_record(s).replication.former, [&](const FormerCopy& copy) {
    const HostView* host = ctx.index.host(copy.host);
    return copy.is_disk && host != nullptr && host->state == HostState::lost;
  });
}

// Returns a function that tells, for a role of the resource, how many instances each host has.
InstancesPerHost instances_per_host(Context& ctx, std::size_t resource) {
  return [&ctx, resource](const RoleName& role) -> const std::map<HostId, int>& {
    return ctx.reservations.siblings(resource, role);
  };
}

// Sets capacity aside for an instance that could not start in this plan. Its dependent roles would
// only wait for it, so they must not take what it needs. Only its most likely host is claimed, so
// that they can still start elsewhere.
void reserve_for_later(Context& ctx, const Subject& s) {
  if (const auto home = find_home_to_reserve(ctx, s))
    return ctx.reservations.reserve_for_restart(*home, s.instance);
  const auto& disks = s.copies.disks;
  const bool is_new = has_local_data(s.instance) && is_blank(ctx.disk_record(s));
  const bool returns_with_host = !may_restart_on_empty_disk(s.instance) && s.copies.lost && !is_new;
  // An instance that waits for an absent host needs no capacity on the others.
  if (disks.empty() && (returns_with_host || find_booting_host(ctx, s))) return;
  const HostView* host = nullptr;
  if (!disks.empty() && !must_give_up(ctx, s, *disks.front())) {
    host = ctx.index.host(disks.front()->host);
    if (!could_run_if_empty(*host, s.instance)) return;
  } else {
    PlacementRequest request = placement_request(ctx, s);
    if (!disks.empty()) request.avoid = disks.front()->host;
    host = choose_host_for_reservation(request, ctx.ledger());
    if (!host) return;
  }
  // Dependent roles need not wait for an optional instance, so they may take its capacity unless it
  // has a disk.
  const bool holds_dependents =
      !disks.empty() ||
      !is_optional_instance(s.desired, s.instance, instances_per_host(ctx, s.resource));
  ctx.reservations.claim({.on = host->id,
                          .instance = &s.instance,
                          .returns = host->id == previous_host_of(s.copies),
                          .is_displaced = is_displaced(ctx, s)},
                         holds_dependents);
}

// Returns advice to append to the reason when starts on a stateful instance's newest disk keep
// failing and it has an older disk; otherwise empty. Going back loses data, so only an
// administrator may do it, even after the promotion of a replica.
std::string older_disk_advice(const Context& ctx, const Subject& s, const Observed& disk) {
  const auto& disks = s.copies.disks;
  if (!has_local_data(s.instance) || disk.start.count < starts_before_other_host ||
      disks.size() < 2 || disks[0] != &disk || disks[1]->disk_unused) {
    return {};
  }
  return ". To continue on its older disk on " + ctx.index.host_name(disks[1]->host) +
         ", without anything that was written since: agentctl disk abandon " + s.name.value;
}

// Returns a note for the reason of a start if the host lacks one of the instance's ISO images;
// otherwise empty.
std::string empty_drive_note(const HostView& host, const Instance& instance) {
  const Reason lack = iso_problem(host, instance);
  return lack.empty() ? "" : "; a CD-ROM drive stays empty, as " + host.name + " " + lack.text;
}

// True when the instance may start on a host that lacks its ISO images. It must need no
// installation from CD. It must also have lost its host, or have run before and need an ISO image
// that no online host can send.
bool may_go_without_isos(Context& ctx, ImageDistribution& images, const Subject& s) {
  const DiskRecord& record = ctx.disk_record(s);
  const bool keeps_disk = storage_traits(s.instance.disk).survives_host_loss && !record.abandoned;
  if (s.instance.cdroms.empty() || (s.instance.image == blank_image && !keeps_disk)) return false;
  const auto has_source = [&](const std::string& iso) { return images.has_source(iso); };
  return s.copies.lost_seen ||
         (record.host != HostId{} && !std::ranges::all_of(s.instance.cdroms, has_source));
}

// Orders the start on host `on`. If a user has asked for a rescue, the rescue CD is copied to that
// host first, and the VM boots from it.
Decision boot_vm(Context& ctx, ImageDistribution& images, const Subject& s, HostId on,
                 StartVm start, std::string reason) {
  if (const InstanceRequest* rescue = find_rescue_request(ctx.cluster, s.name)) {
    if (const Decision decision = fetch_rescue_cd(ctx, images, s, on)) return decision;
    start.instance = rescue_instance(std::move(start.instance), rescue->rescue_cd);
    reason = "rescue from " + rescue->rescue_cd + " requested by " + rescue->user;
  }
  return run_vm(ctx, s, on, std::move(start), std::move(reason));
}

// Starts the VM on the host that has `disk`, or reports why that host cannot start it now.
Decision start_on_disk(Context& ctx, ImageDistribution& images, const Subject& s,
                       const Observed& disk) {
  const FreeCapacity capacity = capacity_for_local_restart(*ctx.ledger().of(disk.host));
  const std::string& host = capacity.host->name;
  StartVm start{in_available_class(ctx, s, disk), {}};
  Reason why = why_host_cannot_run(capacity, start.instance);
  // A role that this instance starts after may have claimed capacity that it is still waiting to
  // use.
  const Instance* claimant =
      ctx.reservations.find_dependency_with_claim(*s.desired.type, s.instance);
  if (claimant && why.empty() &&
      !why_host_cannot_run(capacity, start.instance, /*spares_claims=*/true).empty()) {
    return ctx.wait(s.name, ReasonCode::capacity_reserved,
                    "the free capacity on " + host + " is reserved for " + claimant->name.value +
                        ", which must start first");
  }
  if (why.empty()) why = ctx.ledger().storage_problem(s.instance, *capacity.host);
  if (why.empty() && disk.disk_unused) why = iso_problem(*capacity.host, s.instance);
  if (!pool_rank(s.instance, *capacity.host))
    why = {ReasonCode::no_eligible_host, "is not in its pool"};
  if (!why.empty()) {
    return ctx.block(s.name, why.code,
                     "its disk is on " + host + ", which " + why.text +
                         ctx.reservations.describe() + storage_advice(s.instance, why));
  }
  if (const Decision decision = move_to_class(ctx, s, disk)) return decision;
  if (!is_being_rescued(ctx, s) && ctx.requeue_retry(disk.start)) {
    if (disk.disk_unfit) return report_unfit_disk(ctx, s, disk);
    if (disk.start.locked) return ctx.back_off(s.name, "start on " + host, disk.start);
    return ctx.wait(
        s.name, ReasonCode::backoff,
        ctx.describe_retry("start on " + host, disk.start) + older_disk_advice(ctx, s, disk));
  }
  const Observed& newest = *s.copies.disks.front();
  std::string reason = "not running; this host has its disk";
  if (&newest != &disk) {
    reason = "its disk on " + ctx.index.host_name(newest.host) +
             " is unusable; falling back to an older disk";
  } else if (disk.start.count > 0) {
    reason = "the last start failed: " + brief(disk.start.error);
  }
  reason += empty_drive_note(*capacity.host, s.instance);
  start.replaces = storage_traits(s.instance.disk).redundant && s.copies.lost_seen;
  start.existing_disk = s.instance.stateful && !disk.disk_unused;
  start.replica = samples_for_start(ctx, s, disk);
  // A stateful standby brings its own root disk. It takes over if this is the instance's only disk,
  // as after a failover, or if a restart may replace the root disk.
  const bool is_only_disk = s.copies.disks.size() == 1;
  if (s.instance.stateful && (is_only_disk || may_restart_on_standby(ctx, s)))
    use_standby(ctx, s, disk.host, start, reason);
  return boot_vm(ctx, images, s, disk.host, std::move(start), std::move(reason));
}

// Makes the instance wait, for a limited time, until all hosts have reported whether they have its
// image. The first host to report would otherwise get more than its share of VMs.
Decision await_image_reports(Context& ctx, const Subject& s) {
  const Time until = value_or(ctx.cluster.awaited.images, s.instance.image, Time::min());
  if (until <= ctx.cluster.now) return Decision::pass();
  const std::vector<std::string> names = hosts_yet_to_report_image(s.instance, ctx.ledger());
  if (names.empty()) return Decision::pass();
  ctx.requeue(until);
  const std::string more = std::to_string(names.size() - 1);
  return ctx.wait(s.name, ReasonCode::waiting_for_report,
                  names.front() + (names.size() > 1 ? " and " + more + " more have" : " has") +
                      " not yet reported on image " + s.instance.image);
}

// Returns why the instance's former VM or disk is replaced; empty when nothing is replaced.
std::string replacement_reason(const Context& ctx, const Subject& s, const Observed* old_disk) {
  if (ctx.disk_record(s).abandoned) return "an administrator abandoned its disk";
  if (const InstanceRequest* drill = ctx.cluster.find_drill(s.name);
      drill && storage_traits(s.instance.disk).survives_host_loss)
    return "drill by " + drill->user;
  if (old_disk) {
    if (std::string why = evacuation_reason(ctx, s, *old_disk); !why.empty()) return why;
    const HostView& home = *ctx.index.host(old_disk->host);
    if (const Reason lack = requirement_problem(home, s.instance); !lack.empty()) {
      return "replaced because " + home.name + " " + lack.text;
    }
    if (const Reason lack = own_class_problem(ctx, *old_disk); !lack.empty())
      return "replaced because " + home.name + " " + lack.text;
    if (!home.filter.error.empty())
      return "replaced because " + home.name + " cannot load its packet filter";
    if (has_dead_disk(home, *old_disk)) return describe_dead_disk(home);
    return is_restart_policy_exhausted(*old_disk)
               ? "replaced because restarts and a reset did not make it healthy"
               : "replaced because it does not start on its disk: " + brief(old_disk->start.error);
  }
  for (const Observed* seen : ctx.index.observed(s.name)) {
    const HostView& hung = *ctx.index.host(seen->host);
    if (may_restart_on_empty_disk(s.instance) && hung.disk_health.fenced.contains(s.name))
      return "the disk of host " + hung.name + " hangs";
  }
  // A stateful instance gets here with a lost host only if it has never had a disk.
  if (!s.copies.lost || has_local_data(s.instance)) return {};
  const std::string host = "host " + s.copies.lost->name;
  return s.copies.lost_seen ? host + " " + describe_loss(*s.copies.lost)
                            : "not found on any online host, and " + host + " is lost";
}

// Returns the reason to show for a start that replaces nothing. `failure` is the instance's failed
// start on the chosen host, or nullptr.
std::string first_start_reason(const Context& ctx, const Subject& s, const Failure* failure) {
  if (failure) return "the last start failed: " + brief(failure->error);
  std::string reason = "declared";
  for (const Observed* seen : s.copies.tried) {
    if (!needs_other_host(seen->start)) continue;
    reason = "start on " + ctx.index.host_name(seen->host) + " failed: " + brief(seen->start.error);
  }
  return reason;
}

// Lets the scheduler choose a host, and starts the VM there. If no host has the image, it is copied
// first. `old_disk` is the disk that is given up or left behind, or nullptr.
Decision place_and_start(Context& ctx, ImageDistribution& images, const Subject& s,
                         const Observed* old_disk) {
  if (const Decision decision = await_image_reports(ctx, s)) return decision;
  PlacementRequest request = placement_request(ctx, s);
  if (old_disk) request.avoid = request.home = old_disk->host;
  // Only an instance that has never run must leave the memory of standbys alone. One that may have
  // been in service is worth more than another instance's standby.
  request.spares_standbys =
      !s.copies.lost && s.copies.tried.empty() && ctx.disk_record(s).host == HostId{};
  if (const HostView* host =
          request.spares_standbys ? find_probing_host(s.instance, ctx.cluster.hosts) : nullptr)
    return ctx.wait(s.name, ReasonCode::waiting_for_report,
                    host->name + " has not yet reported its CPU");
  // An instance that can do without its ISO images insists on them only if an eligible host has
  // them.
  if (may_go_without_isos(ctx, images, s))
    request.needs_isos = place(request, ctx.ledger()).host != nullptr;
  // Leave alone the capacity that a role which must start first has claimed. If only that capacity
  // is left, the instance waits and is not blocked.
  const Instance* claimant =
      ctx.reservations.find_dependency_with_claim(*s.desired.type, s.instance);
  request.spares_claims = claimant != nullptr;
  Placement placement = place(request, ctx.ledger());
  if (!placement.host && claimant) {
    request.spares_claims = false;
    placement = place(request, ctx.ledger());
    if (placement.host) {
      return ctx.wait(
          s.name, ReasonCode::capacity_reserved,
          "the free capacity is reserved for " + claimant->name.value + ", which must start first");
    }
  }
  if (s.copies.disks.empty()) {
    placement = yield_to_dependent_roles(placement, request, ctx.cluster, s.desired,
                                         instances_per_host(ctx, s.resource), ctx.ledger());
  }
  if (!placement.host) {
    Reason& why = placement.reason;
    why.text += ctx.reservations.describe() + storage_advice(s.instance, why);
    if (const Decision decision = images.fetch_for_start(s, request, why)) return decision;
    return ctx.block(s.name, why.code, std::move(why.text));
  }
  const HostView& host = *placement.host;
  if (const Decision decision = images.fetch_for_balance(s, request, host)) return decision;
  const Failure* failure = failed_start(s.copies.tried, host.id);
  if (failure && !is_being_rescued(ctx, s)) {
    if (const Decision decision = ctx.back_off(s.name, "start on " + host.name, *failure))
      return decision;
  }
  std::string reason = replacement_reason(ctx, s, old_disk);
  const bool replaces = !reason.empty();
  if (!replaces) reason = first_start_reason(ctx, s, failure);
  reason += empty_drive_note(host, s.instance);
  const StorageTraits storage = storage_traits(s.instance.disk);
  const bool new_disk =
      storage.survives_host_loss ? storage.managed && ctx.disk_record(s).abandoned : replaces;
  StartVm start{
      .instance = s.instance, .incarnation = {}, .new_disk = new_disk, .replaces = replaces};
  // An imported or undeleted VM must not begin on empty volumes, so its start fails unless its disk
  // is in the Ceph pool. See take_imported_disks().
  const DiskRecord& recorded = ctx.disk_record(s);
  const bool is_imported = recorded.host == HostId{} && !s.desired.resource->imported_from.empty();
  start.existing_disk = storage.pooled && s.instance.stateful && !new_disk &&
                        (is_imported || !recorded.undeleted.empty());
  return boot_vm(ctx, images, s, host.id, std::move(start), std::move(reason));
}

// Starts the VM, or takes the step that must come first, or says what the instance waits for. It
// never passes.
Decision try_start(Context& ctx, ImageDistribution& images, const Subject& s) {
  if (const Decision decision = await_disk(ctx, s)) return decision;
  if (const Decision decision = await_storage_reports(ctx, s)) return decision;
  if (const Decision decision = ctx.block_in_mass_failure(s)) return decision;
  if (const Decision decision = start_on_standby(ctx, s)) return decision;
  if (const Decision decision = delay_failover(ctx, s)) return decision;
  // An instance without a disk on a host needs a placement. So does one whose disk is in Ceph: any
  // local disk of it is left from an earlier `disk_mode` setting.
  if (s.copies.disks.empty() || storage_traits(s.instance.disk).pooled) {
    ctx.reservations.release_evacuation_reservation(s.instance);
    const HostView* booting_host = find_booting_host(ctx, s);
    if (!booting_host) return place_and_start(ctx, images, s, nullptr);
    const bool was_shut_down = ctx.cluster.now < booting_host->boot_grace_end;
    const Time until = was_shut_down ? booting_host->boot_grace_end : ctx.cluster.outage->until;
    ctx.requeue(until);
    return ctx.wait(
        s.name, ReasonCode::boot_grace_period,
        "host " + booting_host->name +
            (was_shut_down ? " is stopped and has"
                           : " has not returned from the full-cluster outage and may have") +
            " its disk; waiting up to " + format_duration(until - ctx.cluster.now) +
            " for it to boot. If it stays down, run: agentctl host confirm-lost " +
            booting_host->name);
  }
  const Observed& disk = choose_disk(ctx, s);
  // The disk that is not chosen is removed once the VM serves. If that disk may be the newer one
  // and its data matters, an administrator must decide.
  const Observed* rival = find_rival_disk(s.copies.disks);
  if (rival && !may_restart_on_empty_disk(s.instance)) {
    return ctx.block(
        s.name, ReasonCode::disk_conflict,
        "it has disks on " + ctx.index.host_name(disk.host) + " and " +
            ctx.index.host_name(rival->host) +
            ", and which is newer is unknown. On the host with the outdated one, move the files " +
            s.name.value + ".* out of the disk directory");
  }
  ctx.reservations.release_evacuation_reservation(s.instance);
  if (must_leave_disk_behind(ctx, s, disk) || must_give_up(ctx, s, disk)) {
    return place_and_start(ctx, images, s, &disk);
  }
  if (const Decision decision = images.fetch_for_disk(s, *ctx.index.host(disk.host)))
    return decision;
  return start_on_disk(ctx, images, s, disk);
}

}  // namespace

Decision await_host(Context& ctx, const Subject& s) {
  // Only tests set this mutation. It breaks the rule that a takeover must wait for fencing.
  if (has(ctx.cluster.mutations, Mutation::rule_29_2_unfenced)) {
    if (const Decision decision = start_on_standby(ctx, s)) return decision;
  }
  if (s.copies.released_on)
    return ctx.block(s.name, ReasonCode::disk_unavailable, s.copies.unknown);
  // An instance that is about to fail over claims its capacity before lower priorities take it.
  const HostView* unfenced = s.copies.unfenced;
  const bool lost = unfenced && unfenced->state == HostState::lost;
  const bool starts_soon = fails_over(s.instance) && (lost || s.copies.on_unreachable_host);
  if (starts_soon && s.desired.resource->priority > ctx.lowest_priority) {
    PlacementRequest request = placement_request(ctx, s);
    request.spares_claims = true;
    if (const HostView* host = place(request, ctx.ledger()).host) {
      ctx.reservations.claim(
          {.on = host->id, .instance = &s.instance, .is_displaced = request.is_displaced},
          /*holds_dependents=*/false);
    }
  }
  return ctx.wait(s.name, ReasonCode::host_unreachable, s.copies.unknown);
}

Decision start_vm(Context& ctx, ImageDistribution& images, const Subject& s) {
  ctx.reservations.release_restart_reservation(s.name);
  const Decision decision = try_start(ctx, images, s);
  if (!decision.acts()) reserve_for_later(ctx, s);
  return decision;
}

PlacementRequest placement_request(Context& ctx, const Subject& s) {
  PlacementRequest request;
  request.instance = &s.instance;
  request.siblings = &ctx.reservations.siblings(s.resource, s.instance.roles.front());
  request.tried = &s.copies.tried;
  request.home = previous_host_of(s.copies);
  request.is_displaced = is_displaced(ctx, s);
  // Prefer the host that the catalog already names for this start, because another choice would
  // cost another catalog write.
  const DiskRecord* stored = find_value(ctx.cluster.disk_records, s.name);
  if (stored && stored->next_host != HostId{} && !failed_start(s.copies.tried, stored->next_host))
    request.towards = stored->next_host;
  // A host that a user has asked for takes precedence, and so does the destination of a move.
  const InstanceRequest* start = ctx.cluster.find_request(s.name, InstanceRequest::Kind::start);
  if (start && start->to != HostId{}) request.towards = start->to;
  // A host with a network outage is eligible only for an instance that has nothing to lose there.
  const auto& disks = s.copies.disks;
  const Observed* kept = s.vm || disks.empty() ? s.vm : disks.front();
  if (kept && has_network_outage(ctx, s.instance, kept->host) &&
      (kept == s.vm || !must_give_up(ctx, s, *kept)))
    request.leaves = kept->host;
  std::optional<Move> move = ctx.cluster.move;
  if (const InstanceRequest* drill = ctx.cluster.find_drill(s.name))
    move = Move{s.name, {}, drill->from, drill->to};
  if (!move || move->instance != s.name) return request;
  // A new start on the source host would destroy the disk that the instance may have to return to.
  // If nothing of the instance is left there, that host is as good as any other.
  if (find_by(s.copies.live, &Observed::host, move->from) ||
      find_by(s.copies.disks, &Observed::host, move->from))
    request.leaves = move->from;
  const Failure* failure = failed_start(s.copies.tried, move->to);
  if (!failure || !needs_other_host(*failure)) request.towards = move->to;
  return request;
}

void reserve_restart_capacity(Context& ctx, std::optional<int> priority) {
  const auto& returning = ctx.reservations.returning();
  if (returning.empty()) return;
  for (const std::size_t resource : resource_indexes_by_priority(ctx.cluster.desired)) {
    const DesiredResource& desired = ctx.cluster.desired[resource];
    if (priority && desired.resource->priority > *priority) continue;
    if (desired.resource->ensure != Ensure::running) continue;
    for (std::size_t which = 0; which < desired.instances.size(); ++which) {
      const Instance& instance = desired.instances[which];
      if (!returning.contains(instance.name.value) || ctx.cluster.stopped_by(instance.name))
        continue;
      const Subject s = ctx.subject(resource, which);
      if (priority && desired.resource->priority < *priority && !has_failed_over_to_replica(ctx, s))
        continue;
      const auto home = find_home_to_reserve(ctx, s);
      if (home) ctx.reservations.reserve_for_restart(*home, instance);
    }
  }
}

void reserve_for_waiting_instances(Context& ctx, ImageDistribution& images) {
  for (const Reservations::Claim& claim : ctx.reservations.take_claims()) {
    const Instance& instance = *claim.instance;
    const bool has_image = ctx.index.host(claim.on)->images.contains(instance.image);
    if (has_image || (may_copy_image(instance) && images.has_source(instance.image))) {
      ctx.reservations.grant(claim);
    }
  }
}

}  // namespace cierzo::reconciler
