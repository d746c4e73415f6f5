// Checks whether the hosts are large enough for the loss of one, once all pending starts and image
// copies are done. Admission and autoscaling judge a change by it. Pure.
//
// It places VMs with the planner's own placement (placement.hpp), so memory, vCPUs, pools, images,
// networks and priorities all count. It promises no failover: LossForecast says what a loss would
// do now. It begins with the fullest hosts, and tries only those in a large cluster.
#pragma once

#include "resources/model/cluster_state.hpp"
#include "resources/model/reason.hpp"

namespace cierzo {

// Returns how many hosts the check assumes to be lost at once. With 0 there is no check.
[[nodiscard]] int host_losses_to_survive(const ClusterState& cluster);

// Describes the instances that would not fit after the loss of ClusterState::failover_hosts hosts,
// or of one zone. The result is empty if all fit, if hosts have yet to report, or during a mass
// failure. Its code is insufficient_capacity, or the placement failure if more than capacity is
// missing.
//
// Desired instances that do not run yet count as placed. Instances do not count if they would wait
// for their host, or if their pool or affinity allows no other host. A replicated instance must fit
// on the host of its replica. An image counts as copied wherever the planner can copy it.
[[nodiscard]] Reason missing_failover_capacity(ClusterState cluster);

// Counts what the cluster cannot run, so that the effect of a change can be judged.
struct CapacityShortage {
  int unplaced = 0;  // The desired instances that no host can take now.
  // The instances that would lack memory or vCPUs, summed over the simulated losses of hosts.
  int unprotected = 0;
  Reason why_unplaced{}, why_unprotected{};  // Each describes one such case.
  int overflowing = 0;  // The instances without a VM that would be launched in a cloud.
};
[[nodiscard]] CapacityShortage capacity_shortage(ClusterState cluster);

}  // namespace cierzo
