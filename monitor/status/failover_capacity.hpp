// Checks whether the remaining hosts could run the VMs of a lost one (N+1). Pure.
//
// The losses are simulated with the planner's own placement (placement.hpp), so memory, vCPUs,
// pools, images, networks and priorities all count. The check runs on request, not for every plan.
// It begins with the fullest hosts, and tries only those in a large cluster.
#pragma once

#include <functional>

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

// What the loss of hosts would do to one instance.
struct LossEffect {
  enum class Kind {
    restart,      // It restarts elsewhere with its data.
    replace,      // It restarts elsewhere with a new disk.
    no_host,      // No host can take it.
    unavailable,  // All current copies of its disk are on lost hosts.
    degraded,     // It keeps its disk and loses the replica.
  };
  InstanceName instance;
  std::string host;  // Where it runs or has its disk now.
  Kind kind = Kind::restart;
  std::string to{};  // The host or the cloud where it restarts.
  std::string reason{};
  // The VM keeps running when its host's lease expires. (rule 14: lost and stopped hosts)
  bool is_unguarded = false;
};

// Simulates the simultaneous loss of these hosts, and returns the affected instances by name. It
// assumes that quorum remains and that the hosts are fenced. Stopped resources count only if they
// would lose data.
[[nodiscard]] std::vector<LossEffect> simulate_host_loss(ClusterState cluster,
                                                         const std::set<HostId>& lost);

// Does the same for each loss in turn, without the `degraded` instances. It stops when `visit`
// returns false or the work takes too long, and returns whether it has come to the end. A copy of
// `cluster` would be expensive, so it marks the hosts there, and restores them before each visit.
using LossVisitor = std::function<bool(const std::set<HostId>&, const std::vector<LossEffect>&)>;
[[nodiscard]] bool simulate_each_host_loss(ClusterState& cluster,
                                           const std::vector<std::set<HostId>>& losses,
                                           const LossVisitor& visit);

}  // namespace cierzo
