// The `autoscale` settings of a role, as the catalog stores them. monitor/autoscale has the rules
// that they configure. Pure.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "resources/autoscale/time_window.hpp"
#include "resources/common/ids.hpp"

namespace cierzo {

// A metric of a role. Its value is the sum over the role's instances.
struct MetricRef {
  RoleName role{};
  std::string name{};
  bool operator==(const MetricRef&) const = default;
};
[[nodiscard]] std::string to_string(const MetricRef& metric);  // "balancer.requests_per_second"

enum class PolicyKind { target, queue, program };

// Jobs come in waves, and each job that finds no instance waits for a whole boot.
[[nodiscard]] constexpr Duration default_scale_in_delay(PolicyKind kind) {
  return std::chrono::minutes(kind == PolicyKind::queue ? 5 : 2);
}

struct AutoscalePolicy {
  int min = 0, max = 0;  // min <= max <= the number of the role's addresses
  PolicyKind kind = PolicyKind::target;
  MetricRef metric{};  // The tracked metric, or the length of the queue.
  double target = 1;   // How much of that metric one instance handles; above 0.
  // Target tracking: the spare capacity as a fraction of the load. None follows the noise.
  std::optional<double> headroom{};
  // Queue: the work in progress, in the unit of the queue. It is optional.
  std::optional<MetricRef> running{};
  // Queue: a length above `high_water` scales out, and one up to `low_water` allows a scale-in.
  double high_water = 0, low_water = 0;
  std::string program{};  // A file name in the hosts' directory of autoscaling programs.
  // How long the demand must have been lower before instances are removed.
  Duration scale_in_delay{};
  std::vector<TimeWindow> time_windows{};
  int warm = 0;  // The number of unused instances that are kept booted and paused.
  bool operator==(const AutoscalePolicy&) const = default;
};

// True when the name is safe as a file name in a directory: letters, digits, '.', '_' and '-'.
[[nodiscard]] bool is_program_name(const std::string& name);

// Describes all settings in one line: "2 to 8 instances, 100 balancer.requests_per_second each".
[[nodiscard]] std::string to_string(const AutoscalePolicy& policy);

}  // namespace cierzo
