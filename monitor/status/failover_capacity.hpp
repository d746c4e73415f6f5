// Checks whether the remaining hosts could run the VMs of a lost one (N+1). Pure.
//
// The losses are simulated with the planner's own placement (placement.hpp), so memory, vCPUs,
// pools, images, networks and priorities all count. The check runs on request, not for every plan.
// It begins with the fullest hosts, and tries only those in a large cluster.
#pragma once

#include "resources/model/cluster_state.hpp"
#include "resources/model/reason.hpp"

namespace cierzo {

// Describes the instances that would not fit after the loss of ClusterState::failover_hosts hosts.
// The result is empty if all fit, if hosts have yet to report, or during a mass failure. Its code
// is insufficient_capacity, or the placement failure if more than capacity is missing.
//
// Desired instances that do not run yet count as placed. Instances do not count if they would wait
// for their host, or if their pool or affinity allows no other host. A replicated instance must fit
// on the host of its replica.
[[nodiscard]] Reason missing_failover_capacity(ClusterState cluster);

// Counts what the cluster cannot run, so that the effect of a change can be judged.
struct CapacityShortage {
  int unplaced = 0;  // The desired instances that no host can take now.
  // The instances that would lack memory or vCPUs, summed over the simulated losses of hosts.
  int unprotected = 0;
  Reason why_unplaced{}, why_unprotected{};  // Each describes one such case.
};
[[nodiscard]] CapacityShortage capacity_shortage(ClusterState cluster);

}  // namespace cierzo
