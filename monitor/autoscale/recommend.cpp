#include "monitor/autoscale/recommend.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <cmath>

#include "resources/autoscale/metric_values.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

constexpr double headroom_min = 0.1;  // For `headroom: auto`.
constexpr Duration lead_max = std::chrono::minutes(5);
constexpr double need_max = 1e6;

// Rounds up, but not for the rounding errors of a division.
int instances_for(double load) {
  return static_cast<int>(std::ceil(std::clamp(load - 1e-9, 0.0, need_max)));
}

int need_of_target(const AutoscalePolicy& policy, const ScalingInput& input, double demand,
                   Time now, ScalingMemory& memory) {
  if (policy.headroom) return instances_for(demand * (1 + *policy.headroom));
  if (input.complete) memory.forecast.add(now, demand, memory.lead);
  // A forecast only fades, so it would keep the last instance forever.
  if (demand == 0) return 0;
  return instances_for(std::max(demand * (1 + headroom_min), memory.forecast.upper_bound()));
}

int need_of_queue(const AutoscalePolicy& policy, const ScalingInput& input, double demand) {
  const double queued = *input.value;
  const int at_least = queued > 0 ? 1 : 0;
  if (policy.running) {
    const int all = std::max(instances_for(demand), at_least);
    // If nothing runs, the queued work may be too wide for the instances, however little it is.
    const bool is_stuck = queued > 0 && input.running == 0;
    if (queued > policy.high_water || is_stuck) return std::max(input.desired, all);
    return queued > policy.low_water ? std::max(input.desired, 1)
                                     : std::max(std::min(input.desired, all), at_least);
  }
  // The work in progress is unknown. The ready instances count as busy while the queue is long, and
  // they are removed one at a time.
  if (queued > policy.high_water) {
    const int more = instances_for((queued - policy.high_water) / policy.target);
    return std::max({input.desired, input.ready + more, 1});
  }
  return std::max(input.desired - (queued > policy.low_water ? 0 : 1), at_least);
}

void remember_need(ScalingMemory& memory, Time now, int need) {
  while (!memory.needs.empty() && memory.needs.back().second <= need) memory.needs.pop_back();
  memory.needs.emplace_back(now, need);
}

// Measures the time from a recommended scale-out until its instances are ready.
void measure_lead(ScalingMemory& memory, const ScalingInput& input, int count, Time now) {
  auto& growth = memory.growth;
  if (growth && input.ready >= growth->second) {
    memory.lead = std::min(now - growth->first, lead_max);
  }
  if (growth && (input.ready >= growth->second || input.desired < growth->second)) growth.reset();
  if (!growth && count > input.desired) growth = {now, count};
}

std::string describe_metrics(const AutoscalePolicy& policy, const ScalingInput& input) {
  if (policy.kind == PolicyKind::program) {
    return "the program " + policy.program +
           (input.value ? " printed " + format_metric(*input.value) : " has printed no count");
  }
  if (!input.value) return to_string(policy.metric) + " is missing";
  std::string text = to_string(policy.metric) + " is " + format_metric(*input.value);
  if (policy.running) {
    text += " and " + to_string(*policy.running) + " is " + format_metric(input.running);
  }
  text += ", at " + format_metric(policy.target) + " per instance";
  if (policy.kind == PolicyKind::queue && policy.high_water > 0) {
    text += fmt::format(" and water marks of {:g} and {:g}", policy.low_water, policy.high_water);
  }
  return text;
}

}  // namespace

Recommendation recommend(const AutoscalePolicy& policy, const ScalingInput& input, Time now,
                         ScalingMemory& memory) {
  Recommendation made;
  if (input.value && policy.kind == PolicyKind::program) {
    made.demand = input.value;
    made.need = instances_for(*input.value);
  } else if (input.value) {
    made.demand = (*input.value + input.running) / policy.target;
    made.need = policy.kind == PolicyKind::queue
                    ? need_of_queue(policy, input, *made.demand)
                    : need_of_target(policy, input, *made.demand, now, memory);
  }
  int need = std::max(made.need, input.window_min);
  const bool was_raised = !memory.desired || input.desired > *memory.desired;
  if (!input.value || !input.complete || was_raised) need = std::max(need, input.desired);
  memory.desired = input.desired;
  remember_need(memory, now, need);
  while (memory.needs.size() > 1 && now - memory.needs.front().first >= policy.scale_in_delay) {
    memory.needs.pop_front();
  }
  const int held = std::min(input.desired, memory.needs.front().second);
  made.count = std::clamp(std::max(need, held), policy.min, policy.max);
  measure_lead(memory, input, made.count, now);
  return made;
}

std::string explain(const AutoscalePolicy& policy, const ScalingInput& input,
                    const Recommendation& recommendation) {
  const int count = recommendation.count, need = recommendation.need;
  std::string text = describe_metrics(policy, input);
  if (input.value && policy.kind != PolicyKind::program) {
    text += fmt::format(", which needs {}", need);
    if (policy.kind == PolicyKind::target && need > instances_for(*recommendation.demand)) {
      text += " with headroom";
    }
  }
  if (count < need) return text + fmt::format("; max is {}", policy.max);
  if (count == need && input.value) return text;
  if (count == policy.min) return text + fmt::format("; min is {}", policy.min);
  if (count == input.window_min) return text + fmt::format("; a time window sets min to {}", count);
  if (!input.value) return text;
  if (!input.complete) return text + "; some instances have not reported their metrics";
  return text + fmt::format("; the scale-in delay of {} keeps {}",
                            format_duration(policy.scale_in_delay), count);
}

}  // namespace cierzo
