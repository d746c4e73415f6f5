#include "resources/reconciler/standby/provisioning.hpp"

#include <algorithm>
#include <map>
#include <set>

#include "resources/desired/desired.hpp"
#include "resources/model/availability.hpp"
#include "resources/reconciler/backoff.hpp"
#include "resources/reconciler/standby/takeover.hpp"
#include "resources/reconciler/steps/dependencies.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::reconciler {
namespace {

// A single failure is repaired without bothering an administrator.
constexpr int standby_failures_tolerated = 1;

StandbyStatus missing_standby(std::string reason, bool blocked = false) {
  return {.reason = std::move(reason), .blocked = blocked};
}

// Returns the recent failures of the instance's standbys on that host, or nullptr.
const Failure* find_standby_failure(const Context& ctx, const Subject& s, HostId on) {
  if (ctx.cluster.action_failures.empty()) return nullptr;
  const Failure* start = ctx.cluster.failure_of(s.name, on, StartStandby{});
  return start ? start : find_value(ctx.cluster.action_failures, failed_standby_key(s.name, on));
}

// True until the standby has run the current `prepare_standby` scripts, with whatever result.
bool awaits_scripts(const Subject& s, const Standby& standby) {
  return standby.has_pending_scripts || standby.scripts_digest != s.wanted.standby_digest;
}

// Returns the memory in KiB that a host's VMs leave for standbys, after the actions planned so far.
// The ledger is of no use here: it counts a start in flight twice once the host reports that VM.
std::uint64_t memory_beside_vms(const Context& ctx, const HostView& host) {
  std::uint64_t taken = 0;
  for (const Action& action : ctx.plan.actions) {
    const auto* migrate = std::get_if<MigrateVm>(&action.work);
    if ((migrate ? migrate->to : action.on) != host.id) continue;
    if (migrate) taken += migrate->instance.memory_kib;
    if (const auto* start = std::get_if<StartVm>(&action.work)) taken += start->instance.memory_kib;
    if (const auto* resize = std::get_if<ResizeVm>(&action.work)) taken += resize->added_memory_kib;
  }
  return host.capacity.memory_free_kib - std::min(host.capacity.memory_free_kib, taken);
}

// Returns why the host of a replica cannot boot the instance's standby; empty if it can.
std::string standby_refusal(Context& ctx, const Subject& s, const HostView& host) {
  if (std::string why = why_host_is_closed(host); !why.empty()) return why;
  if (host.degraded) return "is degraded";
  if (!pool_rank(s.instance, host)) return "is not in its pool";
  FreeCapacity capacity = capacity_for_local_restart(*ctx.ledger().of(host.id));
  capacity.memory_free_kib = std::min(capacity.memory_free_kib, memory_beside_vms(ctx, host));
  for (const Standby& other : host.standbys) capacity.take(other.spec.memory_kib, 0);
  const auto take_if_new = [&](const Action& action) {
    const auto* start = action.on == host.id ? std::get_if<StartStandby>(&action.work) : nullptr;
    if (start && !find_by(host.standbys, &Standby::instance, action.instance))
      capacity.take(start->instance.memory_kib, 0);
  };
  for (const InFlight& command : ctx.cluster.in_flight) take_if_new(command.action);
  for (const Action& action : ctx.plan.actions) take_if_new(action);
  const bool gets_image = !next_image_to_copy(host, s.instance).empty();
  return (gets_image ? why_host_cannot_run_given_image(capacity, s.instance)
                     : why_host_cannot_run(capacity, s.instance))
      .text;
}

PlacementRequest standby_request(Context& ctx, const Subject& s) {
  PlacementRequest request{&s.instance,
                           &ctx.reservations.siblings(s.resource, s.instance.roles.front()),
                           &s.copies.tried};
  request.leaves = s.vm->host;
  request.apart_from = ctx.index.host(s.vm->host);
  request.spares_standbys = true;
  return request;
}

// Chooses the host for a new standby of a running instance. That host may still lack the image.
// The reason is empty if the instance has no replica, which is a problem of its own.
Placement place_standby(Context& ctx, const Subject& s) {
  if (needs_replica_host(s.instance)) {
    Placement best;
    for (const HostId id : ctx.ledger().replica_hosts(s.instance, nullptr)) {
      const HostView& host = *ctx.index.host(id);
      if (const std::string why = standby_refusal(ctx, s, host); !why.empty()) {
        best.reason.text = "its replica is on " + host.name + ", which " + why;
      } else if (!best.host || find_standby_failure(ctx, s, best.host->id)) {
        best.host = &host;
      }
    }
    return best;
  }
  PlacementRequest request = standby_request(ctx, s);
  Placement best = place(request, ctx.ledger());
  if (best.host && find_standby_failure(ctx, s, best.host->id)) {
    request.avoid = best.host->id;
    best = place(request, ctx.ledger());
  }
  if (best.host && best.host->degraded)
    best = {.reason = {ReasonCode::no_eligible_host, best.host->name + " is degraded"}};
  if (!best.host)
    best.host = choose_host_for_image_copy(
        request, ctx.ledger(), [](const HostView& candidate) { return !candidate.degraded; });
  return best;
}

// True from the promotion or the takeover of any instance with a standby until it serves.
bool is_any_taking_over(Context& ctx) {
  for (std::size_t resource = 0; resource < ctx.cluster.desired.size(); ++resource) {
    const std::vector<Instance>& instances = ctx.cluster.desired[resource].instances;
    for (std::size_t which = 0; which < instances.size(); ++which) {
      if (!instances[which].standby) continue;
      const Subject s = ctx.subject(resource, which);
      if (s.vm ? is_finishing_takeover(ctx, s)
               : find_ready_standby(ctx, s) &&
                     (ctx.index.in_flight(s.name) ||
                      find_by(ctx.plan.actions, &Action::instance, s.name)))
        return true;
    }
  }
  return false;
}

// An object lasts for one plan.
class StandbyProvisioning {
 public:
  StandbyProvisioning(Context& ctx, ImageDistribution& images) : ctx_(ctx), images_(images) {}

