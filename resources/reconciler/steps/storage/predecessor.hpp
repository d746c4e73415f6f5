// Clears away what a deleted resource has left under the name of an instance, so that the instance
// never runs on it. That happens when the resource is declared again before its deletion has ended,
// or before a lost host has returned. (rule D5: no inherited disks)
#pragma once

#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// Stops a deleted resource's VM, and retains its disk or replica. An instance without a VM waits
// for that.
Decision remove_predecessor(Context& ctx, const Subject& s);

}  // namespace cierzo::reconciler
