// The steps for a role whose health check fails or flaps.
#pragma once

#include "resources/reconciler/context.hpp"
#include "resources/reconciler/steps/dependencies.hpp"

namespace cierzo::reconciler {

// Applies the restart policy (restart_policy.hpp) to the first failing role whose circuit breaker
// is not open: it restarts the service, then resets the VM, then replaces it.
Decision repair_roles(Context& ctx, Dependencies& dependencies, const Subject& s);

// Sets up the checks from the host for a guest that takes no commands, and acts on their results.
Decision monitor_from_host(Context& ctx, Dependencies& dependencies, const Subject& s);

// Reports a flapping role and leaves it alone. It serves some of the time, and a restart is no
// better than its next passing check.
Decision report_flapping(Context& ctx, const Subject& s);

}  // namespace cierzo::reconciler
