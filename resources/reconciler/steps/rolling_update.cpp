// VMs that run and are to be started anew on purpose take turns: of a resource one at a time, and
// the next only when all of its others have been well for a while. The first that does not get well
// keeps the rest as they are, and they serve on. Nothing is remembered: whoever has been drained,
// or whose services have been stopped, has begun and goes on.
//
//   drain, in its guest: asked until it has finished its work, or its time is up
//   stop of its roles; then the VM is shut down, and keeps its disk
//   started as any that is not there (resources/reconciler/steps/start.cpp): told to others anew,
//   checked
//
// Those that read its address are not started without it: it is back under the same one, and its
// `stop` ends what it serves in order.
#include <algorithm>

#include "resources/model/spec.hpp"
#include "resources/reconciler/planner.hpp"

namespace cierzo {
namespace {

constexpr const char* undo = "; if it does not get well, go back: agentctl rollback ";

bool is_being_stopped(const InFlight* command) {
  return command && std::holds_alternative<StopVm>(command->action.work);
}

// It serves nobody, for certain.
bool is_broken(const Observed& copy) {
  return std::any_of(copy.roles.begin(), copy.roles.end(), [](const auto& role) {
    return role.second.health == Health::failing || role.second.start.count > 0;
  });
}

}  // namespace

bool is_taken_down(const Observed& copy) {
  return std::any_of(copy.roles.begin(), copy.roles.end(), [](const auto& role) {
    return role.second.draining != Draining::no || !role.second.stopped_digest.empty();
  });
}

std::string restart_reason(const ClusterState& cluster, const DesiredResource& desired,
                           const Instance& instance, const Observed& copy) {
  if (desired.resource->update == Update::manual) return {};
  // A recovered catalog may be older than what runs: somebody says first what is wanted. (rule 22)
  const auto& recovered = cluster.recovered;
  if (recovered && !recovered->settled.contains(desired.resource->name)) return {};
  const std::string differs = spec_difference(copy.spec_digest, instance.spec_digest);
  return differs.empty() ? differs : "outdated: " + differs;
}

// What its host has free for it once it has ended there.
FreeCapacity Planner::capacity_without(const Observed& copy) {
  FreeCapacity room = *rooms_.of(copy.host);
  const Size now = size_of(copy.spec_digest);
  room.give_back(now.memory_kib, now.vcpus);
  return for_return(room);
}

// What its host lacks to start it anew, beside the image, which can be copied; empty: nothing.
std::string Planner::lacks_beside_image(const Subject& s, const Observed& copy) {
  const HostView& home = *index_.host(copy.host);
  std::string why = cannot_take_with_image(capacity_without(copy), s.instance).text;
  if (why.empty()) why = rooms_.storage_problem(s.instance, home).text;
  if (why.empty()) {
    std::string conflict = rooms_.records().find_other_writer(s.instance, home);
    if (!conflict.empty()) return conflict;
  }
  if (!pool_rank(s.instance, home)) why = "is not in its pool";
  if (home.maintenance) why = "is in maintenance";
  return why.empty() ? why : home.name + " " + why;
}

// Others need not wait until it has that.
std::string Planner::lacks(const Subject& s, const Observed& copy) {
  std::string why = lacks_beside_image(s, copy);
  if (!why.empty()) return why;
  why = cannot_take(capacity_without(copy), s.instance).text;
  return why.empty() ? why : index_.host_name(copy.host) + " " + why;
}

// Why the others wait for this instance; empty: they do not.
std::string Planner::why_unhealthy(const Subject& s) {
  const Observed* copy = s.copies.right();
  if (!copy) {
    if (!s.copies.unknown.empty()) return s.copies.unknown;
    // One that never was there takes nothing from anybody. It may wait for the room they have.
    const bool is_new = s.copies.disks.empty() && s.copies.tried.empty() && !s.copies.lost &&
                        !index_.in_flight(s.instance.name);
    return is_new ? "" : "is not there yet";
  }
  if (copy->run != RunState::running) return "does not run";
  // Its host may not have told yet what has been begun: to move it, say.
  const InFlight* command = index_.in_flight(s.instance.name);
  if (command && ends_it(command->action.work)) return "is being stopped";
  Time well_since = copy->since;
  if (needs_guest(s.desired, s.instance)) {
    if (!copy->guest_answers) return "its guest does not answer";
    if (copy->network_digest != s.wanted.network_digest) return "is being configured";
  }
  for (std::size_t i = 0; i < s.instance.roles.size(); ++i) {
    const RoleType& role = *s.desired.type->role(s.instance.roles[i]);
    const RoleObserved& seen = role_of(*copy, role.name);
    if (!is_started(role, *copy, s.wanted.start_digests[i])) {
      return role.name.value + " is not started" +
             (seen.start.count > 0 ? ": " + brief(seen.start.error) : "");
    }
    if (!role.check) continue;
    if (seen.health != Health::passing) {
      return check_of(role.name) + " does not pass" +
             (seen.error.empty() ? "" : ": " + brief(seen.error));
    }
    well_since = std::max(well_since, seen.passing_since);
  }
  // A node that its head has not taken in again does no work.
  if (const Instance* deaf = not_told(index_, s.desired, shared_.resource, s.which, *copy)) {
    return deaf->name.value + " has not taken it in";
  }
  if (well_since + well_before_next <= cluster_.now) return {};
  look_again(well_since + well_before_next);
  return "has only just become well";
}

const Planner::Turn& Planner::turn(const DesiredResource& desired) {
  if (shared_.turn) return *shared_.turn;
  Turn& turn = shared_.turn.emplace();
  std::optional<std::size_t> first, broken;
  for (std::size_t which = 0; which < desired.instances.size(); ++which) {
    const Subject s = subject(desired, which);
    const Observed* copy = s.copies.right();
    const bool old = copy && copy->run == RunState::running &&
                     !restart_reason(cluster_, desired, s.instance, *copy).empty();
    if (!old) {
      const std::string why = turn.waits_for.empty() ? why_unhealthy(s) : "";
      if (why.empty()) continue;
      turn.waits_for = s.instance.name.value + " (" + why + ")";
      if (copy && is_broken(*copy)) turn.waits_for += undo + desired.resource->name.value;
    } else if (is_taken_down(*copy) || is_being_stopped(index_.in_flight(s.instance.name))) {
      turn.whose = which;
      return turn;
    } else if (!s.copies.unknown.empty()) {  // Stopped, it could not be started again.
      if (turn.waits_for.empty()) turn.waits_for = "all is known (" + s.copies.unknown + ")";
    } else if (!s.copies.disks.empty() && !is_broken(*copy)) {  // Stopped, it could begin on that.
      if (turn.waits_for.empty()) {
        turn.waits_for = "the older disk of " + s.instance.name.value + " is removed";
      }
    } else if (lacks(s, *copy).empty()) {
      if (!first) first = which;
      if (!broken && is_broken(*copy)) broken = which;
    }
  }
  if (turn.waits_for.empty() && brake_.on) turn.waits_for = "the brake";
  if (turn.waits_for.empty()) turn.whose = broken ? broken : first;
  return turn;
}

// True: it is being taken down.
bool Planner::takes_its_turn(const Subject& s, const Observed& copy) {
  const std::string why = restart_reason(cluster_, s.desired, s.instance, copy);
  if (why.empty() || turn(s.desired).whose != s.which) return false;
  take_down(s, copy, why);
  return true;
}

void Planner::take_down(const Subject& s, const Observed& copy, const std::string& why) {
  if (drains(s.desired, s.instance, copy, why)) return;
  for (auto name = s.instance.roles.rbegin(); name != s.instance.roles.rend(); ++name) {
    const RoleType& role = *s.desired.type->role(*name);
    if (!copy.guest_answers || !to_be_stopped(role, copy)) continue;
    stop_role(s.desired, s.instance, copy, role, why, {});
    return;
  }
  act(s.instance.name, copy.host, StopVm{copy.incarnation, stop_grace, false}, why);
}

// Of one whose turn it is not, and of which there is nothing else to say.
void Planner::report_rolling_update(const Subject& s, const Observed& copy) {
  if (restart_reason(cluster_, s.desired, s.instance, copy).empty()) return;
  if (std::string why = lacks(s, copy); !why.empty()) {
    const HostView& home = *index_.host(copy.host);
    std::optional<Delay> delay;
    if (lacks_image(s, copy)) delay = why_not_copied(s.instance.image, home);
    if (delay && !delay->why.empty()) why = delay->why;
    const bool waiting = delay ? delay->waiting : home.maintenance;
    block(s.instance.name, waiting,
          waiting ? ReasonCode::rolling_update : ReasonCode::update_blocked,
          (waiting ? "waits to be started anew: " : "cannot be started anew: ") + why);
    return;
  }
  const Turn& now = turn(s.desired);
  const std::string before = now.whose ? s.desired.instances[*now.whose].name.value : now.waits_for;
  block(s.instance.name, true, ReasonCode::rolling_update, "will be started anew after " + before);
}

}  // namespace cierzo
