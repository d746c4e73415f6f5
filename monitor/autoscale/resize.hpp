// Applies a recommendation as far as the cluster's capacity allows. Pure.
#pragma once
#include <string>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

struct Resized {
  Resource resource;  // To be stored in the catalog, unless `count` is the current number.
  int count = 0;
  std::string limit{};  // Why `count` is below the recommendation; empty if it is not.
};

// Scales a role of the resource, which must be in `cluster.desired`. A scale-in removes the least
// loaded instances, and with a queue policy only idle ones. A scale-out adds only those that a host
// can take, and that leave the failover capacity no worse than it is. This simulates host losses,
// so it can take a few 100 ms in a large cluster that is full.
[[nodiscard]] Resized resize_role(const ClusterState& cluster, const ResourceName& resource,
                                  const RoleName& role, int recommended);

}  // namespace cierzo
