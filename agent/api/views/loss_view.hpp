// What the loss of hosts would do. `plan --assume-lost`, the N+1 state, `recover_within` and drills
// share this judgment, so that they cannot disagree. Pure. (docs/design/CAPACITY.md)
#pragma once
#include <map>
#include <set>
#include <vector>

#include "agent/cluster/quorum_forecast.hpp"
#include "agent/proto/api.pb.h"
#include "election/membership/members.hpp"
#include "monitor/recovery/timeline.hpp"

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

// Combines the planner's forecast with that of the quorum, and puts the result into words. Each
// loss is planned only once, whichever view asks for it.
class LossViews {
 public:
  // Both arguments must outlive this object.
  LossViews(const FailoverFacts& facts, const ClusterState& cluster);

  // The answer of `plan --assume-lost`.
  [[nodiscard]] api::LossView describe(const std::set<HostId>& lost);
  // The N+1 state. It tries every loss of host_losses_to_survive() further hosts.
  [[nodiscard]] api::NextLossView judge_next_loss();
  // Predicts the recovery of each running resource that would lose a VM.
  [[nodiscard]] std::map<ResourceName, RecoveryTimeline> predict_recoveries(
      const std::set<HostId>& lost);
  // Predicts each resource's recovery from the worst loss of one host, or only that of the named
  // resource. (docs/design/CAPACITY.md, "Recovery time")
  [[nodiscard]] std::map<ResourceName, api::RecoveryRow> worst_recoveries(
      const ResourceName& only = {});

 private:
  [[nodiscard]] std::vector<std::string> list_obstacles(const std::set<HostId>& lost);
  [[nodiscard]] std::string name_hosts(const std::set<HostId>& hosts, const char* separator) const;
  [[nodiscard]] std::string describe_fatal_loss(const std::set<HostId>& lost);

  const FailoverFacts& facts_;
  const ClusterState& cluster_;
  LossForecast forecast_{cluster_, facts_.with_fence_agent};
  const RecoveryPredictor predictor_{cluster_};
};

// Returns a warning if a VM of the resource would fail over only after `host confirm-lost`, because
// its storage does not exclude late writes and a host of its pool has no fence agent.
[[nodiscard]] std::string describe_manual_failover(const ClusterState& cluster,
                                                   const DesiredResource& desired,
                                                   const std::set<HostId>& with_fence_agent);

}  // namespace cierzo
