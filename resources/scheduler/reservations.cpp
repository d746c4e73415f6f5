#include "resources/scheduler/reservations.hpp"

#include <algorithm>
#include <numeric>

namespace cierzo {

std::vector<std::size_t> resource_indexes_by_priority(const std::vector<DesiredResource>& desired) {
  std::vector<std::size_t> order(desired.size());
  std::iota(order.begin(), order.end(), std::size_t{0});
  std::ranges::stable_sort(order, std::greater{},
                           [&](std::size_t i) { return desired[i].resource->priority; });
  return order;
}

// A disk that is on no host leaves only the hosts' memory of the VM.
std::optional<HostId> previous_host_of(const Copies& copies) {
  if (!copies.live.empty() || !copies.unknown.empty()) return std::nullopt;
  if (!copies.disks.empty()) return copies.disks.front()->host;
  const Observed* last = nullptr;
  for (const Observed* seen : copies.tried) {
    const bool was_there =
        storage_traits(seen->disk).survives_host_loss && seen->incarnation != Incarnation{};
    if (was_there && (!last || seen->incarnation > last->incarnation)) last = seen;
  }
  return last ? std::optional(last->host) : std::nullopt;
}

Reservations::Reservations(const ClusterState& cluster, const StateIndex& index)
    : cluster_(cluster), index_(index), ledger_(cluster, index) {
  for (const Observed& seen : cluster.observed) {
    const bool was_there = seen.has_local_disk || storage_traits(seen.disk).survives_host_loss;
    if (seen.presence == Presence::absent && was_there) returning_.insert(seen.name.value);
  }
}

void Reservations::begin_resource() {
  siblings_of_.reset();
  claimants_.clear();
  ledger_.clear_protected_capacity();
}

void Reservations::note_start(HostId on, const Instance& instance) {
  ledger_.take(on, instance);
  if (!siblings_of_) return;
  for (const RoleName& role : instance.roles) ++siblings_[role][on];
}

const std::map<HostId, int>& Reservations::siblings(std::size_t resource, const RoleName& role) {
  if (siblings_of_ != resource) {
    siblings_of_ = resource;
    siblings_.clear();
    const DesiredResource& desired = cluster_.desired[resource];
    for (std::size_t which = 0; which < desired.instances.size(); ++which) {
      const auto on = current_host(index_, desired, resource, which);
      if (!on) continue;
      for (const RoleName& name : desired.instances[which].roles) ++siblings_[name][*on];
    }
  }
  return siblings_[role];
}

void Reservations::reserve_for_restart(HostId on, const Instance& instance) {
  ledger_.of(on)->take(instance);
  homes_[instance.name] = {on, &instance};
}

void Reservations::release_restart_reservation(const InstanceName& name) {
  const auto home = homes_.find(name);
  if (home == homes_.end()) return;
  const auto [on, instance] = home->second;
  ledger_.of(on)->give_back(*instance);
  homes_.erase(home);
}

void Reservations::release_restart_reservations() {
  while (!homes_.empty()) release_restart_reservation(homes_.begin()->first);
}

void Reservations::reserve_for_evacuation(HostId on, const Instance& instance) {
  ledger_.take(on, instance);
  destinations_[instance.name] = on;
}

void Reservations::release_evacuation_reservation(const Instance& instance) {
  const auto destination = destinations_.extract(instance.name);
  if (destination) ledger_.give_back(destination.mapped(), instance);
}

void Reservations::claim(const Claim& claim, bool holds_dependents) {
  claims_.push_back(claim);
  if (holds_dependents) claimants_.push_back(claim.instance);
  ledger_.protect_from_dependents(claim.on, *claim.instance);
}

const Instance* Reservations::find_dependency_with_claim(const Type& type,
                                                         const Instance& instance) const {
  for (const Instance* claimant : claimants_) {
    if (type.starts_after(instance.roles, claimant->roles)) return claimant;
  }
  return nullptr;
}

void Reservations::grant(const Claim& claim) {
  FreeCapacity capacity = *ledger_.of(claim.on);
  if (claim.is_displaced) capacity.hold(ledger_.reserve(claim.on).due());
  const FreeCapacity free = claim.returns ? capacity_for_local_restart(capacity) : capacity;
  if (!why_host_cannot_run_given_image(free, *claim.instance).empty()) return;
  ledger_.take(claim.on, *claim.instance);
  last_granted_ = claim.instance;
}

std::string Reservations::describe() const {
  if (!homes_.empty()) {
    const auto& [name, home] = *homes_.begin();
    return "; capacity on " + index_.host_name(home.first) + " is reserved for the restart of " +
           name.value;
  }
  if (!last_granted_) return {};
  return "; capacity is reserved for " + last_granted_->name.value +
         ", which has a higher priority";
}

}  // namespace cierzo
