// What leaves hosts that are drained, or one VM that leaves its host for a better one
// (rebalance.hpp). Where both hosts can do it, it goes while it runs (live_migration.cpp).
// Otherwise: an instance has one address, so its next copy cannot run beside the one that goes: it
// is stopped properly, then started elsewhere.
//
//   one of a resource at a time, and only while all others of it serve; few of the whole site
//   drain and stop of its roles, in its guest; then the VM is shut down
//   it starts elsewhere, on its shared disk or on a fresh one; once it serves its old disk goes
//
// It begins only where there is room for it, which is kept from then on. Should that be gone all
// the same it is started again where it was. How far it is, is seen: another leader goes on from
// there.
#include <algorithm>

#include "resources/reconciler/planner.hpp"

namespace cierzo {

bool ends_it(const ActionSpec& work) {
  const auto* script = std::get_if<RunScript>(&work);
  const bool stops = script != nullptr && (script->kind == ScriptKind::stop ||  //
                                           script->kind == ScriptKind::drain);
  return stops || std::holds_alternative<StopVm>(work);
}

std::string Planner::why_leaves(const Subject& s, const Observed& there) const {
  const HostView* host = index_.host(there.host);
  if (host != nullptr && host->drain != HostDrain::no) return "host " + host->name + " is drained";
  // One that had to come back runs under another incarnation, and stays. A disk alone has none.
  const auto& move = cluster_.move;
  const bool is_it = move && move->instance == s.instance.name && move->from == there.host &&
                     (there.presence != Presence::present || there.incarnation == move->copy);
  return is_it ? "the site is balanced" : "";
}

// Before anything is placed: who has left a host already needs room more than who may stay.
void Planner::count_moves() {
  const auto& hosts = cluster_.hosts;
  if (!cluster_.move && std::none_of(hosts.begin(), hosts.end(), [](const HostView& host) {
        return host.drain != HostDrain::no;
      })) {
    return;
  }
  for (std::size_t i = 0; i < cluster_.desired.size(); ++i) {
    if (cluster_.desired[i].resource->ensure != Ensure::running) continue;
    shared_ = Shared{};
    shared_.resource = i;
    for (std::size_t which = 0; which < cluster_.desired[i].instances.size(); ++which) {
      count_move(i, which);
    }
  }
}

void Planner::count_move(std::size_t resource, std::size_t which) {
  const Subject s = subject(cluster_.desired[resource], which);
  const Observed* copy = s.copies.right();
  const auto& disks = s.copies.disks;
  const auto left = [&](const Observed* there) { return !why_leaves(s, *there).empty(); };
  if (copy && !left(copy)) {  // It has come, and is on its way until it serves.
    if (std::any_of(disks.begin(), disks.end(), left)) ++moves_;
    return;
  }
  if (!copy && !s.copies.arrivals.empty()) {  // Its room is taken already.
    ++moves_;
    return;
  }
  const Observed* from = copy ? copy : disks.empty() ? nullptr : disks.front();
  if (!from || !left(from) || !s.copies.unknown.empty() || !why_bound(s, *from).empty()) return;
  const InFlight* command = index_.in_flight(s.instance.name);
  const bool goes = !copy || is_taken_down(*copy) || (command && ends_it(command->action.work)) ||
                    (copy->run != RunState::running && copy->run != RunState::paused);
  if (!goes) return;
  ++moves_;
  if (command && std::holds_alternative<StartVm>(command->action.work)) return;  // It is counted.
  const Placement there = place(placement_request(s), rooms_);
  if (!there.host) return;
  rooms_.take(there.host->id, s.instance);
  room_for_[s.instance.name] = there.host->id;
}

// One of which a command is under way: where that ends it, others wait for it. Otherwise its turn
// comes later, and what becomes of its disk then is known now: whoever drains the host is asked.
void Planner::note_move(const Subject& s, const Action& action) {
  const Observed* copy = s.copies.right();
  if (!copy || why_leaves(s, *copy).empty()) return;
  const bool live = std::holds_alternative<MigrateVm>(action.work);
  Leaving leaving{s.instance.name,
                  copy->host,
                  Leaving::Way::goes,
                  copy->disk == Disk::local && !live,
                  {},
                  live};
  if (const auto* migrate = std::get_if<MigrateVm>(&action.work)) {
    leaving.reason = how_far(s, *migrate);
  } else if (!ends_it(action.work)) {
    leaving.reason = rooms_.why_storage_binds(s.instance, copy->host);
    if (leaving.reason.empty()) leaving.reason = why_bound(s, *copy);
    leaving.way = leaving.reason.empty() ? Leaving::Way::waits : Leaving::Way::stays;
    if (leaving.reason.empty()) leaving.reason = under_way(action);
  }
  plan_.leaving.push_back(std::move(leaving));
}

// True: it has got its action, or waits on its way out. Otherwise it is served as ever.
bool Planner::moves_away(const Subject& s, const Observed& copy) {
  const std::string why = why_leaves(s, copy);
  if (why.empty()) return false;
  std::string why_not_live;
  if (const auto acts = migrates_away(s, copy, why_not_live)) return *acts;
  Leaving leaving{s.instance.name, copy.host, Leaving::Way::stays, copy.disk == Disk::local,
                  why_bound(s, copy)};
  if (!leaving.reason.empty() && !why_not_live.empty()) {
    leaving.reason += ", and it cannot move while it runs: " + why_not_live;
  }
  if (leaving.reason.empty() && !room_for_.contains(s.instance.name)) {
    const Placement there = place(placement_request(s), rooms_);
    if (!there.host) {
      leaving.reason = there.reason.text;
      // The advice that belongs to a storage mismatch is given only to a VM that does not run.
      if (!includes_advice(there.reason.code)) leaving.code = there.reason.code;
      if (send_image_ahead(s, placement_request(s), leaving)) {
        plan_.leaving.push_back(std::move(leaving));
        return true;
      }
    } else if (refuses(s, there)) {
      leaving.reason = "starting it on " + there.host->name +
                       " failed: " + brief(there.reason.text) +
                       "; mend that and restart agentd there, or wait: it is tried again a day "
                       "after the last time";
    } else if (there.not_before.value_or(Time{}) > cluster_.now) {
      look_again(*there.not_before);
      leaving.way = Leaving::Way::waits;
      leaving.reason =
          "starting it on " + there.host->name + " failed: " + brief(there.reason.text);
    } else if (leaving.reason = why_not_yet(s, copy); !leaving.reason.empty()) {
      leaving.way = Leaving::Way::waits;
    } else {
      rooms_.take(there.host->id, s.instance);
      shared_.moves = s.instance.name;
      ++moves_;
    }
  }
  if (!leaving.reason.empty()) {
    plan_.leaving.push_back(std::move(leaving));
    return false;
  }
  leaving.way = Leaving::Way::goes;
  if (!why_not_live.empty()) leaving.reason = "it cannot move while it runs: " + why_not_live;
  plan_.leaving.push_back(std::move(leaving));
  // Its disk stays until the next copy serves: it may be all that there is.
  take_down(s, copy, why);
  return true;
}

// Why it cannot leave its host, however much room there is elsewhere; empty: it can.
std::string Planner::why_bound(const Subject& s, const Observed& copy) const {
  if (copy.disk == Disk::shared) return {};
  if (s.instance.stateful) {
    return "its disk is there alone and must not be lost";
  }
  const HostView* home = index_.host(copy.host);
  const bool keeps = home != nullptr && home->drain == HostDrain::keep_disks;
  return keeps ? "its disk is there alone, and disks are to be kept" : "";
}

// What it waits for before it is stopped; empty: nothing. One that serves nobody need not wait for
// others of its resource, who might wait for it.
std::string Planner::why_not_yet(const Subject& s, const Observed& copy) {
  if (!s.copies.unknown.empty()) return s.copies.unknown;
  // Stopped, it could be taken for the newer one, or begin on it.
  if (!s.copies.disks.empty()) return "waits until an older disk of it is removed";
  if (brake_.too_many) return "too many hosts are away";
  bool serves_nobody = false;
  for (std::size_t i = 0; i < s.instance.roles.size(); ++i) {
    const bool fails = role_of(copy, s.instance.roles[i]).health == Health::failing;
    serves_nobody = serves_nobody || fails || open_breaker(s, copy, i) != nullptr;
  }
  if (!serves_nobody) {
    if (shared_.moves) return "waits until " + shared_.moves->value + " has moved";
    const auto& renewed = turn(s.desired).whose;
    if (renewed && *renewed != s.which) {
      return "waits until " + s.desired.instances[*renewed].name.value + " is started anew";
    }
    if (const auto other = other_unready(s)) return "waits until " + other->value + " serves";
  }
  const int most = cluster_.starts_max > 0 ? std::min(moves_max, cluster_.starts_max) : moves_max;
  return moves_ < most ? "" : "waits for others that move: " + std::to_string(moves_);
}

// Once moves_away() has looked at it.
bool Planner::waits_to_leave(const Subject& s) const {
  return !plan_.leaving.empty() && plan_.leaving.back().instance == s.instance.name &&
         plan_.leaving.back().way == Leaving::Way::waits;
}

// Where there is nothing else to say of it.
void Planner::report_move(const Subject& s) {
  if (!waits_to_leave(s)) return;
  const Leaving& leaving = plan_.leaving.back();
  block(s.instance.name, true, ReasonCode::evacuation,
        "is to leave " + index_.host_name(leaving.host) + ", which is drained: " + leaving.reason);
}

std::optional<InstanceName> Planner::other_unready(const Subject& s) {
  if (!shared_.unready) {
    shared_.unready.emplace();
    const auto& instances = s.desired.instances;
    for (std::size_t which = 0; which < instances.size() && shared_.unready->size() < 2; ++which) {
      const InFlight* command = index_.in_flight(instances[which].name);
      bool ready = !command || !ends_it(command->action.work);
      for (std::size_t i = 0; i < instances[which].roles.size(); ++i) {
        ready = ready && is_ready(s.desired, which, i);
      }
      if (!ready) shared_.unready->push_back(instances[which].name);
    }
  }
  for (const InstanceName& name : *shared_.unready) {
    if (name != s.instance.name) return name;
  }
  return std::nullopt;
}

// The best host there is has failed to start it again and again: it is better off where it was.
bool Planner::refuses(const Subject& s, const Placement& there) const {
  const Failure* failure = there.host ? failed_start(s.copies.tried, there.host->id) : nullptr;
  return failure && failure->count >= starts_before_other_host;
}

// Its disk is on a host that it leaves: does it start elsewhere without it? Not where nothing has
// room, or nothing can start it, while that host can.
bool Planner::must_leave_disk_behind(const Subject& s, const Observed& disk) {
  if (const auto kept = room_for_.find(s.instance.name); kept != room_for_.end()) {
    rooms_.give_back(kept->second, s.instance);
    room_for_.erase(kept);
  }
  if (why_leaves(s, disk).empty() || !why_bound(s, disk).empty()) return false;
  const Placement there = place(placement_request(s), rooms_);
  const bool has_way_back = cannot_take(for_return(*rooms_.of(disk.host)), s.instance).empty();
  return there.host != nullptr && !(refuses(s, there) && has_way_back);
}

// Has ClusterState::move ended, or come to where it cannot begin?
void Planner::tend_move() {
  if (!cluster_.move) return;
  for (std::size_t i = 0; i < cluster_.desired.size(); ++i) {
    const DesiredResource& desired = cluster_.desired[i];
    for (std::size_t which = 0; which < desired.instances.size(); ++which) {
      if (desired.instances[which].name != cluster_.move->instance) continue;
      shared_ = Shared{};
      shared_.resource = i;
      plan_.move_over =
          desired.resource->ensure != Ensure::running || is_over(subject(desired, which));
      return;
    }
  }
  plan_.move_over = true;
}

bool Planner::is_over(const Subject& s) {
  const Observed* copy = s.copies.right();
  if (!s.copies.unknown.empty() || !copy) return false;
  if (why_leaves(s, *copy)
          .empty()) {  // It has come, or is back: until it serves nothing else moves.
    for (std::size_t i = 0; i < s.instance.roles.size(); ++i) {
      if (!is_ready(s.desired, s.which, i)) return false;
    }
    return true;
  }
  const auto& all = plan_.leaving;
  return std::none_of(all.begin(), all.end(), [&](const Leaving& one) {
    return one.instance == s.instance.name && one.way == Leaving::Way::goes;
  });
}

}  // namespace cierzo
