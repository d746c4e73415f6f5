// Exempts a VM from self-fencing if it can never fail over, because pausing it would only end its
// service. Such a VM is called released. It may keep running on a lost host, so no other instance
// may take its addresses, and StateIndex keeps its own instance from starting elsewhere. Pure.
// (rule 35: release from self-fencing)
//
//   record stored -> SetGuarding{released} ... SetGuarding{} -> host's report -> record deleted
#pragma once
#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// Fills in Plan::releases and Plan::guarding. It must follow all steps, whose decisions it reads.
void plan_releases(Context& ctx);

// True when the VM's host reports it as released, or the catalog has a release record for it.
[[nodiscard]] bool may_be_released(const Context& ctx, const Observed& vm);

// Makes the instance wait while another, released VM may be using one of its declared addresses. It
// also waits while its own release record lists other addresses than the declared ones.
Decision await_released_addresses(Context& ctx, const Instance& instance);

}  // namespace cierzo::reconciler
