// What brings an instance of a running resource to life and keeps it serving.
#include <algorithm>

#include "resources/reconciler/planner.hpp"

namespace cierzo {
namespace {

// Where cloud-init may have to install the guest agent first, from a mirror that may be slow.
constexpr Duration install_patience = std::chrono::minutes(10);

std::string at_host(const HostView& host) { return "host " + host.name; }

// Does `role` come after `earlier`, directly or by others?
bool comes_after(const Type& type, const RoleName& role, const RoleName& earlier) {
  const RoleType* found = type.role(role);
  if (!found) return false;
  return std::any_of(found->after.begin(), found->after.end(), [&](const RoleName& before) {
    return before == earlier || comes_after(type, before, earlier);
  });
}

// No VM starts on it, or none was made well on it. Where a breaker is known the latter was tried to
// its end, with a fresh disk where that was allowed: another would be no better.
bool is_given_up(const Observed& disk, bool has_breaker) {
  return (is_exhausted(disk) && !has_breaker) || disk.start.count >= starts_before_fresh_disk;
}

// The disk of the copy that replaced this one and was stopped since; nullptr: there is none.
const Observed* newer_disk(const Copies& copies, const Observed& than) {
  if (copies.disks.empty()) return nullptr;  // Newest first.
  const Observed* const newest = copies.disks.front();
  return newest->incarnation > than.incarnation ? newest : nullptr;
}

// Returns a disk that may be newer than the first, or nullptr. The age of a disk is unknown when
// its owner file does not name the last VM that used it, or names the same VM as the first disk's.
const Observed* may_be_newer(const std::vector<const Observed*>& disks) {
  const auto rival = std::find_if(disks.begin(), disks.end(), [&](const Observed* one) {
    const bool tells =
        one->incarnation != Incarnation{} && one->incarnation != disks.front()->incarnation;
    return one != disks.front() && !one->disk_unused && !tells;
  });
  return rival == disks.end() ? nullptr : *rival;
}

}  // namespace

// The host on which it was last, where nothing of it runs now: by its disk, or, of one whose disk
// is on no host, by what hosts remember.
std::optional<HostId> home_of(const Copies& copies) {
  if (!copies.live.empty() || !copies.unknown.empty()) return std::nullopt;
  if (!copies.disks.empty()) return copies.disks.front()->host;
  const Observed* last = nullptr;
  for (const Observed* seen : copies.tried) {
    const bool was_there = seen->disk == Disk::shared && seen->incarnation != Incarnation{};
    if (was_there && (!last || seen->incarnation > last->incarnation)) last = seen;
  }
  return last ? std::optional(last->host) : std::nullopt;
}

bool serves(Health health) { return health == Health::passing || health == Health::flapping; }

void Planner::keep_running(const Subject& s) {
  const Observed* copy = s.copies.right();
  if (!copy) {
    if (!s.copies.unknown.empty()) {
      const HostView* unproven = s.copies.unproven;
      block(s.instance.name, true, ReasonCode::host_unreachable,
            s.copies.unknown + ": unknown, not absent");
      const bool lost = unproven && unproven->state == HostState::lost;
      const bool moves = s.instance.disk == Disk::shared || may_be_replaced(s.instance);
      const bool starts_later = moves && (lost || s.copies.suspect);
      if (starts_later && s.desired.resource->priority > lowest_priority_) {
        PlacementRequest wish = placement_request(s);
        wish.beside_kept = true;
        if (const HostView* there = place(wish, rooms_).host) {
          rooms_.keep(there->id, s.instance);
          claims_.push_back({there->id, &s.instance, false});
        }
      }
    } else {
      give_up_place(s.instance.name);
      const std::size_t before = plan_.actions.size();
      start(s);
      if (plan_.actions.size() == before) keep_room(s);
    }
    return;
  }
  switch (copy->run) {
    case RunState::running: {
      if (moves_away(s, *copy) || takes_its_turn(s, *copy) || renew_image(s, *copy)) return;
      const std::size_t before = plan_.actions.size() + plan_.blocked.size();
      serve(s, *copy);
      if (plan_.actions.size() + plan_.blocked.size() == before) report_move(s);
      if (plan_.actions.size() + plan_.blocked.size() == before) report_rolling_update(s, *copy);
      if (plan_.actions.size() + plan_.blocked.size() == before) tell_joins_ahead(s, *copy);
      return;
    }
    case RunState::paused:
      // A permit resumes nothing: this is given like a start, so nothing may be unknown. (rule 16)
      if (!s.copies.unknown.empty()) {
        block(s.instance.name, true, ReasonCode::host_unreachable,
              "is paused; " + s.copies.unknown);
      } else if (const Observed* newer = newer_disk(s.copies, *copy)) {
        act(s.instance.name, copy->host,
            StopVm{copy->incarnation, Duration::zero(), copy->disk == Disk::local,
                   retention_of(s.instance)},
            "was replaced: its newer disk is on " + index_.host_name(newer->host));
      } else {
        resume(s, *copy);
      }
      return;
    case RunState::stopping:
      block(s.instance.name, true, ReasonCode::action_in_progress,
            "is stopping; will be started again");
      return;
    case RunState::shut_off:
    case RunState::crashed:
      act(s.instance.name, copy->host, StopVm{copy->incarnation, Duration::zero(), false},
          copy->run == RunState::crashed ? "has crashed; its disk is kept"
                                         : "is shut off; its disk is kept");
      return;
  }
}

// Returns true, and blocks the instance, while a VM whose disk keeps failing must stay paused. The
// first failure is retried at once.
bool Planner::back_off_resume(const Observed& vm) {
  return vm.resume.count >= 2 && backs_off(vm.name, "letting it go on", vm.resume);
}

void Planner::resume(const Subject& s, const Observed& vm) {
  // The VM on the recorded host has the newest data. A VM anywhere else may have been superseded.
  const DiskRecord& record = rooms_.records().of(s.instance);
  const HostId recorded = record.next_host == HostId{} ? record.host : record.next_host;
  if ((vm.host != recorded && await_disk(s)) || back_off_resume(vm)) return;
  act_to_run(s, vm.host, Resume{vm.incarnation, {}, vm.paused_under},
             "is paused and was not replaced");
}

// A disk with data is kept even if nothing starts on it, because that may be its host's fault.
bool Planner::gives_up(const Subject& s, const Observed& disk) const {
  if (is_abandoned(rooms_.records().of(s.instance), disk)) return true;
  return is_given_up(disk, knows_breaker(s.instance.name)) &&
         (disk.disk_unused || may_be_replaced(s.instance));
}

// A VM restarts on its disk while its host is online. A stateless one gets a new disk when its host
// is lost or its restart policy is exhausted. (STORAGE.md)
void Planner::start(const Subject& s) {
  if (await_disk(s) || await_storage_reports(s)) return;
  if (brake_.on && s.copies.lost_unconfirmed)
    return block(s.instance.name, false, ReasonCode::mass_failure, brake_.reason);
  const auto& disks = s.copies.disks;
  const bool has_breaker = knows_breaker(s.instance.name);
  const Observed* disk = disks.empty() ? nullptr : disks.front();
  if (disk && gives_up(s, *disk)) {
    // An older one that can be started by now is better than a fresh one.
    const auto older = std::find_if(disks.begin(), disks.end(), [&](const Observed* one) {
      const FreeCapacity& room = *rooms_.of(one->host);
      return !is_given_up(*one, has_breaker) && !gives_up(s, *one) && !room.host->maintenance &&
             pool_rank(s.instance, *room.host) && cannot_take(for_return(room), s.instance).empty();
    });
    if (older != disks.end()) disk = *older;
  }
  // The one that is not chosen is removed once the other serves: where none may be lost, a person
  // decides.
  const Observed* rival = may_be_newer(disks);
  if (rival && !may_be_replaced(s.instance)) {
    block(s.instance.name, false, ReasonCode::disk_conflict,
          "it has a disk on " + index_.host_name(disk->host) + " and on " +
              index_.host_name(rival->host) +
              ", and nothing says which is newer: remove one by hand");
    return;
  }
  if (disk) {
    if (must_leave_disk_behind(s, *disk) || gives_up(s, *disk)) return start_somewhere(s, disk);
    return start_on_its_disk(s, *disk);
  }
  if (const HostView* late = may_boot_with(s)) {
    const Time until = cluster_.blackout->until;
    look_again(until);
    block(s.instance.name, true, ReasonCode::boot_grace_period,
          at_host(*late) + " has not been heard since the site was down, and may have its disk: " +
              "waits " + in_words(until - cluster_.now) +
              " for it to boot (if it will not: agentctl confirm-lost " + late->name + ")");
    return;
  }
  start_somewhere(s, nullptr);
}

// The host that lost power with all others, is not back yet, and may have its disk; nullptr: there
// is none. Begun elsewhere it would be on a fresh one, and lose the other.
const HostView* Planner::may_boot_with(const Subject& s) const {
  const auto& blackout = cluster_.blackout;
  if (!blackout || blackout->until <= cluster_.now || s.instance.disk != Disk::local ||
      !blackout->declared.contains(s.desired.resource->name)) {
    return nullptr;
  }
  // It was seen since, on a host that was lost after that.
  const bool seen_since = s.copies.lost_seen && !blackout->missing.contains(s.copies.lost->id);
  if (seen_since) return nullptr;
  for (const HostId id : blackout->missing) {
    const HostView* host = index_.host(id);
    const bool may_boot =
        host && host->state == HostState::lost && host->lost_proof != FencingStatus::proven;
    if (may_boot && pool_rank(s.instance, *host)) return host;
  }
  return nullptr;
}

// It could not be started now. Those that come after it would only wait for it, so they must not
// take what it needs: the last memory or CPUs of the host where it will probably start. On that one
// only, so that those that fit beside it are not held up.
void Planner::keep_room(const Subject& s) {
  if (keep_place(s)) return;
  const auto& disks = s.copies.disks;
  const bool keeps_disk = !may_be_replaced(s.instance);
  // It returns with its host.
  const bool is_new = has_local_data(s.instance) && is_blank(rooms_.records().of(s.instance));
  if (disks.empty() && ((keeps_disk && s.copies.lost && !is_new) || may_boot_with(s))) return;
  const HostView* there = nullptr;
  if (!disks.empty() && !gives_up(s, *disks.front())) {
    there = rooms_.of(disks.front()->host)->host;
    if (!could_ever_take(*there, s.instance)) return;
  } else {
    PlacementRequest wish = placement_request(s);
    if (!disks.empty()) wish.avoid = disks.front()->host;
    there = place_later(wish, rooms_);
    if (!there) return;
  }
  claims_.push_back({there->id, &s.instance, there->id == home_of(s.copies)});
  shared_.kept_for.push_back(&s.instance);
  rooms_.keep(there->id, s.instance);
}

// Of this priority, or of all: what those who come back to where they were need there is theirs.
// Somebody new who waits for room would take it in the moment in which they are away.
void Planner::keep_places(std::optional<int> priority) {
  if (returning_.empty()) return;
  for (const std::size_t i : by_priority(cluster_.desired)) {
    const DesiredResource& desired = cluster_.desired[i];
    const Resource& resource = *desired.resource;
    const bool meant = !priority || resource.priority == *priority;
    if (!meant || resource.ensure != Ensure::running) continue;
    shared_ = Shared{};
    shared_.resource = i;
    for (std::size_t which = 0; which < desired.instances.size(); ++which) {
      if (returning_.contains(desired.instances[which].name.value)) {
        keep_place(subject(desired, which));
      }
    }
  }
}

// True: it has room where it was, and that is kept. Not where it does not fit anyway, nor where it
// would not be started again.
bool Planner::keep_place(const Subject& s) {
  const std::optional<HostId> home = home_of(s.copies);
  const InFlight* command = index_.in_flight(s.instance.name);
  const bool starts = command && std::holds_alternative<StartVm>(command->action.work);
  if (!home || starts || places_.contains(s.instance.name)) return false;
  const auto is_there = [&](const Observed* seen) { return seen->host == *home; };
  const Observed& last = **std::find_if(s.copies.tried.begin(), s.copies.tried.end(), is_there);
  if (!why_leaves(s, last).empty() || gives_up(s, last)) return false;
  FreeCapacity& room = *rooms_.of(*home);
  if (!pool_rank(s.instance, *room.host) || !cannot_take(for_return(room), s.instance).empty()) {
    return false;
  }
  room.take(s.instance.memory_kib, s.instance.vcpus);
  places_[s.instance.name] = {*home, &s.instance};
  return true;
}

void Planner::give_up_place(const InstanceName& name) {
  const auto place = places_.find(name);
  if (place == places_.end()) return;
  const auto [on, instance] = place->second;
  rooms_.of(on)->give_back(instance->memory_kib, instance->vcpus);
  places_.erase(place);
}

// Follows the reason of one that finds no room.
std::string Planner::kept_for_others() const {
  if (places_.empty()) return kept_from_lower_;
  const auto& [name, place] = *places_.begin();
  return "; " + index_.host_name(place.first) + " keeps room for " + name.value +
         ", which was there";
}

PlacementRequest Planner::placement_request(const Subject& s) {
  PlacementRequest wish;
  wish.instance = &s.instance;
  wish.siblings = &siblings(s.desired, s.instance.roles.front());
  wish.tried = &s.copies.tried;
  wish.home = home_of(s.copies);
  // The catalog names the host of a start before it is sent. Choosing again would cost a write.
  if (const auto stored = cluster_.disk_records.find(s.instance.name);
      stored != cluster_.disk_records.end() && stored->second.next_host != HostId{} &&
      !failed_start(s.copies.tried, stored->second.next_host)) {
    wish.towards = stored->second.next_host;
  }
  const auto& move = cluster_.move;
  if (!move || move->instance != s.instance.name) return wish;
  // Started there anew it would lose what it may have to come back to. Where nothing of it is left,
  // as of one on a shared disk, that host is as good as any other.
  const auto is_there = [&](const Observed* seen) { return seen->host == move->from; };
  const Copies& all = s.copies;
  if (std::any_of(all.live.begin(), all.live.end(), is_there) ||
      std::any_of(all.disks.begin(), all.disks.end(), is_there)) {
    wish.leaves = move->from;
  }
  const Failure* failure = failed_start(s.copies.tried, move->to);
  if (!failure || failure->count < starts_before_other_host) wish.towards = move->to;
  return wish;
}

// The first of those that room is kept for which this one comes after; nullptr: none.
const Instance* Planner::comes_after_kept(const Subject& s) const {
  for (const Instance* kept : shared_.kept_for) {
    for (const RoleName& role : s.instance.roles) {
      for (const RoleName& earlier : kept->roles) {
        if (comes_after(*s.desired.type, role, earlier)) return kept;
      }
    }
  }
  return nullptr;
}

void Planner::start_on_its_disk(const Subject& s, const Observed& disk) {
  const FreeCapacity room = for_return(*rooms_.of(disk.host));
  const std::string& host = room.host->name;
  Reason why = cannot_take(room, s.instance);
  const Instance* kept = comes_after_kept(s);
  if (kept && why.empty() && !cannot_take(room, s.instance, true).empty()) {
    block(s.instance.name, true, ReasonCode::capacity_reserved,
          "what is free on " + host + " is kept for " + kept->name.value + ", which comes first");
    return;
  }
  if (why.empty()) why = rooms_.storage_problem(s.instance, *room.host);
  if (!pool_rank(s.instance, *room.host))
    why = {ReasonCode::no_eligible_host, "is not in its pool"};
  if (!why.empty()) {
    block(s.instance.name, false, why.code,
          "its disk is on " + host + ", which " + why.text + kept_for_others() +
              storage_advice(s.instance.name, why));
    return;
  }
  if (backs_off(s.instance.name, "starting it on " + host, disk.start)) return;
  const Observed& newest = *s.copies.disks.front();
  std::string reason = "not running; its disk is there";
  if (&newest != &disk) {
    reason = "nothing starts on its disk on " + index_.host_name(newest.host) +
             "; an older one is there";
  } else if (disk.start.count > 0) {
    reason = "the last start failed: " + brief(disk.start.error);
  }
  StartVm start{s.instance, {}};
  start.existing_disk = s.instance.stateful && !disk.disk_unused;
  act_to_run(s, disk.host, std::move(start), std::move(reason));
}

// True, and it is blocked, while hosts have yet to say whether they have its image.
bool Planner::waits_for_answers(const Subject& s) {
  const auto until = cluster_.images_awaited.find(s.instance.image);
  if (until == cluster_.images_awaited.end() || until->second <= cluster_.now) return false;
  const std::vector<std::string> names = awaited(s.instance, rooms_);
  if (names.empty()) return false;
  look_again(until->second);
  const std::string more = std::to_string(names.size() - 1);
  block(s.instance.name, true, ReasonCode::waiting_for_report,
        names.front() + (names.size() > 1 ? " and " + more + " more have" : " has") +
            " not answered yet about " + s.instance.image);
  return true;
}

// `worn` is a disk that is given up, by the ladder or because nothing starts on it.
void Planner::start_somewhere(const Subject& s, const Observed* worn) {
  if (waits_for_answers(s)) return;
  PlacementRequest wish = placement_request(s);
  if (worn) wish.avoid = wish.home = worn->host;
  const Instance* kept = comes_after_kept(s);
  wish.beside_kept = kept != nullptr;
  Placement placement = place(wish, rooms_);
  if (!placement.host && kept) {
    wish.beside_kept = false;
    placement = place(wish, rooms_);
    if (placement.host) {
      block(s.instance.name, true, ReasonCode::capacity_reserved,
            "what is free is kept for " + kept->name.value + ", which comes first");
      return;
    }
  }
  if (!placement.host) {
    Reason why = placement.reason;
    why.text += kept_for_others() + storage_advice(s.instance.name, why);
    if (!fetch_image(s, wish, why)) block(s.instance.name, false, why.code, why.text);
    return;
  }
  const HostId on = placement.host->id;
  const Failure* failure = failed_start(s.copies.tried, on);
  if (failure && backs_off(s.instance.name, "starting it on " + placement.host->name, *failure))
    return;
  std::string reason = "declared";
  const bool abandoned = rooms_.records().of(s.instance).abandoned;
  // A stateful instance gets here with a lost host only if it has never had a disk.
  const bool lost = s.copies.lost && !has_local_data(s.instance);
  if (abandoned) {
    reason = "an administrator abandoned its disk";
  } else if (const std::string why = worn ? why_leaves(s, *worn) : ""; !why.empty()) {
    reason = why;
  } else if (worn) {
    reason = is_exhausted(*worn)
                 ? "replaced: neither restarts nor a reset made it healthy"
                 : "replaced: it does not start on its disk: " + brief(worn->start.error);
  } else if (lost) {
    reason = s.copies.lost_seen
                 ? at_host(*s.copies.lost) + " lost"
                 : "not on any host that answers; " + at_host(*s.copies.lost) + " is lost";
  } else if (failure) {
    reason = "the last start failed: " + brief(failure->error);
  } else if (!s.copies.tried.empty()) {
    for (const Observed* seen : s.copies.tried) {
      if (seen->start.count >= starts_before_other_host) {
        reason = "starting it on " + index_.host_name(seen->host) +
                 " failed: " + brief(seen->start.error);
      }
    }
  }
  const bool replaces = worn || lost || abandoned;
  act_to_run(s, on, StartVm{s.instance, {}, replaces && s.instance.disk == Disk::local, replaces},
             std::move(reason));
}

// A VM that runs: network, then checks, then its roles in their order, then its health.
void Planner::serve(const Subject& s, const Observed& copy) {
  // Where no role has a script there is nobody to wait for: it serves as soon as it runs.
  if (!copy.guest_answers && !needs_guest(s.desired, s.instance)) {
    if (!spread_image(s)) remove_stale_disk(s);
    return;
  }
  if (!copy.guest_answers) return wait_for_guest(s, copy);
  if (copy.network_digest != s.wanted.network_digest) {
    if (backs_off(s.instance.name, "setting its guest's address", copy.configure)) return;
    act(s.instance.name, copy.host, make_configure(s.desired, s.which, copy.incarnation),
        copy.network_digest.empty() ? "its guest has booted" : "the resource's members changed");
    return;
  }
  if (copy.checks_digest != s.wanted.checks_digest) {
    act(s.instance.name, copy.host, make_set_health_checks(s.desired, s.which, copy.incarnation),
        health_check_reason(s, copy));
    return;
  }
  if (forget_failures(s, copy) || let_go(s, copy)) return;
  std::vector<std::size_t> closed;
  const CircuitBreaker* open = left_alone(s, copy, closed);
  for (const std::size_t i : closed) {
    if (waits_to_close(s, copy, i) || start_role(s, copy, i)) return;
  }
  for (const std::size_t i : closed) {
    const Health health = role_of(copy, s.instance.roles[i]).health;
    if (health == Health::failing && apply_restart_policy(s, copy, i)) return;
  }
  if (take_in(s, copy)) return;
  if (open) return report_open_breaker(s, *open);
  for (const RoleName& name : s.instance.roles) {
    if (role_of(copy, name).health != Health::flapping) continue;
    return report_flapping(s, copy, *s.desired.type->role(name));
  }
  if (report_unresponsive_guest(s, copy) || report_missing_outputs(s, copy) || spread_image(s))
    return;
  remove_stale_disk(s);
}

// Checks are given the same as a start: where that has changed it is started again after this.
std::string Planner::health_check_reason(const Subject& s, const Observed& copy) {
  if (copy.checks_digest.empty()) return "nothing checks it yet";
  bool started = true;
  for (std::size_t i = 0; i < s.instance.roles.size(); ++i) {
    const std::string& before = role_of(copy, s.instance.roles[i]).configured_digest;
    const std::string& now = s.wanted.start_digests[i];
    if (!before.empty() && before != now) return changed_inputs(before, now);
    started = started && !before.empty();
  }
  // Of what has not started it is not known which inputs it was last checked with.
  return started ? "how it is checked has changed" : "what is checked has changed";
}

// Unknown is not down: nothing is done because of silence (rule 18). What a person can do is said.
void Planner::wait_for_guest(const Subject& s, const Observed& copy) {
  const Duration silent = cluster_.now - copy.since;
  const Duration patience =
      s.instance.network == NetworkBy::cloud_init ? install_patience : boot_patience;
  const std::string console =
      "virsh console " + s.instance.name.value + " on " + index_.host_name(copy.host);
  const bool by_ssh = !s.instance.ssh.user.empty();
  if (!copy.guest_error.empty()) {
    block(s.instance.name, false, ReasonCode::guest_unresponsive, copy.guest_error);
  } else if (!copy.network_digest.empty()) {
    block(s.instance.name, true, ReasonCode::guest_unresponsive,
          (by_ssh ? "its sshd" : "its guest agent") + std::string(" has not answered for ") +
              in_words(silent) +
              ": its services may be well, so nothing is done; if it hangs, look with " + console +
              " and end it with virsh reset");
  } else if (silent < patience) {
    look_again(copy.since + patience);
    block(s.instance.name, true, ReasonCode::guest_booting,
          "its guest is booting, for " + in_words(silent));
  } else {
    block(s.instance.name, false, ReasonCode::guest_unresponsive,
          "its guest has not answered for " + in_words(silent) + ": does it boot, and " +
              (by_ssh ? "does its sshd listen at " + s.instance.address
                      : std::string("is the QEMU guest agent in its image")) +
              "? Look with " + console);
  }
}

// True: this instance has got its action, or waits.
bool Planner::start_role(const Subject& s, const Observed& copy, std::size_t which_role) {
  const RoleType& role = *s.desired.type->role(s.instance.roles[which_role]);
  if (is_started(role, copy, s.wanted.start_digests[which_role])) return false;
  const RoleObserved& seen = role_of(copy, role.name);
  if (seen.start.count >= role.tries) {
    open(s, copy, which_role,
         "start failed " + times(seen.start.count) + ": " + brief(seen.start.error));
    return true;
  }
  if (backs_off(s.instance.name, "start of " + role.name.value, seen.start)) return true;
  for (const RoleName& before : role.after) {
    if (const auto not_ready = first_not_ready(s.desired, before)) {
      block(s.instance.name, true, ReasonCode::waiting_for_dependency,
            "waits for " + before.value + " (" + not_ready->value + ")");
      return true;
    }
  }
  std::string reason = "not started in this boot of its guest";
  if (seen.start.count > 0)
    reason = "its last start failed: " + brief(seen.start.error);
  else if (!seen.stopped_digest.empty())
    reason = "was stopped";
  else if (seen.draining != Draining::no)
    reason = "was drained, and is wanted again";
  else if (!seen.configured_digest.empty())
    reason = changed_inputs(seen.configured_digest, s.wanted.start_digests[which_role]);
  act(s.instance.name, copy.host,
      make_run(s.desired, s.instance, role.name, ScriptKind::start, copy.incarnation),
      std::move(reason));
  return true;
}

// How many instances of the resource with this role each host has, or is about to get.
const std::map<HostId, int>& Planner::siblings(const DesiredResource& desired,
                                               const RoleName& role) {
  if (!shared_.siblings) {
    shared_.siblings.emplace();
    for (std::size_t which = 0; which < desired.instances.size(); ++which) {
      const auto on = seat_of(index_, desired, shared_.resource, which);
      if (!on) continue;
      for (const RoleName& name : desired.instances[which].roles) {
        ++(*shared_.siblings)[name][*on];
      }
    }
  }
  return (*shared_.siblings)[role];
}

}  // namespace cierzo
