// Finds the snapshots that the catalog of a recovered cluster has forgotten, and gives them records
// again, because the planner deletes every snapshot without one. Pure. (docs/design/SNAPSHOTS.md)
#pragma once
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "agent/proto/jobs/records.hpp"
#include "election/catalog/catalog.hpp"
#include "resources/model/cluster_state.hpp"

namespace cierzo {

// Returns the hosts that have yet to be searched for the forgotten snapshots of each resource.
[[nodiscard]] std::map<ResourceName, std::set<HostId>> read_unsearched_hosts(
    const election::Catalog& catalog);

// Returns the change that stores those hosts. It deletes the entry if there are none.
[[nodiscard]] election::CatalogChange store_unsearched_hosts(const ResourceName& resource,
                                                             const std::set<HostId>& hosts);

// True if the host exists, and its report may still lack some of its snapshots.
[[nodiscard]] bool may_have_unlisted_snapshots(const ClusterState& cluster, HostId host);

// Returns the records for the forgotten snapshots of the resource on these hosts. `stored` has the
// existing records by ID; one that an earlier search has made gets the instances that it lacks.
// `now` is in seconds since 1970. Precondition: JobDemands::snapshots is set.
[[nodiscard]] std::vector<election::CatalogChange> search_for_snapshots(
    const DesiredResource& desired, const ClusterState& cluster, const std::set<HostId>& hosts,
    const std::map<std::string, jobs::Snapshot>& stored, std::int64_t now);

// Returns the changes that must accompany the first change of a resource after a recovery: the
// records of its forgotten snapshots, and the hosts that must be searched later.
[[nodiscard]] std::vector<election::CatalogChange> adopt_recovered_snapshots(
    const DesiredResource& desired, const ClusterState& cluster, std::int64_t now);

}  // namespace cierzo
