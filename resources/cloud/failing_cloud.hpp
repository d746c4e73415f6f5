// How an instance gets away from a cloud whose calls keep failing, so that it can use another. Its
// launch is given up, disconnected, and then stored under another name until the cloud confirms the
// termination. A server that its cloud fails to delete is renamed in the same way, and can then be
// replaced in that cloud (rule 26.13: abandoned launches). Pure.
#pragma once
#include <cstdint>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

enum class EscapeStep { none, give_up, abandon };

// Returns the next step for a launch of `cluster` whose cloud has been failing for some time. An
// instance that may be serving stays, because it does not need the cloud's API.
[[nodiscard]] EscapeStep next_step_off_failing_cloud(const ClusterState& cluster,
                                                     const CloudLaunch& launch);

// Returns the record that replaces the launch. Its name is that of no instance, and its usage
// counts from `wall_seconds` (since 1970), where that of the old record ends.
[[nodiscard]] CloudLaunch as_abandoned(CloudLaunch launch, std::int64_t wall_seconds);

// True when a launch of `cluster` whose deletion is overdue can make way for a replacement.
[[nodiscard]] bool can_replace_undeleted_launch(const ClusterState& cluster,
                                                const CloudLaunch& launch);

// Like as_abandoned(), for a launch whose deletion is overdue. A role can have `overflow.max` such
// records besides its active launches.
[[nodiscard]] CloudLaunch as_undeleted(const CloudLaunch& launch, std::int64_t wall_seconds);
[[nodiscard]] bool is_undeleted(const CloudLaunch& launch);

}  // namespace cierzo
