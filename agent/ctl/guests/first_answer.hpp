// Waits for the guest of a new VM. The status cannot show that it has booted, because a VM without
// scripts is `running` as soon as it has started.
#pragma once
#include "agent/ctl/wait.hpp"

namespace cierzo::ctl {

// Returns once the guest has answered, and completes the address and the SSH fields of `vm`. Throws
// Refusal after the timeout.
void await_first_answer(Context& context, const WaitOptions& options, api::NewVmAnswer& vm);

}  // namespace cierzo::ctl
