// Generates the faults of a random run.
#pragma once
#include <optional>
#include <set>
#include <vector>

#include "tests/simulation/cluster/cluster.hpp"

namespace cierzo::simulation {

inline constexpr Duration fault_period = std::chrono::seconds(30);

// Most faults come with their repair; the rest last until the final healing. Fewer than half of the
// voters lose their disks, as S3 assumes.
[[nodiscard]] std::vector<PlannedFault> draw_faults(Random& random, const RandomRun& cluster);

// Faults of replication within `period`, on a cluster of that many hosts. They come in bursts, so
// that one meets the cluster's reaction to the other. `names` are the replicated instances.
[[nodiscard]] std::vector<PlannedFault> draw_replication_faults(Random& random, unsigned hosts,
                                                                const std::set<InstanceName>& names,
                                                                Duration period);

// Failures of cables and switches within `period`, each with its repair. They may overlap, so that
// hosts lose all links. `only_link` restricts them to one link.
[[nodiscard]] std::vector<PlannedFault> draw_link_faults(
    Random& random, const ClusterOptions& cluster, Duration period,
    std::optional<std::uint32_t> only_link = {});

}  // namespace cierzo::simulation
