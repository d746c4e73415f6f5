#include "resources/cloud/failing_cloud.hpp"

#include <algorithm>

#include "resources/common/lookup.hpp"

namespace cierzo {

EscapeStep next_escape_step(const ClusterState& cluster, const CloudLaunch& launch) {
  const DesiredResource* desired = cluster.find_desired(launch.resource);
  const auto is_other = [&](const Overflow& one) { return one.cloud != launch.cloud; };
  if (cluster.maintenance || !desired ||
      !find_by(desired->instances, &Instance::name, launch.instance) ||
      cluster.ensure_of(*desired, launch.instance) != Ensure::running ||
      std::ranges::none_of(desired->resource->role(launch.role).overflow, is_other)) {
    return EscapeStep::none;
  }
  if (!launch.is_ending()) return launch.endpoint.empty() ? EscapeStep::give_up : EscapeStep::none;
  const bool is_cut_off = !cluster.cloud.vms.contains(launch.instance);
  return launch.phase == LaunchPhase::terminating && is_cut_off ? EscapeStep::abandon
                                                                : EscapeStep::none;
}

CloudLaunch as_abandoned(CloudLaunch launch, std::int64_t wall_seconds) {
  launch.instance = InstanceName{"abandoned-" + launch.request.token.substr(0, 12)};
  if (launch.launched_at != 0) launch.launched_at = wall_seconds;
  return launch;
}

}  // namespace cierzo
