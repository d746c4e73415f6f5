// What the loss of hosts would do. `plan --assume-lost` and the N+1 state of the status share this
// judgment, so that they cannot disagree. Pure. (docs/design/CAPACITY.md, "The N+1 state")
#pragma once
#include <map>
#include <set>
#include <vector>

#include "agent/cluster/quorum_forecast.hpp"
#include "agent/proto/api.pb.h"
#include "election/membership/members.hpp"
#include "resources/model/cluster_state.hpp"

namespace cierzo {

// What a failover depends on besides the planner's state.
struct FailoverFacts {
  election::Members members;
  std::vector<HostFacts> hosts;  // Including the witnesses.
  std::set<HostId> with_fence_agent{};
  bool in_network_maintenance = false;
  Absences absences{};

  // See predict_quorum_loss().
  [[nodiscard]] std::string quorum_loss_without(const std::set<HostId>& leaving) const {
    return predict_quorum_loss(members, absences, leaving);
  }
};

[[nodiscard]] api::LossView loss_view(const FailoverFacts& facts, const ClusterState& cluster,
                                      const std::set<HostId>& lost);

// Tries every loss of host_losses_to_survive() further hosts. Leaves `cluster` as it was.
[[nodiscard]] api::NextLossView next_loss_view(const FailoverFacts& facts, ClusterState& cluster);

// Predicts each resource's recovery from the worst loss of one host, or only that of the named
// resource. Leaves `cluster` as it was. (docs/design/RECOVERY_TIME.md)
[[nodiscard]] std::map<ResourceName, api::RecoveryRow> worst_recoveries(
    const FailoverFacts& facts, ClusterState& cluster, const ResourceName& only = {});

}  // namespace cierzo
