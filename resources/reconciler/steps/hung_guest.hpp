// Resets a guest that has shown no sign of life for longer than its manifest allows (silence.hpp).
// The resets back off like the steps of the restart policy, and open the circuit breaker of the
// instance's first role after that role's `max_attempts`.
// A guest that a backup has left frozen counts as hung if it has written nothing since.
#pragma once
#include <string>

#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// Resets a hung guest when that is due. It passes otherwise, so that a hung VM can still be moved
// or updated.
Decision reset_hung_guest(Context& ctx, const Subject& s);

// Says when a silent guest will be reset, or why it will not.
Decision report_hung_guest(Context& ctx, const Subject& s);

// Returns the text for ReasonCode::guest_frozen. `outlook` says what Cierzo will do about it.
[[nodiscard]] std::string describe_frozen_guest(const InstanceName& name,
                                                const std::string& outlook = {});

}  // namespace cierzo::reconciler
