// The planner's part in DHCP: it records the leases that the hosts have seen, and lets an instance
// wait for its address. (docs/design/NETWORKS.md, "DHCP")
#pragma once
#include <string>

#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// True unless the instance's address comes from DHCP, and the VM lacks the recorded lease.
[[nodiscard]] bool has_address(const Instance& instance, const Observed& vm);

// Fills in Plan::new_leases.
void record_leases(Context& ctx);

// Keeps the roles from starting before the instance has its address.
Decision await_address(Context& ctx, const Subject& s);

// Returns why an interface of the running VM is of no use; empty if all are, or may soon be.
[[nodiscard]] std::string describe_interface_fault(const ClusterState& cluster,
                                                   const Instance& instance, const Observed& vm);

}  // namespace cierzo::reconciler
