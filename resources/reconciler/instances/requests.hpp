// Carries out what users ask of one instance: ClusterState::requests and ClusterState::stopped.
// (docs/design/INSTANCES.md, "Requests")
#pragma once
#include <string>

#include "resources/reconciler/context.hpp"
#include "resources/reconciler/steps/migration/live_migration.hpp"

namespace cierzo {

// Why a request cannot be carried out, and what to do instead. `text` is empty if it can.
struct RequestProblem {
  std::string text{}, hint{};
};

// Checks a new request, and fills in its `from` and `failures`. `cluster` need not contain the
// request. Precondition: the instance is among the wanted ones, and `to` is zero or a host of
// `cluster`.
[[nodiscard]] RequestProblem check_request(ClusterState cluster, const InstanceName& name,
                                           InstanceRequest& request);

namespace reconciler {

// Stops an instance whose resource is to run, regardless of the roles that depend on it.
Decision stop_instance(Context& ctx, const Subject& s);

// Ends the wait for a guest that is being shut down, if a user has asked for a forced stop or
// restart.
Decision force_pending_shutdown(Context& ctx, const Subject& s);

// Sends a user's reset of a VM whose QEMU hangs, even if it is paused or has a command in flight.
Decision reset_hung_process(Context& ctx, const Subject& s);

// Takes the next step of a restart, a reset or a migration, and adds its end to Plan::requests. An
// instance without a VM is not started until the request has changed, so its job cannot miss that.
// A drill delays no start.
Decision advance_user_request(Context& ctx, ImageDistribution& images, LiveMigration& migrations,
                              const Subject& s);

}  // namespace reconciler
}  // namespace cierzo
