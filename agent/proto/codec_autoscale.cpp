// The autoscaling policies of a stored resource.
#include <cmath>

#include "agent/proto/codec_parts.hpp"

namespace cierzo::codec {
namespace {

wire::PolicyKind put_policy_kind(PolicyKind kind) {
  return kind == PolicyKind::target  ? wire::POLICY_KIND_TARGET
         : kind == PolicyKind::queue ? wire::POLICY_KIND_QUEUE
                                     : wire::POLICY_KIND_PROGRAM;
}

void put_metric_ref(const MetricRef& from, wire::MetricRef& to) {
  to.set_role(from.role.value);
  to.set_name(from.name);
}

MetricRef get_metric_ref(const wire::MetricRef& from, Checker& check) {
  constexpr const char* too_long = "autoscale: name of a metric too long";
  return {RoleName{check.name(from.role(), too_long)}, check.name(from.name(), too_long)};
}

AutoscalePolicy get_policy(const wire::AutoscalePolicy& from, Checker& check) {
  check.require(from.min() >= 0 && from.min() <= from.max() && from.warm() >= 0,
                "autoscale: an impossible count");
  for (const double number :
       {from.target(), from.headroom(), from.high_water(), from.low_water()}) {
    check.require(std::isfinite(number) && number >= 0 && from.target() > 0,
                  "autoscale: an impossible number");
  }
  AutoscalePolicy to;
  to.min = from.min();
  to.max = from.max();
  to.kind = get_enum(from.kind(), put_policy_kind, PolicyKind::program, check,
                     "autoscale: unknown kind of policy");
  to.metric = get_metric_ref(from.metric(), check);
  to.target = from.target();
  if (from.has_headroom()) to.headroom = from.headroom();
  if (from.has_running()) to.running = get_metric_ref(from.running(), check);
  to.high_water = from.high_water();
  to.low_water = from.low_water();
  to.program = from.program();
  // The leader runs the program as root, so a request must not name a path.
  check.require(to.kind != PolicyKind::program || is_program_name(to.program),
                "autoscale: invalid name of a program");
  to.scale_in_delay = get_length(from.scale_in_delay(), check, "autoscale: an impossible delay");
  for (const wire::TimeWindow& window : from.time_windows()) {
    to.time_windows.push_back({window.min(), window.days(), window.begin(), window.end(),
                               check.name(window.time_zone(), "autoscale: time zone too long")});
  }
  to.warm = from.warm();
  return to;
}

}  // namespace

void put_policies(const Resource& from, wire::ResourceRecord& to) {
  for (const auto& [role, policy] : from.autoscale) {
    wire::AutoscalePolicy& one = *to.add_autoscale();
    one.set_role(role.value);
    one.set_min(policy.min);
    one.set_max(policy.max);
    one.set_kind(put_policy_kind(policy.kind));
    put_metric_ref(policy.metric, *one.mutable_metric());
    one.set_target(policy.target);
    if (policy.headroom) one.set_headroom(*policy.headroom);
    if (policy.running) put_metric_ref(*policy.running, *one.mutable_running());
    one.set_high_water(policy.high_water);
    one.set_low_water(policy.low_water);
    one.set_program(policy.program);
    one.set_scale_in_delay(policy.scale_in_delay.count());
    for (const TimeWindow& window : policy.time_windows) {
      wire::TimeWindow& added = *one.add_time_windows();
      added.set_min(window.min);
      added.set_days(window.days);
      added.set_begin(window.begin);
      added.set_end(window.end);
      added.set_time_zone(window.time_zone);
    }
    one.set_warm(policy.warm);
  }
}

void get_policies(const wire::ResourceRecord& from, Resource& to, Checker& check) {
  for (const wire::AutoscalePolicy& policy : from.autoscale()) {
    const RoleName role{check.name(policy.role(), "autoscale: name of a role too long")};
    to.autoscale[role] = get_policy(policy, check);
  }
}

}  // namespace cierzo::codec
