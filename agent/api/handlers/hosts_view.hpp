// What people are told of an administrator's work with hosts: drained ones, and maintenance. Pure.
#pragma once
#include <string>

#include "agent/cluster/catalog_view.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/routes.hpp"
#include "resources/reconciler/plan.hpp"
#include "resources/reconciler/rebalance.hpp"

namespace cierzo {

// What is said of the host, and until when. `left`: of its maintenance; zero: it has no end.
void add_upkeep(api::HostRow& row, const HostMaintenance& upkeep, Duration left);

// "maintenance: nothing is started, ... for another 2 h; to end it: agentctl maintenance off"
[[nodiscard]] std::string cluster_in_maintenance(Duration left);

// Every VM and disk that is still on the host, and what becomes of it. `plan` is that of `world`.
[[nodiscard]] api::DrainView drain_view(const ClusterState& cluster, const Plan& plan, HostId host);

// What would move to balance the site, and what is moving. `plan` is that of `world`.
[[nodiscard]] api::RebalanceView rebalance_view(const ClusterState& cluster, const Plan& plan,
                                                const std::vector<Better>& better);

// Instances of a stopped resource whose disks are on drained hosts: started now they would begin on
// fresh ones, elsewhere. By the name of the host.
[[nodiscard]] std::map<std::string, std::string> left_on_drained(const ClusterState& cluster,
                                                                 const ResourceName& resource);

// The refusal to start them, which says what to do.
[[nodiscard]] api::ApiResponse would_lose_disks(const std::map<std::string, std::string>& left);

}  // namespace cierzo
