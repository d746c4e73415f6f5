// Decides which cloud instances return to the hosts, and when a return is canceled. The leader
// stores the decisions, and reconciler/cloud/leaving.hpp carries them out. (rule 26) Pure.
#pragma once
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// Since when the hosts have had the capacity for the next instance of each role, without a break.
using CapacitySince = std::map<std::pair<ResourceName, RoleName>, Time>;

struct ReturnReview {
  std::optional<InstanceName> begin;  // It is to be added to CloudState::returning.
  // These are instances of CloudState::returning.
  std::map<InstanceName, std::string> canceled;  // With the reason.
  std::set<InstanceName> may_stop;               // They are drained, and can still return.
};

// Checks the returns in progress, looks for the next one, and updates `since`. It simulates host
// losses once for each return and for each role with a candidate, as resize_role() does.
[[nodiscard]] ReturnReview review_returns(const ClusterState& cluster, CapacitySince& since);

// True when a returning instance has finished its drain, and waits for a review. This is cheap.
[[nodiscard]] bool awaits_return_review(const ClusterState& cluster);

}  // namespace cierzo
