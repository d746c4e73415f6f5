// A share of somebody's time for those who ask him something: a tenth of it in the long run. So who
// asks without end waits, and keeps him from nothing. Pure.
#pragma once
#include <algorithm>

#include "resources/common/ids.hpp"

namespace cierzo {

class RateLimiter {
 public:
  static constexpr int share = 10;                                  // One part in so many.
  static constexpr Duration most = std::chrono::milliseconds(500);  // What can be saved up.
  // What a question costs at least: he may have to ask others.
  static constexpr Duration cost_min = std::chrono::milliseconds(5);

  // One took so long.
  void spend(Time now, Duration time) {
    left_ = std::min<Duration>(most, left_ + (now - since_) / share) - std::max(cost_min, time);
    since_ = now;
  }
  // Before the next one.
  [[nodiscard]] Duration wait(Time now) const {
    return std::max<Duration>(Duration::zero(), -left_ * share - (now - since_));
  }

 private:
  Duration left_ = most;
  Time since_{};
};

}  // namespace cierzo
