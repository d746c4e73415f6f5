#include "monitor/usage/meter.hpp"

#include <algorithm>

namespace cierzo {
namespace {

constexpr Duration reading_interval = std::chrono::seconds(usage_interval_s);
// The kernel counts CPU time in ticks, so a rate over a shorter time would be noise.
constexpr Duration rate_span_min = std::chrono::seconds(1);
constexpr Duration rate_span_max = reading_interval * 5 / 2;
constexpr Duration current_for = reading_interval * 3 / 2;

}  // namespace

void UsageMeter::take(const UsageReading& reading, const UsageSize& size, Time now) {
  for (std::size_t figure = 0; figure < Figure::count; ++figure) {
    if (!is_plausible_usage(reading.values[figure])) continue;
    std::optional<Last>& last = last_[figure];
    Last next{reading.at, now, reading.origin, *reading.values[figure], {}};
    if (figure == Figure::memory || figure == Figure::guest_memory) {
      if (size.memory_bytes > 0) next.value = std::min(next.value, size.memory_bytes);
      next.current = next.value;
    } else if (last && last->origin == next.origin && last->value <= next.value) {
      const std::chrono::duration<double> span = next.read_at - last->read_at;
      if (span < rate_span_min) continue;
      if (span <= rate_span_max) next.current = (next.value - last->value) / span.count();
    }
    if (figure == Figure::cpu && next.current)
      next.current = std::min(100 * *next.current / std::max(size.cpus, 1), 100.0);
    last = next;
  }
}

UsageValues UsageMeter::current(Time now) const { return values_measured_since(now - current_for); }

UsageValues UsageMeter::values_measured_since(Time since) const {
  UsageValues values;
  for (std::size_t figure = 0; figure < Figure::count; ++figure) {
    const std::optional<Last>& last = last_[figure];
    if (last && last->taken_at >= since) values[figure] = last->current;
  }
  return values;
}

std::optional<double> UsageMeter::last_reading(std::size_t figure, Time now) const {
  const std::optional<Last>& last = last_[figure];
  if (!last || now - last->taken_at > rate_span_max) return std::nullopt;
  return last->value;
}

}  // namespace cierzo
