// A limit on the time without progress, for work that takes longer on a larger disk.
#pragma once
#include <atomic>
#include <chrono>
#include <cstdint>

#include "resources/common/ids.hpp"

namespace cierzo {

// One thread uses it.
class StallTimer {
 public:
  using Clock = std::chrono::steady_clock;
  using LastProgress = std::atomic<Clock::time_point>;

  // Where the timers of this thread note their progress, or null. The executor sets it during a
  // call, whose deadline then counts from that time.
  static inline thread_local LastProgress* observer = nullptr;

  explicit StallTimer(Duration limit, Clock::time_point now = Clock::now())
      : limit_(limit), since_(now) {}

  // Takes a counter of the work so far, such as process_io_bytes(). Returns false once that has not
  // risen for the limit.
  [[nodiscard]] bool advance(std::uint64_t done, Clock::time_point now = Clock::now()) {
    if (done > done_) {
      done_ = done;
      since_ = now;
      if (observer != nullptr) *observer = now;
    }
    return now - since_ < limit_;
  }

 private:
  const Duration limit_;
  Clock::time_point since_;
  std::uint64_t done_ = 0;
};

}  // namespace cierzo
