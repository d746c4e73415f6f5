// What a leader stores by itself, each as a plan has it: breakers, outputs, that a move has ended,
// and that nothing is left of what was deleted. Decided on what is committed: where something is
// being stored already, the plan after it says the same again.
#include <algorithm>
#include <set>
#include <utility>

#include "agent/leader/leader.hpp"
#include "agent/proto/codec.hpp"
#include "resources/desired/scaling.hpp"
#include "resources/model/unreachable_hosts.hpp"

namespace cierzo {

namespace {

// A resource that was deleted is forgotten once nothing of it is left anywhere it could be;
// likewise what a smaller manifest left out. Mostly there is neither, and plans are made often.
std::vector<election::CatalogChange> forget_deleted(const ClusterState& cluster) {
  const auto is_going = [](const DesiredResource& desired) {
    return desired.resource->ensure == Ensure::absent || !desired.resource->leaving.empty();
  };
  if (std::none_of(cluster.desired.begin(), cluster.desired.end(), is_going)) return {};
  if (unheard(cluster) != nullptr) return {};
  std::set<InstanceName> instances_left = data_out_of_sight(cluster);
  for (const Observed& seen : cluster.observed) {
    if (seen.presence != Presence::absent || seen.overlay) instances_left.insert(seen.name);
  }
  for (const InFlight& flight : cluster.in_flight) instances_left.insert(flight.action.instance);
  std::vector<election::CatalogChange> changes;
  for (const DesiredResource& desired : cluster.desired) {
    if (!is_going(desired)) continue;
    const ResourceName& name = desired.resource->name;
    const auto is_left = [&](const Instance& one) { return instances_left.contains(one.name); };
    const bool none_left =
        std::none_of(desired.instances.begin(), desired.instances.end(), is_left);
    if (desired.resource->ensure == Ensure::absent && none_left) {
      changes.push_back({resource_key(name), std::nullopt});
      for (const auto& [key, outputs] : desired.outputs) {
        changes.push_back({outputs_key(key), std::nullopt});
      }
    } else if (!desired.resource->leaving.empty()) {
      Resource less = *desired.resource;
      if (forget_left(less, desired.idle, instances_left)) {
        changes.push_back({resource_key(name), encode_resource(less)});
      }
    }
  }
  return changes;
}

}  // namespace

// Whoever is resumed gets another incarnation (rule 16) and is the same copy: its open breakers are
// stored under the new one first. False: not yet; what is stored makes the next plan.
bool Leader::renew(const InstanceName& instance, Resume& resume) {
  const auto waiting = renewed_.find(instance);
  std::vector<CircuitBreaker> open;
  bool stored = waiting != renewed_.end();
  for (const auto& [key, breaker] : desired_.breakers()) {
    if (key.first != instance || breaker.reset || breaker.incarnation < resume.paused) continue;
    stored = stored && breaker.incarnation == waiting->second;
    open.push_back(breaker);
  }
  if (open.empty() || stored) {
    resume.incarnation = open.empty() ? ledger_.next_incarnation() : waiting->second;
    renewed_.erase(instance);  // None is given twice.
    return true;
  }
  if (hooks_.writing()) return false;
  const Incarnation next = ledger_.next_incarnation();
  std::vector<election::CatalogChange> changes;
  for (CircuitBreaker& breaker : open) {
    breaker.incarnation = next;
    changes.push_back({breaker_key({breaker.instance, breaker.role}), encode_breaker(breaker)});
  }
  renewed_[instance] = next;
  hooks_.write(std::move(changes));
  return false;
}

// Decided only on what is committed: never while something is stored. A type goes once no resource
// names it.
void Leader::forget_stopped(const ClusterState& cluster) {
  if (hooks_.writing()) return;
  std::vector<election::CatalogChange> changes = forget_deleted(cluster);
  std::set<std::string> types_used = desired_.types_of_history();
  for (const DesiredResource& desired : cluster.desired) {
    types_used.insert(desired.resource->type_digest);
  }
  for (const std::string& digest : types_stored_) {
    // What cannot be read may need a type that nothing else names.
    if (desired_.mistakes().empty() && !types_used.contains(digest)) {
      changes.push_back({type_key(digest), std::nullopt});
    }
  }
  if (!changes.empty()) hooks_.write(std::move(changes));
}

// Planned again and again until it is stored; then it is told (tell_outputs,
// report_circuit_breakers).
void Leader::write_outputs(const Plan& plan) {
  if (hooks_.writing() || (plan.said.empty() && plan.unsaid.empty())) return;
  std::vector<election::CatalogChange> changes;
  for (const cierzo::RoleOutputs& said : plan.said) {
    changes.push_back({outputs_key(said.key), encode_outputs(said)});
  }
  for (const RoleKey& key : plan.unsaid) changes.push_back({outputs_key(key), std::nullopt});
  hooks_.write(std::move(changes));
}

void Leader::end_move(const Plan& plan) {
  if (!hooks_.writing() && plan.move_over) hooks_.write({{move_key, std::nullopt}});
}

void Leader::write_breakers(const Plan& plan) {
  if (hooks_.writing() || (plan.opened.empty() && plan.closed.empty())) return;
  std::vector<election::CatalogChange> changes;
  for (const CircuitBreaker& breaker : plan.opened) {
    changes.push_back({breaker_key({breaker.instance, breaker.role}), encode_breaker(breaker)});
  }
  for (const CircuitBreakerKey& key : plan.closed)
    changes.push_back({breaker_key(key), std::nullopt});
  hooks_.write(std::move(changes));
}

}  // namespace cierzo
