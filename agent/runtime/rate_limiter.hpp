// Rate limiter: caps request handling at 10 % of the main loop's time, so that one client cannot
// starve the rest. Pure.
#pragma once
#include <algorithm>

#include "resources/common/ids.hpp"

namespace cierzo {

class RateLimiter {
 public:
  static constexpr int share = 10;  // Requests get 1/share of the time.
  static constexpr Duration burst = std::chrono::milliseconds(500);  // The largest burst.
  // The minimum charge for a request, which may also cause work on other hosts.
  static constexpr Duration cost_min = std::chrono::milliseconds(5);

  // Charges a request that took `time`.
  void spend(Time now, Duration time) {
    left_ = std::min<Duration>(burst, left_ + (now - since_) / share) - std::max(cost_min, time);
    since_ = now;
  }
  // Returns how long the next request must wait.
  [[nodiscard]] Duration wait(Time now) const {
    return std::max<Duration>(Duration::zero(), -left_ * share - (now - since_));
  }

 private:
  Duration left_ = burst;
  Time since_{};
};

}  // namespace cierzo
