// Previews the loss of hosts, for `agentctl plan --assume-lost` and the status. Main thread.
#pragma once

#include "agent/api/call.hpp"
#include "agent/api/views/loss_view.hpp"

namespace cierzo::api {

[[nodiscard]] FailoverFacts failover_facts(const Call& call);

}  // namespace cierzo::api
