#include "resources/reconciler/plan.hpp"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <numeric>
#include <set>

#include "resources/model/backoff.hpp"
#include "resources/model/unreachable_hosts.hpp"
#include "resources/reconciler/planner.hpp"

namespace cierzo {

Plan plan(const ClusterState& cluster) { return Planner(cluster).make(); }

Plan Planner::make() {
  plan_.brake = brake_.reason;
  await_fencing();
  count_starting();
  for (const Observed& seen : cluster_.observed) {
    const bool was_there = seen.overlay || seen.disk == Disk::shared;
    if (seen.presence == Presence::absent && was_there) returning_.insert(seen.name.value);
  }
  keep_places({});  // From those that move, too.
  count_moves();
  while (!places_.empty()) give_up_place(places_.begin()->first);
  tend_breakers();
  collect_garbage();  // first: it makes room
  const std::vector<std::size_t> order = by_priority(cluster_.desired);
  const auto priority = [&](std::size_t at) {
    return cluster_.desired[order[at]].resource->priority;
  };
  if (!order.empty()) lowest_priority_ = priority(order.size() - 1);
  for (std::size_t i = 0; i < order.size(); ++i) {
    if (i > 0 && priority(i) < priority(i - 1)) keep_from_lower();
    if (i == 0 || priority(i) < priority(i - 1)) keep_places(priority(i));
    keep_outputs(order[i]);
    decide(order[i]);
  }
  tend_move();
  plan_.disk_records = rooms_.records().changes();
  return std::move(plan_);
}

std::vector<std::size_t> by_priority(const std::vector<DesiredResource>& desired) {
  std::vector<std::size_t> order(desired.size());
  std::iota(order.begin(), order.end(), std::size_t{0});
  std::stable_sort(order.begin(), order.end(), [&](std::size_t a, std::size_t b) {
    return desired[a].resource->priority > desired[b].resource->priority;
  });
  return order;
}

// One that has to wait (its host has commands enough, the last start failed, its shared disk is not
// free yet) must not find its room taken by a lower one then. Where there is none for it now,
// nothing is kept: that would only leave the host empty.
void Planner::keep_from_lower() {
  for (const Claim& claim : claims_) {
    const Instance& instance = *claim.instance;
    const FreeCapacity& room = *rooms_.of(claim.on);
    const bool has_image = room.host->images.contains(instance.image) ||
                           (may_be_copied(instance) && !supply(instance.image).hosts.empty());
    const FreeCapacity free = claim.returns ? for_return(room) : room;
    if (!has_image || !cannot_take_with_image(free, instance).empty()) continue;
    rooms_.take(claim.on, instance);
    kept_from_lower_ = "; room is kept for " + instance.name.value + ", which has priority";
  }
  claims_.clear();
}

// Time alone frees shared disks, and makes proof wanted; nothing else tells when. (rule 14)
void Planner::await_fencing() {
  for (const HostView& host : cluster_.hosts) {
    if (host.proof_due > cluster_.now) look_again(host.proof_due);
    const bool later = host.disks_released_at > cluster_.now;
    if (host.state == HostState::lost && host.lost_proof == FencingStatus::permit_ended && later) {
      look_again(host.disks_released_at);
    }
  }
}

// It is to run, and does on no host that answers: whose loss must be proved before it may? (rule
// 14)
void Planner::request_fencing(const Subject& s) {
  const HostView* unproven = s.copies.unproven;
  if (const InFlight* command = index_.in_flight(s.instance.name); command && !unproven) {
    const HostView* on = index_.host(command->action.on);
    if (on->state == HostState::lost || on->proof_due != Time{}) unproven = on;
  }
  if (!unproven) return;
  // Whoever is booting must not have its power cut for that.
  const auto& blackout = cluster_.blackout;
  if (blackout && cluster_.now < blackout->until && blackout->missing.contains(unproven->id)) {
    return look_again(blackout->until);
  }
  const bool due = unproven->proof_due <= cluster_.now && !unproven->maintenance;
  if (due && !brake_.too_many && !cluster_.maintenance) plan_.proof_wanted.insert(unproven->id);
}

// Those whose start is under way, and those whose guests boot: both keep hosts and storage busy.
void Planner::count_starting() {
  if (cluster_.starts_max <= 0) return;
  for (const InFlight& command : cluster_.in_flight) {
    if (!tells_of_its_work(index_.host(command.action.on))) continue;
    if (std::holds_alternative<StartVm>(command.action.work)) ++starting_;
  }
  for (const Observed& seen : cluster_.observed) {
    const bool boots = seen.presence == Presence::present && seen.run == RunState::running &&
                       !seen.guest_answers && seen.network_digest.empty();
    if (!boots || cluster_.now - seen.since >= boot_patience) continue;
    ++starting_;
    look_again(seen.since + boot_patience);
  }
}

bool Planner::too_many_starting(const InstanceName& instance) {
  if (cluster_.starts_max <= 0 || starting_ < cluster_.starts_max) return false;
  block(instance, true, ReasonCode::concurrency_limit,
        std::to_string(starting_) + (starting_ == 1 ? " VM is" : " VMs are") +
            " starting already, and recovery.starts allows " + std::to_string(cluster_.starts_max));
  return true;
}

void Planner::decide(std::size_t resource) {
  const DesiredResource& desired = cluster_.desired[resource];
  if (desired.wanted.size() != desired.instances.size()) {
    std::fputs("plan: a desired resource was not made by make_desired\n", stderr);
    std::abort();
  }
  shared_ = Shared{};
  shared_.resource = resource;
  rooms_.forget_kept();
  const bool run = desired.resource->ensure == Ensure::running;
  for (const std::size_t which : in_order(desired)) {
    const InstanceName& name = desired.instances[which].name;
    const Subject s = subject(desired, which);
    if (run && !s.copies.right()) request_fencing(s);
    if (const InFlight* command = index_.in_flight(name)) {
      const auto* migrate = std::get_if<MigrateVm>(&command->action.work);
      block(name, true, migrate ? ReasonCode::live_migration : ReasonCode::action_in_progress,
            migrate ? how_far(s, *migrate) : under_way(command->action));
      note_move(s, command->action);
      continue;
    }
    if (tend_arrival(s) || destroy_duplicate(s) || restore_disk(s)) continue;
    if (run)
      keep_running(s);
    else
      keep_stopped(s);
  }
}

// Those that others come after first, so that they are placed first: as types nearly always list
// their roles anyway.
std::vector<std::size_t> Planner::in_order(const DesiredResource& desired) {
  std::vector<std::size_t> order(desired.instances.size());
  std::iota(order.begin(), order.end(), std::size_t{0});
  std::set<RoleName> seen;
  const auto is_listed_late = [&](const RoleType& role) {
    seen.insert(role.name);
    return !std::includes(seen.begin(), seen.end(), role.after.begin(), role.after.end());
  };
  const auto& roles = desired.type->roles;
  if (std::any_of(roles.begin(), roles.end(), is_listed_late)) {
    std::vector<int> depths;
    for (const Instance& instance : desired.instances) depths.push_back(depth(desired, instance));
    std::stable_sort(order.begin(), order.end(),
                     [&](std::size_t a, std::size_t b) { return depths[a] < depths[b]; });
  }
  // Whoever is to be with others follows them.
  const auto& rules = desired.resource->rules;
  const auto follows = [&](const RoleName& role) {
    const auto found = rules.find(role);
    return found != rules.end() && !found->second.with.empty();
  };
  if (rules.empty()) return order;
  std::stable_partition(order.begin(), order.end(), [&](std::size_t which) {
    const auto& own = desired.instances[which].roles;
    return std::none_of(own.begin(), own.end(), follows);
  });
  return order;
}

Planner::Subject Planner::subject(const DesiredResource& desired, std::size_t which) const {
  const Instance& instance = desired.instances[which];
  return {desired, which, instance, desired.wanted[which], index_.copies(shared_.resource, which)};
}

// Every command passes here. This enforces the limit per host and the backoff after failures, and
// sends nothing to a host that does not answer. (rule 18)
void Planner::act(const InstanceName& instance, HostId on, ActionSpec work, std::string reason,
                  bool always) {
  FreeCapacity* room = rooms_.of(on);
  if (!room || !StateIndex::answers(*room->host)) {
    block(instance, true, ReasonCode::host_unreachable,
          "host " + index_.host_name(on) + " does not answer");
    return;
  }
  if (loads_host(work) && room->actions >= actions_per_host_max) {
    block(instance, true, ReasonCode::concurrency_limit,
          room->host->name + " has " + std::to_string(room->actions) + " commands under way");
    return;
  }
  // A host that was cut off has paused its VMs itself: maintenance must not keep them so.
  const auto* resume = std::get_if<Resume>(&work);
  const bool ends_pause = always || (resume && resume->generation != 0);
  if (!ends_pause && (cluster_.maintenance || room->host->maintenance)) {
    const std::string what = cluster_.maintenance ? "the site" : "host " + room->host->name;
    block(instance, true, ReasonCode::maintenance,
          what + " is in maintenance: nothing is done there");
    return;
  }
  if (const auto& failures = cluster_.action_failures; !failures.empty()) {
    const auto failure = failures.find(action_key(instance, on, work));
    if (failure != failures.end() && retry_at(failure->second) > cluster_.now) {
      const Time next = retry_at(failure->second);
      look_again(next);
      block(instance, true, ReasonCode::backoff,
            to_string({instance, on, std::move(work), {}}, room->host->name) + " failed " +
                times(failure->second.count) + ", next try in " + in_words(next - cluster_.now) +
                ": " + brief(failure->second.error));
      return;
    }
  }
  const auto* start = std::get_if<StartVm>(&work);
  if (start && too_many_starting(instance)) return;
  if (loads_host(work)) ++room->actions;
  if (start) {
    ++starting_;
    rooms_.take(on, start->instance);
    if (shared_.siblings) {
      for (const RoleName& role : start->instance.roles) ++(*shared_.siblings)[role][on];
    }
  }
  plan_.actions.push_back({instance, on, std::move(work), std::move(reason)});
}

std::string Planner::under_way(const Action& action) const {
  const HostView* on = index_.host(action.on);
  // Until its hypervisor answers, a host cannot see that a command has ended. (rule 17)
  const bool is_stuck = on && on->state == HostState::alive && !on->hypervisor_answers;
  return std::string(progress_of(action.work)) + " on " + index_.host_name(action.on) +
         " is under way" + (is_stuck ? "; " + why_silent(*on) : "");
}

void Planner::block(const InstanceName& instance, bool waiting, ReasonCode code, std::string text) {
  plan_.blocked.push_back({instance, waiting, {code, std::move(text)}});
}

void Planner::look_again(Time at) {
  if (!plan_.look_again || at < *plan_.look_again) plan_.look_again = at;
}

std::string Planner::why_later(const std::string& what, const Failure& failure) {
  if (failure.count == 0 || due(failure) <= cluster_.now) return {};
  look_again(due(failure));
  return what + " failed " + times(failure.count) + ", next try in " +
         in_words(due(failure) - cluster_.now) + ": " + brief(failure.error);
}

bool Planner::backs_off(const InstanceName& instance, const std::string& what,
                        const Failure& failure) {
  std::string why = why_later(what, failure);
  if (why.empty()) return false;
  block(instance, true, ReasonCode::backoff, std::move(why));
  return true;
}

// Of two copies the one with the higher incarnation is right; the other goes, with its disk. (rule
// 16) Only where the right one is seen: a newer copy that is unknown makes all of them unknown.
bool Planner::destroy_duplicate(const Subject& s) {
  const auto& live = s.copies.live;
  if (live.size() < 2 || !s.copies.newest_is_live) return false;
  const Observed& wrong = *live.back();
  if (wrong.incarnation == live.front()->incarnation) {
    block(s.instance.name, false, ReasonCode::duplicate_vm,
          "runs on " + index_.host_name(live.front()->host) + " and on " +
              index_.host_name(wrong.host) + " with the same incarnation: stop one by hand");
    return true;
  }
  act(s.instance.name, wrong.host,
      StopVm{wrong.incarnation, Duration::zero(), wrong.disk == Disk::local,
             retention_of(s.instance)},
      "was replaced: a newer copy is on " + index_.host_name(live.front()->host));
  return true;
}

bool may_be_replaced(const Instance& instance) {
  return instance.disk == Disk::local && !instance.stateful;
}

bool needs_guest(const DesiredResource& desired, const Instance& instance) {
  for (const RoleName& name : instance.roles) {
    const RoleType* role = desired.type->role(name);
    if (role && (role->start || role->check || role->stop)) return true;
  }
  return false;
}

bool is_started(const RoleType& role, const Observed& copy, const std::string& digest) {
  if (!role.start) return true;
  const RoleObserved& seen = role_of(copy, role.name);
  return seen.configured_digest == digest && seen.stopped_digest.empty();
}

const RoleObserved& role_of(const Observed& copy, const RoleName& role) {
  static const RoleObserved nothing;
  const auto found = copy.roles.find(role);
  return found == copy.roles.end() ? nothing : found->second;
}

}  // namespace cierzo
