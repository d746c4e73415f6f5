#include "resources/autoscale/policy.hpp"

#include <fmt/core.h>

#include "manifests/ascii.hpp"

namespace cierzo {

std::string to_string(const MetricRef& metric) { return metric.role.value + "." + metric.name; }

bool is_program_name(const std::string& name) {
  return manifests::is_alnum_or(name, "._-") && name.size() <= 64 && manifests::is_alnum(name[0]);
}

std::string to_string(const AutoscalePolicy& policy) {
  std::string text = fmt::format("{} to {} instances, ", policy.min, policy.max);
  switch (policy.kind) {
    case PolicyKind::target:
      text += fmt::format("metric {}, target {:g}, headroom {}", to_string(policy.metric),
                          policy.target,
                          policy.headroom ? fmt::format("{:g}%", *policy.headroom * 100) : "auto");
      break;
    case PolicyKind::queue:
      text += "queue " + to_string(policy.metric);
      if (policy.running) text += ", running " + to_string(*policy.running);
      text += fmt::format(", target {:g}, water marks {:g} and {:g}", policy.target,
                          policy.low_water, policy.high_water);
      break;
    case PolicyKind::program:
      text += "program " + policy.program;
      break;
  }
  text += fmt::format(", scale-in delay {:g} s",
                      std::chrono::duration<double>(policy.scale_in_delay).count());
  for (const TimeWindow& window : policy.time_windows) {
    text += fmt::format(", at least {} on {}", window.min, to_string(window));
  }
  return policy.warm > 0 ? text + fmt::format(", {} warm", policy.warm) : text;
}

}  // namespace cierzo
