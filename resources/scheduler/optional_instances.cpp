#include "resources/scheduler/optional_instances.hpp"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

namespace cierzo {
namespace {

// Takes memory and vCPUs from a ledger until it is destroyed.
class TrialPlacements {
 public:
  explicit TrialPlacements(CapacityLedger& ledger) : ledger_(ledger) {}
  TrialPlacements(const TrialPlacements&) = delete;
  TrialPlacements& operator=(const TrialPlacements&) = delete;
  ~TrialPlacements() {
    for (auto& [capacity, before] : saved_) *capacity = std::move(before);
  }

  void take(const HostView& host, const Instance& instance) {
    FreeCapacity* capacity = ledger_.of(host.id);
    if (!capacity) return;
    saved_.try_emplace(capacity, *capacity);
    capacity->take(instance, host.capacity.vm_overhead_kib);
  }

  // Returns the instances that have found a host.
  std::vector<const Instance*> place_all(const std::vector<PlacementRequest>& requests) {
    std::vector<const Instance*> fitting;
    for (const PlacementRequest& request : requests) {
      const HostView* host = cierzo::place(request, ledger_).host;
      if (!host) host = choose_host_for_image_copy(request, ledger_);
      if (!host) continue;
      take(*host, *request.instance);
      fitting.push_back(request.instance);
    }
    return fitting;
  }

 private:
  CapacityLedger& ledger_;
  std::map<FreeCapacity*, FreeCapacity> saved_;
};

bool is_on_any_host(const std::map<HostId, int>& counts) {
  return std::ranges::any_of(counts, [](const auto& entry) { return entry.second > 0; });
}

// Returns a request for one instance of each dependent role that has none on any host.
std::vector<PlacementRequest> requests_of_missing_roles(const PlacementRequest& own,
                                                        const ClusterState& cluster,
                                                        const DesiredResource& desired,
                                                        const InstancesPerHost& placed) {
  static const std::vector<const Observed*> nothing_failed;
  std::vector<PlacementRequest> requests;
  for (const RoleType& role : desired.type->roles) {
    if (!desired.type->starts_after({role.name}, own.instance->roles) ||
        is_on_any_host(placed(role.name))) {
      continue;
    }
    const auto needs_host = [&](const Instance& instance) {
      return instance.roles.front() == role.name &&
             (!own.is_displaced || !has_local_data(instance)) &&
             cluster.desired_state_of(desired, instance.name) == Ensure::running;
    };
    // Dependent roles are usually listed last, after a role that may be large.
    const auto end = std::ranges::rend(desired.instances);
    const auto found = std::find_if(std::ranges::rbegin(desired.instances), end, needs_host);
    if (found == end) continue;
    PlacementRequest request{&*found, &placed(role.name), &nothing_failed};
    request.is_displaced = own.is_displaced;
    request.spares_standbys = own.spares_standbys;
    requests.push_back(request);
  }
  return requests;
}

}  // namespace

bool is_optional_instance(const DesiredResource& desired, const Instance& instance,
                          const InstancesPerHost& placed) {
  // The counts span all seats of a lab, and omit the clouds.
  if (!instance.seat.empty() || desired.resource->any_role(&RoleSpec::overflows)) return false;
  return std::ranges::all_of(instance.roles, [&](const RoleName& name) {
    const RoleType* role = desired.type->role(name);
    return role && role->allow_partial && is_on_any_host(placed(name));
  });
}

Placement yield_to_dependent_roles(const Placement& chosen, const PlacementRequest& request,
                                   const ClusterState& cluster, const DesiredResource& desired,
                                   const InstancesPerHost& placed, CapacityLedger& ledger) {
  if (!chosen.host || !is_optional_instance(desired, *request.instance, placed)) return chosen;
  const auto missing = requests_of_missing_roles(request, cluster, desired, placed);
  std::size_t fit_after = 0;
  {
    TrialPlacements own_first(ledger);
    own_first.take(*chosen.host, *request.instance);
    fit_after = own_first.place_all(missing).size();
  }
  if (fit_after == missing.size()) return chosen;
  TrialPlacements own_last(ledger);
  const std::vector<const Instance*> fit_before = own_last.place_all(missing);
  if (fit_before.size() <= fit_after) return chosen;
  Placement other = place(request, ledger);
  if (!other.host)
    other.reason.text += "; capacity is reserved for " + fit_before.back()->name.value;
  return other;
}

}  // namespace cierzo
