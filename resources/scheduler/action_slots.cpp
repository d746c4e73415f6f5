#include "resources/scheduler/action_slots.hpp"

#include <algorithm>

#include "resources/model/restart_policy.hpp"

namespace cierzo {

SlotKind slot_kind(const ActionSpec& work) {
  const auto* replicate = std::get_if<Replicate>(&work);
  if (!loads_host(work) || (replicate && replicate->step == Replicate::Step::detach))
    return SlotKind::unlimited;
  if (is_graceful_stop(work)) return SlotKind::shutdown;
  if (std::holds_alternative<StopVm>(work)) return SlotKind::kill;
  if (std::holds_alternative<Resume>(work)) return SlotKind::resume;
  return is_promotion(work) ? SlotKind::promotion : SlotKind::other;
}

void ActionSlots::take(const Action& action) {
  const SlotKind kind = slot_kind(action.work);
  if (kind != SlotKind::unlimited) ++taken_[kind][action.resource];
}

std::optional<int> ActionSlots::count_blocking_actions(const ActionSpec& work,
                                                       const ResourceName& resource) const {
  const auto taken = taken_.find(slot_kind(work));
  if (taken == taken_.end()) return std::nullopt;
  const int limit =
      taken->first == SlotKind::shutdown ? shutdowns_per_host_max : actions_per_host_max;
  int all = 0, counted = 0;
  for (const auto& [owner, count] : taken->second) {
    all += count;
    counted += owner == resource ? count : std::min(count, limit - spare_slots);
  }
  return counted < limit ? std::nullopt : std::optional(all);
}

}  // namespace cierzo
