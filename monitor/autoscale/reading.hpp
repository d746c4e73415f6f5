// Reads the input of a role's policy from the hosts' reports. Pure.
#pragma once
#include <map>
#include <string>
#include <vector>

#include "monitor/autoscale/recommend.hpp"
#include "resources/model/state_index.hpp"

namespace cierzo {

struct RoleReading {
  // The caller must add `window_min`, and also `value` if the policy is a program.
  ScalingInput input;
  // All metrics of the resource by "ROLE.NAME", each summed over the instances that report it.
  std::map<std::string, double> metrics;
  int warm_ready = 0;             // The warm VMs that are paused.
  std::vector<std::string> warm;  // "shop-server-3: paused on node2", for each warm instance.
};

// True when the role serves in this VM, even if its `start` has yet to run with new inputs.
[[nodiscard]] bool is_serving(const RoleType& role, const Observed& vm);

// `resource` is an index into `cluster.desired`, and must have a policy for the role.
//
// A metric is complete if every instance of its role reports it. An instance of the autoscaled role
// that certainly has no VM does no work, so it counts as 0. A program depends on all declared
// metrics of the resource.
[[nodiscard]] RoleReading read_scaling_input(const ClusterState& cluster, const StateIndex& index,
                                             std::size_t resource, const RoleName& role);

}  // namespace cierzo
