// Limits the concurrent commands to one host's hypervisor. Scripts do not count, because hanging
// ones would block the whole host.
#pragma once
#include <map>
#include <optional>

#include "resources/model/action.hpp"

namespace cierzo {

// Each kind has a limit of its own, so that slow actions delay no recovery.
enum class SlotKind { unlimited, shutdown, kill, resume, promotion, other };
[[nodiscard]] SlotKind slot_kind(const ActionSpec& work);

// The number of slots that other resources can still use when one resource has filled a host's
// limit, because its actions may all hang.
inline constexpr int spare_slots = 2;

class ActionSlots {
 public:
  // Counts an action that is in flight or planned.
  void take(const Action& action);
  // Returns the number of actions for which this one must wait, or none if it may be sent.
  [[nodiscard]] std::optional<int> count_blocking_actions(const ActionSpec& work,
                                                          const ResourceName& resource) const;

 private:
  std::map<SlotKind, std::map<ResourceName, int>> taken_;
};

}  // namespace cierzo
