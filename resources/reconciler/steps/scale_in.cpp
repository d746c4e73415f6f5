// What is scaled down, or not in its manifest any more, is stopped properly, by what guests have
// noted: another leader goes on where the last one stopped.
//
//   those that read it are started without it
//   drain, in its guest: asked until it has finished its work, or its time is up
//   leave, in the guests of those that were told of it (members.cpp)
//   stop of its roles; then the VM is shut down, and its disk is retained
//
// Which ones go was chosen when it was scaled (scaling.hpp). Several go at once, each at its own
// pace. A host that is not heard, or a false alarm, ends no drain: others would give up its work.
#include <algorithm>

#include "resources/model/unreachable_hosts.hpp"
#include "resources/reconciler/planner.hpp"

namespace cierzo {
namespace {

// For a reader's guest to answer: none does at once after a pause, or to an agent that was
// restarted.
constexpr Duration reader_patience = std::chrono::seconds(10);

// Is this role started again when that one comes or goes?
bool reads(const RoleType& role, const Instance& other) {
  return role.start && std::any_of(other.roles.begin(), other.roles.end(),
                                   [&](const RoleName& name) { return role.reads.contains(name); });
}

// Has it data on its own disk, of a resource that runs?
bool may_be_needed(const DesiredResource& desired, const Instance& idle) {
  return desired.resource->ensure == Ensure::running && has_local_data(idle);
}

// Of a copy that its host's guard has paused, and whose guest says nothing: until when it may be
// let finish its work; none: it is not. Something must speak for it, since it may be one that was
// replaced long ago: those that were told of it (below), or else that its host saw it drain.
std::optional<Time> paused_work_until(const DesiredResource& desired, const Instance& idle,
                                      const Observed& copy) {
  if (copy.paused_under == 0) return std::nullopt;
  const auto joins = [](const Edge& edge) { return edge.join.has_value(); };
  std::optional<Time> until;
  for (const RoleName& name : idle.roles) {
    const RoleType& role = *desired.type->role(name);
    const bool is_known = std::any_of(role.edges.begin(), role.edges.end(), joins) ||
                          role_of(copy, name).drain.count > 0;
    if (role.drain && is_known) until = std::max(until, {copy.since + role.drain->deadline});
  }
  return until;
}

// Does anything tell of a copy that came after this one? What has only arrived is none. (rule 24)
bool was_replaced(const Copies& copies, const Observed& copy) {
  const auto is_newer = [&](const Observed* other) {
    return other != &copy && other->arrival == Arrival::no &&
           other->incarnation >= copy.incarnation;
  };
  return copies.lost_newest > copy.incarnation ||
         std::any_of(copies.tried.begin(), copies.tried.end(), is_newer);
}

struct Standing {
  bool let_go = false;                // Its work may have been given to others.
  const Instance* awaited = nullptr;  // Who may have let it go, and cannot say now.
};

// Of a member, with those that were told of it. Only a join in their present boot counts: whoever
// has begun a leave, or has been started anew, may have given its work away.
Standing standing_of(const StateIndex& index, const DesiredResource& desired, std::size_t resource,
                     const Instance& idle) {
  Standing standing;
  for (const RoleName& role : idle.roles) {
    for (const Edge& edge : desired.type->role(role)->edges) {
      for (std::size_t which = 0; edge.join && which < desired.instances.size(); ++which) {
        const Instance& told = desired.instances[which];
        if (position_in(told, edge.on) == 0) continue;
        const Copies copies = index.copies(resource, which);
        const Observed* copy = copies.right();
        if (!copy && copies.unknown.empty()) return {true};
        const bool says = copy && copy->run == RunState::running && copy->guest_answers;
        const Joined* known = says ? joined_to(*copy, edge.on, idle.name, role) : nullptr;
        if (says && (!known || known->digest.empty())) return {true};
        if (!says || index.in_flight(told.name)) standing.awaited = &told;
      }
    }
  }
  return standing;
}

}  // namespace

std::string why_data_stays(const Instance& reader) {
  return "holds data, and " + reader.name.value +
         " has not started without it: ask for it again, or give its disk up by agentctl stop " +
         reader.resource.value;
}

std::optional<Time> drains_until(const RoleType& role, const Observed& copy, Time now) {
  if (!role.drain) return std::nullopt;
  const RoleObserved& seen = role_of(copy, role.name);
  if (seen.draining == Draining::done || !seen.stopped_digest.empty()) return std::nullopt;
  if (seen.draining == Draining::asked) return seen.drain_since + role.drain->deadline;
  // A guest that is silent may have work all the same: it gets as long to answer.
  if (!copy.guest_answers) return copy.since + role.drain->deadline;
  if (seen.configured_digest.empty()) return std::nullopt;  // it was never started
  return now + role.drain->deadline;
}

// True: it has got its action, or waits.
bool Planner::retires(std::size_t resource, const Instance& idle, const Observed& copy) {
  const DesiredResource& desired = cluster_.desired[resource];
  if (desired.resource->ensure != Ensure::running) return false;
  if (copy.run == RunState::paused) return resumes_its_work(resource, idle, copy);
  if (copy.run != RunState::running) return false;
  // Of two only the right one drains. (rule 16)
  if (const Observed* right = index_.copies(idle).right(); right && right != &copy) return false;
  shared_ = Shared{};
  shared_.resource = resource;
  if (is_read(resource, idle, copy) || drains(desired, idle, copy, why_idle(desired, idle)) ||
      leaves(resource, idle)) {
    return true;
  }
  if (!copy.guest_answers) return false;
  for (auto name = idle.roles.rbegin(); name != idle.roles.rend(); ++name) {
    const RoleType& role = *desired.type->role(*name);
    if (!to_be_stopped(role, copy)) continue;
    return stop_role(desired, idle, copy, role, why_idle(desired, idle), {});
  }
  return false;
}

// True: it is let go on, or waits for that. Like any paused copy only where no other may run. (rule
// 16)
bool Planner::resumes_its_work(std::size_t resource, const Instance& idle, const Observed& copy) {
  const DesiredResource& desired = cluster_.desired[resource];
  const auto until = paused_work_until(desired, idle, copy);
  if (!until || *until <= cluster_.now) return false;
  const Copies copies = index_.copies(idle);
  const Standing standing = standing_of(index_, desired, resource, idle);
  if (standing.let_go || was_replaced(copies, copy)) return false;
  look_again(*until);
  if (!copies.unknown.empty()) {
    block(idle.name, true, ReasonCode::host_unreachable, "is paused; " + copies.unknown);
  } else if (standing.awaited) {
    block(idle.name, true, ReasonCode::waiting_for_dependency,
          "is paused; goes on with its work if " + standing.awaited->name.value +
              " has not let it go");
  } else if (!back_off_resume(copy)) {
    act(idle.name, copy.host, Resume{copy.incarnation, {}, copy.paused_under},
        "is paused, and may have work left");
  }
  return true;
}

// True: it waits for one that is about to be started without it, such as a balancer that still
// sends to it. Whoever cannot be started now is not waited for, unless data would go with this
// one's disk: a start that fails may be the service's way of saying that it needs them. One that
// cannot be seen may still send (rule 18), but holds up no drain that has begun.
bool Planner::is_read(std::size_t resource, const Instance& idle, const Observed& going) {
  const DesiredResource& desired = cluster_.desired[resource];
  const bool needed = needs_data_of(resource, idle) != nullptr;
  const bool may_wait = needed || !is_taken_down(going);
  // Not a role whose guests serve, and are only being told that this one is no member any more.
  const auto takes_its_time = [&](const RoleName& before) {
    const auto awaited = first_not_ready(desired, before);
    if (!awaited) return false;
    const auto found = std::find_if(desired.instances.begin(), desired.instances.end(),
                                    [&](const Instance& one) { return one.name == *awaited; });
    const Subject s = subject(desired, static_cast<std::size_t>(found - desired.instances.begin()));
    const Observed* copy = s.copies.right();
    return !copy || copy->run != RunState::running || copy->network_digest.empty() ||
           copy->network_digest == s.wanted.network_digest || is_held_up(s, before);
  };
  for (std::size_t which = 0; which < desired.instances.size(); ++which) {
    const Instance& reader = desired.instances[which];
    for (std::size_t i = 0; i < reader.roles.size(); ++i) {
      const RoleType& role = *desired.type->role(reader.roles[i]);
      if (!reads(role, idle)) continue;
      const Copies copies = index_.copies(resource, which);
      const Observed* copy = copies.right();
      const std::string& inputs = desired.wanted[which].start_digests[i];
      if (copy && is_started(role, *copy, inputs)) continue;
      const std::string waits = "waits for " + reader.name.value + " to be started without it";
      if (!copy && !copies.unknown.empty() && may_wait) {
        block(idle.name, true, ReasonCode::waiting_for_dependency, waits + "; " + copies.unknown);
        return true;
      }
      if (copy && !copy->guest_answers && cluster_.now < copy->since + reader_patience &&
          may_wait) {
        look_again(copy->since + reader_patience);
        block(idle.name, true, ReasonCode::waiting_for_dependency, waits);
        return true;
      }
      // It may be this one's room that they lack.
      if (!copy || std::any_of(role.after.begin(), role.after.end(), takes_its_time)) continue;
      const bool serves_it = copy->run == RunState::running && copy->guest_answers &&
                             !role_of(*copy, role.name).configured_digest.empty();
      const bool fails = role_of(*copy, role.name).start.count >= failures_before_failed ||
                         cierzo::open_breaker(cluster_, reader.name, role.name, *copy, inputs);
      if (!needed && (!serves_it || copy->configure.count > 0 || fails)) continue;
      block(idle.name, !fails, fails ? ReasonCode::data_in_use : ReasonCode::waiting_for_dependency,
            fails ? why_data_stays(reader) : waits);
      return true;
    }
  }
  return false;
}

// Of one whose disk holds data: who reads it, and is not known to run without it; nullptr: nobody.
// Until then that disk stays, whatever becomes of the VM.
const Instance* Planner::needs_data_of(std::size_t resource, const Instance& idle) const {
  const DesiredResource& desired = cluster_.desired[resource];
  if (!may_be_needed(desired, idle)) return nullptr;
  for (std::size_t which = 0; which < desired.instances.size(); ++which) {
    const Instance& reader = desired.instances[which];
    for (std::size_t i = 0; i < reader.roles.size(); ++i) {
      const RoleType& role = *desired.type->role(reader.roles[i]);
      if (!reads(role, idle)) continue;
      const Observed* copy = index_.copies(resource, which).right();
      if (!copy || !is_started(role, *copy, desired.wanted[which].start_digests[i])) return &reader;
    }
  }
  return nullptr;
}

std::set<InstanceName> data_out_of_sight(const ClusterState& cluster) {
  const auto never_heard = [](const HostView& host) {
    return host.state == HostState::lost && !host.inventory_known;
  };
  if (std::none_of(cluster.hosts.begin(), cluster.hosts.end(), never_heard)) return {};
  const bool braked = brake(cluster.hosts, cluster.brake_share).on;
  std::set<InstanceName> names;
  for (const DesiredResource& desired : cluster.desired) {
    for (const auto& [name, idle] : desired.idle) {
      if (braked || may_be_needed(desired, idle)) names.insert(name);
    }
  }
  return names;
}

// True: its guest is asked to finish its work, or has some time left for it.
bool Planner::drains(const DesiredResource& desired, const Instance& instance, const Observed& copy,
                     const std::string& why) {
  for (auto name = instance.roles.rbegin(); name != instance.roles.rend(); ++name) {
    const RoleType& role = *desired.type->role(*name);
    const auto until = drains_until(role, copy, cluster_.now);
    if (!until || *until <= cluster_.now) continue;
    look_again(*until);
    const RoleObserved& seen = role_of(copy, *name);
    const std::string left = "; it is stopped at the latest in " + in_words(*until - cluster_.now);
    if (!copy.guest_answers) {
      block(instance.name, true, ReasonCode::draining,
            "is to be drained, but its guest agent has not answered for " +
                in_words(cluster_.now - copy.since) + left);
      return true;
    }
    const bool asked = seen.drain.count > 0;
    const Time next = seen.drain.last + role.drain->every;
    if (asked && next > cluster_.now) {
      look_again(next);
      block(instance.name, true, ReasonCode::draining, "drains: " + brief(seen.drain.error) + left);
      return true;
    }
    act(instance.name, copy.host,
        make_run(desired, instance, *name, ScriptKind::drain, copy.incarnation),
        asked ? "it has not drained yet: " + brief(seen.drain.error) : why);
    return true;
  }
  return false;
}

// True: it waits for one that can be told that it leaves. One that cannot now is told later.
bool Planner::leaves(std::size_t resource, const Instance& idle) {
  const DesiredResource& desired = cluster_.desired[resource];
  for (std::size_t which = 0; which < desired.instances.size(); ++which) {
    const Instance& told = desired.instances[which];
    const Copies copies = index_.copies(resource, which);
    const Observed* copy = copies.right();
    if (!copy || copy->run != RunState::running || !copy->guest_answers) continue;
    for (const Joined& known : copy->joined) {
      const bool runs = could_let_go(desired, *copy, known.on);
      const bool hopeless = known.failure.count >= stops_max || copy->configure.count > 0;
      if (known.member.name != idle.name || !runs || hopeless) continue;
      block(idle.name, true, ReasonCode::waiting_for_dependency,
            "waits for " + told.name.value + " to let it go");
      return true;
    }
  }
  return false;
}

// Also where it cannot be seen: a new leader hears one host after the other. (rules 18, 19)
bool Planner::still_drains(const DesiredResource& desired, const Joined& joined) const {
  const auto idle = desired.idle.find(joined.member.name);
  if (idle == desired.idle.end()) return false;
  const Copies copies = index_.copies(idle->second);
  const Observed* copy = copies.right();
  if (copy && copy->run == RunState::paused) {
    return paused_work_until(desired, idle->second, *copy) > cluster_.now;
  }
  const bool unseen = !copies.unknown.empty() || (brake_.on && copies.lost_unconfirmed);
  const auto has_time = [&](const RoleName& name) {
    const RoleType& role = *desired.type->role(name);
    if (!copy) return unseen && role.drain.has_value();
    return copy->run == RunState::running && drains_until(role, *copy, cluster_.now) > cluster_.now;
  };
  return std::any_of(idle->second.roles.begin(), idle->second.roles.end(), has_time);
}

}  // namespace cierzo
