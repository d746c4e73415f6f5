// Boot levels: whom a role waits for that comes `after` another.
#include <algorithm>

#include "resources/reconciler/planner.hpp"

namespace cierzo {

// Its network and its inputs are the wanted ones, and its check passes where it has one, if only
// some of the time: one that flaps must not keep others from being started.
bool Planner::is_ready(const DesiredResource& desired, std::size_t which, std::size_t role_of_it) {
  const Instance& instance = desired.instances[which];
  const RoleType& role = *desired.type->role(instance.roles[role_of_it]);
  const Copies copies = index_.copies(shared_.resource, which);
  const Observed* copy = copies.right();
  const DesiredDigests& wanted = desired.wanted[which];
  const bool configured =
      copy && (copy->network_digest == wanted.network_digest || !needs_guest(desired, instance));
  return configured && copy->run == RunState::running &&
         is_started(role, *copy, wanted.start_digests[role_of_it]) &&
         (!role.check || serves(role_of(*copy, role.name).health)) &&
         outputs_kept(desired, instance, role, *copy);
}

// Of one that is not ready: nothing says that it will be soon.
bool Planner::is_held_up(const Subject& s, const RoleName& role) const {
  const InstanceName& name = s.instance.name;
  const auto fails = [](const Failure& failure) { return failure.count >= failures_before_failed; };
  const Observed* copy = s.copies.right();
  if (!copy) {
    const auto is_its_start = [&](const Action& action) {
      return std::holds_alternative<StartVm>(action.work) && action.instance == name;
    };
    const InFlight* command = index_.in_flight(name);
    return command ? !is_its_start(command->action) || !s.copies.unknown.empty()
                   : std::none_of(plan_.actions.begin(), plan_.actions.end(), is_its_start);
  }
  const RoleObserved& seen = role_of(*copy, role);
  const bool boots = copy->network_digest.empty() && cluster_.now - copy->since < boot_patience;
  const auto breaker = cluster_.breakers.find({name, role});
  return index_.host(copy->host)->maintenance || (!copy->guest_answers && !boots) ||
         seen.health == Health::failing || fails(seen.start) || fails(copy->configure) ||
         fails(copy->resume) || (breaker != cluster_.breakers.end() && !breaker->second.reset);
}

// Whom the roles after this one wait for.
std::optional<InstanceName> Planner::first_not_ready(const DesiredResource& desired,
                                                     const RoleName& name) {
  const auto [found, added] = shared_.not_ready.try_emplace(name);
  if (!added) return found->second;
  std::optional<InstanceName>& awaited = found->second;
  bool one_is_ready = false;
  for (std::size_t which = 0; which < desired.instances.size(); ++which) {
    const Instance& instance = desired.instances[which];
    const auto role = std::find(instance.roles.begin(), instance.roles.end(), name);
    if (role == instance.roles.end()) continue;
    if (is_ready(desired, which, static_cast<std::size_t>(role - instance.roles.begin()))) {
      one_is_ready = true;
    } else if (!desired.type->role(name)->dispensable ||
               !is_held_up(subject(desired, which), name)) {
      return awaited = instance.name;
    } else if (!awaited) {
      awaited = instance.name;
    }
  }
  if (one_is_ready) awaited.reset();
  return awaited;
}

}  // namespace cierzo