  // The order of the calls decides which standbys keep their memory.
  StandbyStatus provide(const Subject& s) {
    if (const std::optional<StandbyStatus> existing = keep_one(s)) return *existing;
    if (std::string why = why_no_standby(ctx_, s); !why.empty()) return missing_standby(why);
    if (const Action* sent = find_standby_command(ctx_, s.name)) {
      return std::holds_alternative<StartStandby>(sent->work)
                 ? booting(s, sent->on)
                 : missing_standby("it is being replaced");
    }
    if (std::string why = why_postponed(s); !why.empty()) return missing_standby(why);
    const Placement there = place_standby(ctx_, s);
    if (there.host) return boot(s, *there.host, "the instance has none");
    if (there.reason.empty()) return missing_standby("its disk has no replica");
    return missing_standby(there.reason.text, true);
  }

  void remove(const HostedStandby& hosted, std::string why) {
    const Standby& standby = *hosted.standby;
    const StopStandby stop{standby.incarnation, standby.state == Standby::State::failed};
    if (!find_standby_command(ctx_, standby.instance, hosted.host->id) &&
        ctx_.action_obstacle(standby.instance, hosted.host->id, stop).empty()) {
      (void)ctx_.emit(standby.instance, hosted.host->id, stop, std::move(why));
    }
  }

 private:
  // True when a VM of the instance is about to be on that host, and so uses or ends its standby.
  [[nodiscard]] bool gets_vm(const Subject& s, HostId host) const {
    const auto brings_vm = [&](const Action& action) {
      if (action.instance != s.name) return false;
      const auto* migrate = std::get_if<MigrateVm>(&action.work);
      return migrate ? migrate->to == host
                     : action.on == host && std::holds_alternative<StartVm>(action.work);
    };
    const InFlight* command = ctx_.index.in_flight(s.name);
    return (command && brings_vm(command->action)) ||
           std::ranges::any_of(ctx_.plan.actions, brings_vm);
  }

