// The reaction to faults of guest networks. A VM whose host has lost the network is live-migrated.
// If that is not possible and the fault becomes an outage, the VM is evacuated as in a drain
// (evacuation.hpp). The restart policy waits, because a restart on the same host would not help.
#pragma once
#include <string>

#include "resources/reconciler/context.hpp"
#include "resources/reconciler/steps/migration/live_migration.hpp"

namespace cierzo::reconciler {

// Returns why clients cannot reach the VM, and what to do; empty when no fault is known.
[[nodiscard]] std::string describe_network_fault(const ClusterState& cluster,
                                                 const StateIndex& index, const Instance& instance,
                                                 const Observed& vm);

// Returns why clients would not reach the instance on that host; empty when no fault is known.
[[nodiscard]] const std::string& client_fault_on(const StateIndex& index, const Instance& instance,
                                                 HostId host);

// True when the host of the instance's VM has lost its network.
[[nodiscard]] bool has_lost_uplink(const Context& ctx, const Subject& s);

// True when the instance must leave the host even if that takes a restart, because its network has
// an outage there (NetworkState::is_outage()). It is false during any maintenance.
[[nodiscard]] bool has_network_outage(const Context& ctx, const Instance& instance, HostId host);

// True when a restart on `to` would end the outage that the instance has on `from`. A suspect host
// does not qualify, because the ports of a restarting switch return one by one.
[[nodiscard]] bool restart_ends_outage(const StateIndex& index, const Instance& instance,
                                       const HostView& from, HostId to);

// Live-migrates a VM whose host has lost its network. It passes while the VM has to wait or stay.
Decision leave_faulty_network(Context& ctx, LiveMigration& migrations, const Subject& s);

// Suspends the restart policy for a failed health check or start script during a network
// maintenance, or if a network may be the cause: that of this instance, or of another instance of
// the resource. `failure` says what failed. Set `is_from_host` for a check that runs on the host.
// An unanswered probe of the VM's own address is then no excuse, because a hung guest does not
// answer either, and the host has ruled out the other causes (monitor/health/reply_judge.hpp).
Decision await_network(Context& ctx, const Subject& s, const std::string& failure,
                       bool is_from_host = false);

}  // namespace cierzo::reconciler
