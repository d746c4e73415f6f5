// The notifications that every host sends itself: its loss of quorum, for which there may be no
// leader to speak, and tests. It stores nothing. Main loop only.
#pragma once
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "agent/notify/notifier.hpp"

namespace cierzo::notify {

class HostNotifier {
 public:
  // `explain` says why there is no leader.
  HostNotifier(Outlet outlet, std::function<std::string()> explain)
      : outlet_(std::move(outlet)), explain_(std::move(explain)), notifier_(outlet_) {}

  // Takes SharedState::notify_targets.
  void set_targets(const std::vector<std::string>& records);
  // Call it twice a second, with the time since which this host has had no leader.
  void tick(std::optional<Time> leaderless_since);

  // Returns null if this host does not know the target.
  [[nodiscard]] const Target* find_target(const std::string& name) const;
  [[nodiscard]] const Outlet& outlet() const { return outlet_; }

 private:
  const Outlet outlet_;
  const std::function<std::string()> explain_;
  Notifier notifier_;
};

}  // namespace cierzo::notify
