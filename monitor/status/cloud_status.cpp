#include "monitor/status/cloud_status.hpp"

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
    const auto former = state.seconds_used.find(name);
    std::int64_t seconds = former == state.seconds_used.end() ? 0 : former->second;
    for (const auto& [instance, launch] : state.launches) {
      if (launch.cloud != name) continue;
      if (launch.phase != LaunchPhase::terminated) ++status.instances;
      seconds += seconds_used(launch, state.wall_seconds);
    }
    status.hours = to_hours(seconds);
    const auto error = state.cloud_errors.find(name);
    if (error != state.cloud_errors.end()) status.error = error->second;
  }
  return all;
}

}  // namespace cierzo
