// Could the other hosts take what runs on those that are lost next? Pure.
//
// The losses are rehearsed with the planner's own placement (placement.hpp): memory, processors,
// pools, images and networks count, and priorities, as they would that day. Work for a person who
// asks, not for every plan: the fullest hosts come first, and of a large cluster only these are
// tried.
#pragma once

#include "resources/model/cluster_state.hpp"
#include "resources/model/reason.hpp"

namespace cierzo {

// "no room for the loss of node2: 3 instances (web-server-1, ...) would not fit elsewhere; they
// need 3 GiB of memory and 3 CPUs". Empty: there is room for the loss of any
// ClusterState::failover_hosts hosts, or it cannot be told now: hosts have yet to report, or the
// brake holds.
//
// The code is insufficient_capacity, or the placement failure if they lack more than capacity.
//
// Takes what is desired as done: what does not run yet has its room already. Not counted is what
// would wait for its host to return, or may run nowhere else by its pool or a rule of its role. The
// world is used up.
[[nodiscard]] Reason missing_failover_capacity(ClusterState cluster);

}  // namespace cierzo
