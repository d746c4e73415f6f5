// Confirms that a revocation has reached the hosts, each of which checks tokens by itself.
#pragma once
#include "agent/ctl/api_client.hpp"

namespace cierzo::ctl {

// Waits a few seconds for all hosts. Adds a warning to `answer` that names those that have not
// confirmed the revocation.
void confirm_revocation(Context& context, api::ApplyAnswer& answer);

}  // namespace cierzo::ctl
