// Applies a recommendation as far as the cluster's capacity allows. Pure.
#pragma once
#include <optional>
#include <string>
#include <vector>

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

// Returns the role's instances that autoscaling has sent to the cloud, and whose launch is missing
// or ending.
[[nodiscard]] std::vector<InstanceName> find_unlaunched_cloud_instances(const ClusterState& cluster,
                                                                        const Resource& resource,
                                                                        const RoleName& role);

// Lets the instances of find_unlaunched_cloud_instances() use the hosts again, as far as a
// scale-out would. Returns the resource to store, or none if nothing changes. It simulates host
// losses like resize_role().
[[nodiscard]] std::optional<Resource> return_to_hosts(ClusterState cluster,
                                                      const ResourceName& resource,
                                                      const RoleName& role);

}  // namespace cierzo
