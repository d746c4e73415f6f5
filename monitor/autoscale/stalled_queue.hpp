// Detects queued work that the present instances do not take, although their sum has capacity for
// it: a job needs a whole node and each node is partly used, or a node is drained. Pure.
#pragma once
#include <optional>

#include "monitor/autoscale/recommend.hpp"
#include "resources/model/state_index.hpp"

namespace cierzo {

// The memory of measure_unusable_capacity() between the calls for one role.
struct QueueStall {
  std::optional<Time> since;  // Since when work waits although all instances are ready.
  std::optional<int> loaded;  // The loaded instances at the first stall, until the queue is short.
};

// Returns the number of the role's instances that report a load. `resource` is an index into
// `cluster.desired`.
[[nodiscard]] int count_loaded_instances(const ClusterState& cluster, const StateIndex& index,
                                         std::size_t resource, const RoleName& role);

// Returns the capacity that a stalled queue cannot use, in the queue's unit, or 0. Added to
// ScalingInput::running, it makes recommend() ask for the instances of the queued work on top of
// the `loaded` ones, and for at least one more than the sum of all work needs. Neither bound grows
// with the instances that it adds, even if other work moves to them. A job that can never run
// therefore does not take the role to `max`.
[[nodiscard]] double measure_unusable_capacity(const AutoscalePolicy& policy,
                                               const ScalingInput& input, int loaded, Time now,
                                               QueueStall& stall);

}  // namespace cierzo
