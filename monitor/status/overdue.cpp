#include "monitor/status/overdue.hpp"

#include <algorithm>
#include <utility>

namespace cierzo {
namespace {

constexpr Duration overdue_pause = std::chrono::minutes(1), overdue_step = std::chrono::minutes(5);

Duration time_allowed(InstanceState state, const GuestTimeouts& timeouts) {
  if (state == InstanceState::paused) return overdue_pause;
  if (state == InstanceState::booting) return timeouts.boot;
  return state == InstanceState::stopping ? timeouts.shutdown + overdue_step : overdue_step;
}

// These actions can rightly take long. Each has a deadline, and the backoff after it counts.
bool is_long_action(const ActionSpec& work) {
  return std::holds_alternative<RunScript>(work) || std::holds_alternative<MigrateVm>(work) ||
         std::holds_alternative<RestoreDisk>(work) || std::holds_alternative<DeleteSnapshot>(work);
}

// These waits have a limit of their own, or are for another instance, whose time counts.
bool is_orderly_wait(ReasonCode code) {
  return code == ReasonCode::concurrency_limit || code == ReasonCode::capacity_reserved ||
         code == ReasonCode::draining || code == ReasonCode::replica_sync ||
         code == ReasonCode::boot_grace_period || code == ReasonCode::cloud_launch ||
         code == ReasonCode::quarantined || code == ReasonCode::rescue;
}

// A dependency that a user has stopped never becomes ready, so it explains no wait.
bool may_hold_up_others(const InstanceStatus& instance) {
  return instance.reason.code != ReasonCode::waiting_for_dependency &&
         instance.state != InstanceState::stopped &&
         (!instance.serves || instance.reason.code == ReasonCode::action_in_progress);
}

}  // namespace

void OverdueInstances::update(const ClusterState& cluster,
                              const std::vector<ResourceStatus>& status) {
  const Duration elapsed = cluster.now - std::exchange(updated_, cluster.now);
  std::uint64_t image_bytes = 0;
  for (const HostView& host : cluster.hosts) {
    for (const ImageCopy& copy : host.copies) image_bytes += copy.done;
  }
  const bool images_advance = std::exchange(image_bytes_, image_bytes) != image_bytes;
  std::set<InstanceName> working;
  for (const InFlight& sent : cluster.in_flight) {
    if (is_long_action(sent.action.work)) working.insert(sent.action.instance);
  }
  const auto before = std::exchange(absences_, {});
  for (const ResourceStatus& resource : status) {
    const bool has_cause = std::ranges::any_of(resource.instances, may_hold_up_others);
    const bool rolls_back =
        cluster.jobs.snapshots && cluster.jobs.snapshots->rollbacks.contains(resource.name);
    for (const InstanceStatus& vm : resource.instances) {
      if (is_as_declared(vm.state, resource.ensure)) continue;
      Absence& absence = absences_[vm.name] = value_or(before, vm.name);
      if (absence.counts) absence.spent[absence.state] += elapsed;
      const ReasonCode code = vm.reason.code;
      if (std::exchange(absence.goal, resource.ensure) != resource.ensure ||
          (code == ReasonCode::image_transfer && images_advance)) {
        absence.spent.clear();
      }
      absence.state = vm.state;
      absence.counts = !rolls_back && !working.contains(vm.name) && !is_orderly_wait(code) &&
                       vm.state != InstanceState::draining &&
                       !(code == ReasonCode::waiting_for_dependency && has_cause);
      const DesiredResource* desired = cluster.find_desired(resource.name);
      const Instance* instance =
          desired ? find_by(desired->instances, &Instance::name, vm.name) : nullptr;
      if (desired && !instance) instance = find_value(desired->surplus, vm.name);
      const Duration left =
          time_allowed(vm.state, instance ? instance->timeouts : GuestTimeouts{}) -
          absence.spent[vm.state];
      absence.due = absence.counts || left < Duration::zero() ? cluster.now + left : Time::max();
    }
  }
}

std::set<InstanceName> OverdueInstances::at(Time now) const {
  std::set<InstanceName> names;
  for (const auto& [name, absence] : absences_) {
    if (absence.due <= now) names.insert(name);
  }
  return names;
}

}  // namespace cierzo
