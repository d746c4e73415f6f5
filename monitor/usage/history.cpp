#include "monitor/usage/history.hpp"

#include <algorithm>

namespace cierzo {

UsageHistory::UsageHistory(std::int64_t end, std::int64_t seconds) {
  constexpr std::int64_t end_max = std::int64_t{1} << 40;  // A peer's number must not overflow.
  seconds = std::clamp(seconds, usage_interval_s, usage_kept_s);
  end_ = std::clamp(end, seconds, end_max);
  step_ = ((seconds - 1) / (usage_steps_max * usage_interval_s) + 1) * usage_interval_s;
  begin_ = ((end_ - seconds) / step_ + 1) * step_;
}

void UsageHistory::add(std::int64_t time, const UsageValues& values) {
  if (time < begin_ || time > end_) return;
  for (std::size_t figure = 0; figure < Figure::count; ++figure) {
    if (!is_plausible_usage(values[figure])) continue;
    Sum& sum = sums_[time / step_ * step_][figure];
    sum.total += *values[figure];
    ++sum.count;
  }
}

std::map<std::int64_t, UsageValues> UsageHistory::points() const {
  std::map<std::int64_t, UsageValues> averages;
  for (const auto& [time, sums] : sums_) {
    UsageValues& values = averages[time];
    for (std::size_t figure = 0; figure < Figure::count; ++figure) {
      if (sums[figure].count > 0) values[figure] = sums[figure].total / sums[figure].count;
    }
  }
  return averages;
}

}  // namespace cierzo