  // A slow standby is better than none, so it leaves a degraded host only if another host can boot
  // one now. This reserves that memory. The standby of a replicated disk follows its replica.
  bool reserve_healthy_host(const Subject& s) {
    if (needs_replica_host(s.instance) || !why_postponed(s).empty()) return false;
    const HostView* next = place_standby(ctx_, s).host;
    if (!next || find_standby_failure(ctx_, s, next->id) ||
        !next_image_to_copy(*next, s.instance).empty())
      return false;
    ctx_.ledger().reserve_for_standby(next->id, s.instance.spec);
    return true;
  }

  // True when a standby on that host should move, because it would fail together with its VM.
  [[nodiscard]] bool is_in_zone_of_vm(const Subject& s, const HostView& host) const {
    return s.vm && !needs_replica_host(s.instance) && ctx_.ledger().has_zones() &&
           shares_zone(*ctx_.index.host(s.vm->host), host);
  }

  // The old standby stays until this one is ready, because the other host may never boot one.
  void boot_in_other_zone(const Subject& s) {
    const auto answers = [](const HostedStandby& hosted) {
      return StateIndex::answers(*hosted.host);
    };
    if (std::ranges::count_if(ctx_.index.standbys(s.name), answers) > 1 ||
        find_standby_command(ctx_, s.name) || !why_no_standby(ctx_, s).empty() ||
        !why_postponed(s).empty())
      return;
    const auto is_better = [&](const HostView& host) {
      return !is_in_zone_of_vm(s, host) && !host.degraded &&
             !find_standby_failure(ctx_, s, host.id);
    };
    const HostView* next = place_standby(ctx_, s).host;
    if (!next || !is_better(*next))
      next = choose_host_for_image_copy(standby_request(ctx_, s), ctx_.ledger(), is_better);
    if (next) (void)boot(s, *next, "the other one is in the instance's zone");
  }

  // Removes all standbys but the best usable one and its successor. Returns none if the instance
  // needs a new one.
  std::optional<StandbyStatus> keep_one(const Subject& s) {
    std::optional<StandbyStatus> kept, awaited;
    const HostedStandby* former = nullptr;  // The one that `kept` describes.
    for (const HostedStandby& hosted : ctx_.index.standbys(s.name)) {
      const HostView& host = *hosted.host;
      if (host.state == HostState::unreachable) awaited = missing_standby(why_unreachable(host));
      if (!StateIndex::answers(host)) continue;
      if (gets_vm(s, host.id)) {
        awaited = missing_standby("the instance is moving to its host");
        continue;
      }
      const bool is_successor =
          former && is_in_zone_of_vm(s, *former->host) && !is_in_zone_of_vm(s, host);
      std::string why =
          kept && !is_successor ? "the instance has another one" : why_unusable(ctx_, s, hosted);
      if (why.empty() && host.moves == DegradedMoves::all && reserve_healthy_host(s))
        why = "host " + host.name + " is degraded";
      std::uint64_t& used = memory_used_kib_[host.id];
      if (why.empty() && used + s.instance.memory_kib > memory_beside_vms(ctx_, host))
        why = "another VM needs its memory";
      if (!why.empty()) {
        awaited = missing_standby("removing it from " + host.name + ": " + why,
                                  booting(s, host.id).blocked);
        remove(hosted, std::move(why));
        continue;
      }
      used += s.instance.memory_kib;
      if (is_successor && hosted.standby->state != Standby::State::ready) continue;
      if (is_successor) remove(*former, "the instance has another one");
      former = &hosted;
      kept = booting(s, host.id);
    }
    if (!former || former->standby->state != Standby::State::ready) return kept ? kept : awaited;
    if (is_in_zone_of_vm(s, *former->host)) boot_in_other_zone(s);
    return prepare(s, *former->standby, former->host->id);
  }

