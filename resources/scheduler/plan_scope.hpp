// Limits a plan to some instances. A forecast plans once for each host and step, which would take
// too long with all instances of a large cluster. Pure. (docs/design/CAPACITY.md, "The forecast")
#pragma once
#include <set>
#include <utility>
#include <vector>

#include "resources/scheduler/promotion_reserve.hpp"

namespace cierzo {

struct PlanScope {
  std::set<InstanceName> instances;  // Only these take steps.
  // What the replicas of all other instances reserve, with the host of each replica.
  std::vector<std::pair<HostId, PromotionReserve::Entry>> other_replicas;
  // Whether new replicas are placed for instances without a standby. Such a replica takes no
  // capacity from a failover, but can make the scheduler prefer another host.
  bool places_all_replicas = true;
};

}  // namespace cierzo
