// Exponential backoff, from which every growing retry delay is computed. Pure.
#pragma once
#include <cstdint>

#include "resources/common/ids.hpp"

namespace cierzo {

struct Backoff {
  Duration first;    // The delay after one failure.
  Duration longest;  // At least `first`. Multiplied by `factor`, it still fits into a Duration.
  int factor = 2;    // Each further failure multiplies the delay by this. At least 2.

  // Returns the delay after that many consecutive failures. It is zero without a failure.
  [[nodiscard]] constexpr Duration after(std::int64_t failures) const {
    if (failures <= 0) return Duration::zero();
    Duration delay = first;
    while (--failures > 0 && delay < longest) delay *= factor;
    return delay < longest ? delay : longest;
  }
};

}  // namespace cierzo