  // Gives a ready standby its scripts. It can take over whatever becomes of them.
  StandbyStatus prepare(const Subject& s, const Standby& standby, HostId on) {
    StandbyStatus status{StandbyStatus::State::ready, on};
    status.has_failed_script = !awaits_scripts(s, standby) && !standby.script_error.empty();
    if (status.has_failed_script) status.reason = standby.script_error;
    if (awaits_scripts(s, standby)) status.reason = "prepare_standby has not finished yet";
    if (standby.scripts_digest == s.wanted.standby_digest) return status;
    const auto is_sent = [&](const InFlight& command) {
      const Action& sent = command.action;
      return sent.instance == s.name && sent.on == on && is_for_standby(sent.work);
    };
    if (std::ranges::none_of(ctx_.cluster.in_flight, is_sent) && why_postponed(s).empty() &&
        ctx_.action_obstacle(s.name, on, PrepareStandby{}).empty()) {
      (void)ctx_.emit(
          s.name, on, make_prepare_standby(s.desired, s.which, standby.incarnation),
          standby.scripts_digest.empty() ? "it is ready" : "the script or its inputs have changed");
    }
    return status;
  }

  [[nodiscard]] StandbyStatus booting(const Subject& s, HostId on) const {
    StandbyStatus status{StandbyStatus::State::booting, on};
    if (const Failure* failure = find_standby_failure(ctx_, s, on)) {
      status.reason =
          "the last one on " + ctx_.index.host_name(on) + " failed: " + brief(failure->error);
      status.blocked = failure->count > standby_failures_tolerated;
    }
    return status;
  }

  // A boot would slow down the instances that clients are waiting for.
  bool is_resource_starting(std::size_t resource) {
    const auto [known, is_new] = starting_.try_emplace(resource);
    if (is_new) known->second = has_starting_instance(ctx_, resource);
    return known->second;
  }

  std::string why_postponed(const Subject& s) {
    if (!s.copies.unknown.empty()) return s.copies.unknown;
    if (!s.vm || s.vm->run != RunState::running) return "the instance is not running";
    if (ctx_.index.in_flight<MigrateVm>(s.name) || !s.copies.arrivals.empty())
      return "the instance is migrating";
    if (ctx_.mass_failure.is_active) return "mass-failure protection is active";
    if (ctx_.cluster.losing_quorum) return losing_quorum_text;
    // A rolling update waits for this standby.
    if (!restart_reason(ctx_.cluster, s.desired, s.instance, *s.vm).empty()) return {};
    if (is_resource_starting(s.resource)) return "the resource is still starting";
    if (!is_any_taking_over_) is_any_taking_over_ = is_any_taking_over(ctx_);
    return *is_any_taking_over_ ? "a takeover is in progress" : "";
  }

  StandbyStatus fetch_image(const Subject& s, const std::string& image, const HostView& host) {
    const auto delay = images_.check_transfer(image, host);
    if (!delay && !find_by(ctx_.plan.actions, &Action::instance, s.name) &&
        ctx_.action_obstacle(s.name, host.id, CopyImage{image, {}, {}, {}}).empty()) {
      (void)images_.transfer(s, image, host, "needed for the standby of " + s.name.value);
    }
    return missing_standby(
        delay && !delay->why.empty() ? delay->why : host.name + " has no image " + image,
        delay && !delay->waiting);
  }

