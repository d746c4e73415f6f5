// Starts the VM of an instance that has none, and reserves capacity for it while it cannot start.
#pragma once
#include <optional>

#include "resources/reconciler/context.hpp"
#include "resources/reconciler/steps/storage/image_distribution.hpp"

namespace cierzo::reconciler {

// Makes an instance wait that may run on a host that does not answer.
// (rule 18: unknown is not down)
Decision await_host(Context& ctx, const Subject& s);

// Starts the VM on its disk while that disk's host is online. A stateless VM gets a new disk when
// its host is lost or its restart policy is exhausted. This step never passes. (STORAGE.md)
Decision start_vm(Context& ctx, ImageDistribution& images, const Subject& s);

// Describes the instance to the scheduler. The result refers to `s`.
[[nodiscard]] PlacementRequest placement_request(Context& ctx, const Subject& s);

// Reserves capacity for every instance that is to restart on its present host, for this priority or
// for all. Otherwise a new instance could take that capacity in the moment between a VM's stop and
// its start. An instance that has failed over from a lost host to its replica can start nowhere
// else, so it keeps its capacity against higher priorities too, as it did before the promotion.
void reserve_restart_capacity(Context& ctx, std::optional<int> priority);

// Protects the capacity that waiting instances have claimed from the lower priorities that follow.
void reserve_for_waiting_instances(Context& ctx, ImageDistribution& images);

}  // namespace cierzo::reconciler
