// Keeps the further instances of an `allow_partial` role from taking the capacity without which a
// dependent role has no instance. A web site serves with fewer servers, but not without its
// balancer. The planner and the failover forecast share this rule. Pure.
#pragma once
#include <functional>
#include <map>

#include "resources/scheduler/placement.hpp"

namespace cierzo {

// Returns how many instances of a role of the resource each host has or is about to get.
using InstancesPerHost = std::function<const std::map<HostId, int>&(const RoleName&)>;

// True when the dependent roles can start without the instance, which `placed` must not count.
[[nodiscard]] bool is_optional_instance(const DesiredResource& desired, const Instance& instance,
                                        const InstancesPerHost& placed);

// Returns `chosen`, unless the request's instance is optional and would leave a dependent role no
// capacity. It then returns another host, or none. The ledger is the same afterward.
[[nodiscard]] Placement yield_to_dependent_roles(
    const Placement& chosen, const PlacementRequest& request, const ClusterState& cluster,
    const DesiredResource& desired, const InstancesPerHost& placed, CapacityLedger& ledger);

}  // namespace cierzo