  StandbyStatus boot(const Subject& s, const HostView& host, std::string reason) {
    if (const std::string image = next_image_to_copy(host, s.instance); !image.empty())
      return fetch_image(s, image, host);
    // The standby's root disk needs the path of that disk.
    if (find_by(s.copies.disks, &Observed::host, host.id) ||
        find_by(s.copies.live, &Observed::host, host.id) ||
        find_by(s.copies.predecessors, &Observed::host, host.id)) {
      return missing_standby(host.name + " still has an older disk of the instance");
    }
    if (gets_vm(s, host.id)) return missing_standby("the instance is migrating");
    // The standby's root disk takes its identity from the replica.
    if (s.instance.stateful && !find_by(host.replicas, &Replica::instance, s.name))
      return missing_standby("its replica is being created");
    const StandbyStatus status = booting(s, host.id);
    const Failure* failure = find_standby_failure(ctx_, s, host.id);
    if (failure && retry_at(*failure) > ctx_.cluster.now) {
      ctx_.requeue(retry_at(*failure));
      return missing_standby(status.reason, status.blocked);
    }
    const StartStandby start{s.instance, {}};
    if (const Reason why = ctx_.action_obstacle(s.name, host.id, start); !why.empty())
      return missing_standby(why.text);
    (void)ctx_.emit(s.name, host.id, start, std::move(reason));
    ctx_.ledger().reserve_for_standby(host.id, s.instance.spec);
    return status;
  }

  Context& ctx_;
  ImageDistribution& images_;
  std::map<HostId, std::uint64_t> memory_used_kib_;  // By the standbys that are kept.
  std::map<std::size_t, bool> starting_;             // By resource.
  std::optional<bool> is_any_taking_over_;
};

}  // namespace

void plan_standbys(Context& ctx, ImageDistribution& images) {
  StandbyProvisioning provisioning(ctx, images);
  std::set<InstanceName> declared;
  for (const auto& [name, quarantined] : ctx.cluster.quarantined) {
    for (const Instance& instance : quarantined.desired.instances) declared.insert(instance.name);
  }
  for (const std::size_t resource : resource_indexes_by_priority(ctx.cluster.desired)) {
    const std::vector<Instance>& instances = ctx.cluster.desired[resource].instances;
    for (std::size_t which = 0; which < instances.size(); ++which) {
      if (!instances[which].standby) continue;
      const Subject s = ctx.subject(resource, which);
      declared.insert(s.name);
      StandbyStatus status = provisioning.provide(s);
      if (s.ensure == Ensure::running) ctx.plan.standbys[s.name] = std::move(status);
    }
  }
  for (const HostView& host : ctx.cluster.hosts) {
    for (const Standby& standby : host.standbys) {
      if (!declared.contains(standby.instance))
        provisioning.remove({&host, &standby}, "no longer declared");
    }
  }
}

bool is_standby_coming(Context& ctx, ImageDistribution& images, const Subject& s) {
  if (!may_restart_on_standby(ctx, s) || !why_no_standby(ctx, s).empty()) return false;
  if (s.instance.stateful && ctx.disk_record(s).replication.state != ReplicationState::in_sync)
    return false;
  for (const auto& [host, standby] : ctx.index.standbys(s.name)) {
    if (!StateIndex::answers(*host)) continue;
    if (host->maintenance || standby->state == Standby::State::failed ||
        find_standby_failure(ctx, s, host->id) ||
        ctx.cluster.failure_of(s.name, host->id, StopStandby{})) {
      return false;
    }
    return standby->state == Standby::State::booting ||
           (awaits_scripts(s, *standby) &&
            !ctx.cluster.failure_of(s.name, host->id, PrepareStandby{})) ||
           !why_unusable(ctx, s, {host, standby}).empty();
  }
  if (const Action* sent = find_standby_command(ctx, s.name))
    return !find_standby_failure(ctx, s, sent->on);
  const HostView* host = place_standby(ctx, s).host;
  if (!host || find_standby_failure(ctx, s, host->id)) return false;
  const std::string image = next_image_to_copy(*host, s.instance);
  return image.empty() || (images.has_source(image) && !has_transfer_failed(ctx, s, image, *host));
}

}  // namespace cierzo::reconciler
