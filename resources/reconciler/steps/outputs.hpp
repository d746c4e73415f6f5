// Outputs are the values that a role's `start` publishes. The catalog stores them, so that other
// roles can start with them even while the publishing instance is down.
//
//   start -> the guest -> report -> Plan::new_outputs -> catalog -> DesiredResource::outputs ->
//   inputs
#pragma once

#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// Adds the resource's new and obsolete outputs to the plan. An instance that is absent or unknown
// keeps its last outputs.
void record_outputs(Context& ctx, std::size_t resource);

// True when the VM has published all outputs of the role, and the catalog has them.
[[nodiscard]] bool are_outputs_recorded(const Subject& s, const RoleType& role);

// Reports an output that `start` has not published, because other roles may wait for it.
Decision report_missing_outputs(Context& ctx, const Subject& s);

}  // namespace cierzo::reconciler
