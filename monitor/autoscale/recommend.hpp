// The autoscaling rules: how many instances a role should have. The leader and `agentctl autoscale
// simulate` both call recommend(). Pure. (docs/design/AUTOSCALING.md)
//
//   1. The policy turns the metrics into a need, and the limits and time windows bound it.
//   2. A need above the current number scales out at once. Booting VMs count as instances.
//   3. A scale-in goes only to the highest need of the last `scale_in_delay`.
//   4. The current number counts as a need when a metric is missing, when the number was raised,
//      and in the first call. A new leader therefore waits a full delay before it scales in.
#pragma once
#include <deque>
#include <optional>
#include <string>
#include <utility>

#include "monitor/autoscale/forecast.hpp"
#include "resources/autoscale/policy.hpp"

namespace cierzo {

struct ScalingInput {
  int desired = 0;  // The current number of instances, including those that boot.
  int ready = 0;    // The instances that serve.
  // The value of the policy's metric, the length of its queue, or the count that its program
  // printed.
  std::optional<double> value{};
  double running = 0;  // The value of AutoscalePolicy::running.
  // False if an instance has not reported the metric. `value` is then only a lower bound.
  bool complete = true;
  int window_min = 0;  // The highest minimum of the open time windows.
};

// What recommend() remembers of one role between its calls.
struct ScalingMemory {
  Forecast forecast;
  std::deque<std::pair<Time, int>> needs;      // The recent maxima: later ones are lower.
  std::optional<int> desired;                  // As of the last call.
  std::optional<std::pair<Time, int>> growth;  // An unfinished scale-out, and its number.
  Duration lead = std::chrono::seconds(30);    // How long the last scale-out took.
};

struct Recommendation {
  int count = 0;  // From `min` to `max`.
  int need = 0;   // What the metrics ask for at this moment, without limits and delay.
  std::optional<double> demand{};  // The instances that the work would fill, without headroom.
};

// `now` must not decrease between calls with the same memory. Call it at least every 15 s.
[[nodiscard]] Recommendation recommend(const AutoscalePolicy& policy, const ScalingInput& input,
                                       Time now, ScalingMemory& memory);

// Returns the numbers behind a recommendation, as a phrase for events and the status.
[[nodiscard]] std::string explain(const AutoscalePolicy& policy, const ScalingInput& input,
                                  const Recommendation& recommendation);

}  // namespace cierzo
