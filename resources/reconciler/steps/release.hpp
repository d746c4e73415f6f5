// Releases the VMs that can never fail over from self-fencing, and keeps their addresses from other
// instances. StateIndex keeps the instance itself from starting elsewhere. Pure.
// (rule 35: release from self-fencing)
//
//   record stored -> SetGuarding{released} ... SetGuarding{} -> host's report -> record deleted
#pragma once
#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// Fills in Plan::releases and Plan::guarding. It must follow all steps, whose decisions it reads.
void plan_releases(Context& ctx);

// True until the VM's host has confirmed that it is guarded, and its record is deleted.
[[nodiscard]] bool may_be_released(const Context& ctx, const Observed& vm);

// Makes the instance wait before it takes its declared addresses, while a released VM may have one
// of them, or while its own release record names others.
Decision await_released_addresses(Context& ctx, const Instance& instance);

// Blocks the instance while an undeclared VM from before `cluster recover` runs with its main
// address. That VM may never have been fenced.
Decision await_address_of_undeclared_vm(Context& ctx, const Subject& s);

}  // namespace cierzo::reconciler
