#include "monitor/status/cloud_status.hpp"

#include "resources/common/lookup.hpp"

namespace cierzo {
namespace {

double to_hours(std::int64_t seconds) { return static_cast<double>(seconds) / 3600; }

}  // namespace

CloudPlace cloud_place(const CloudState& state, const CloudLaunch& launch) {
  return {launch.cloud,
          launch.id,
          launch.request.type,
          launch.zone,
          launch.endpoint,
          launch.request.spot,
          to_hours(seconds_used(launch, state.wall_seconds))};
}

std::vector<CloudStatus> cloud_status(const CloudState& state) {
  std::vector<CloudStatus> all;
  for (const auto& [name, cloud] : state.clouds) {
    CloudStatus& status = all.emplace_back(CloudStatus{&cloud});
    std::int64_t seconds = value_or(state.seconds_used, name);
    for (const auto& [instance, launch] : state.launches) {
      if (launch.cloud != name) continue;
      if (launch.phase != LaunchPhase::terminated) ++status.instances;
      seconds += seconds_used(launch, state.wall_seconds);
    }
    status.hours = to_hours(seconds);
    status.error = value_or(state.cloud_errors, name);
  }
  return all;
}

}  // namespace cierzo
