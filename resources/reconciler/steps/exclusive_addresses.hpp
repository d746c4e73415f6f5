// The steps that keep two VMs from using one static IP address or one MAC address, whatever the VMs
// are called. (rule 40: exclusive addresses)
#pragma once
#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// Delays a start, or the setup or connection of a guest's network, while another VM may be using
// one of the instance's declared addresses.
Decision await_free_addresses(Context& ctx, const Instance& instance);

// Stops a paused VM if another one has taken over an address that is no longer its own.
Decision stop_paused_vm_with_taken_address(Context& ctx, const Subject& s);

// Keeps a VM paused while another one uses one of its addresses.
Decision keep_paused_for_address(Context& ctx, const Instance& instance, const Observed& vm);

// Stops a running VM at once if another instance waits for an address that the VM cannot give up
// otherwise. Two VMs that swap their addresses would wait for each other forever.
Decision give_up_former_address(Context& ctx, const Subject& s);

}  // namespace cierzo::reconciler
