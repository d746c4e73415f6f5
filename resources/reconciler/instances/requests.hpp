// Carries out what users ask of one instance: JobDemands::requests and ClusterState::stopped.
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

// Checks whether a new request can be carried out. For a migration, it also fills in the request's
// `from` and `failures`. `cluster` need not contain the request. Preconditions: the instance is
// declared and not surplus, and `request.to` is zero or a host of `cluster`.
[[nodiscard]] RequestProblem check_request(ClusterState cluster, const InstanceName& name,
                                           InstanceRequest& request);

namespace reconciler {

// Stops a single instance that a user has stopped while its resource is to run. It does not wait
// for the roles that depend on the instance.
Decision stop_instance(Context& ctx, const Subject& s);

// Ends the wait for a guest that is being shut down, if a user has asked for a forced stop or
// restart, or if a failed replica has paused the VM of a deleted resource.
Decision force_pending_shutdown(Context& ctx, const Subject& s);

// Sends a user's reset of a VM whose QEMU hangs, even if it is paused or has a command in flight.
Decision reset_hung_process(Context& ctx, const Subject& s);

// Takes the next step of a requested restart, reset, migration, rescue or drill, and adds the
// result to Plan::requests when the request has ended. Once a restart has stopped the VM, the
// instance waits until the request is changed or removed, so that the request's job cannot miss the
// stop. A drill delays no start.
Decision advance_user_request(Context& ctx, ImageDistribution& images, LiveMigration& migrations,
                              const Subject& s);

}  // namespace reconciler
}  // namespace cierzo
