// Gives notifications the problems that `agentctl status` lists, from the same view by the same
// rules. Main loop only.
#pragma once
#include <functional>

#include "agent/api/dependencies.hpp"
#include "monitor/notifications/problem.hpp"

namespace cierzo {

// Calls `done` once, now or later. It gets null if this host does not lead, or is too busy.
void observe_problems(const api::Dependencies& dependencies,
                      const std::function<void(const notify::Observation*)>& done);

}  // namespace cierzo
