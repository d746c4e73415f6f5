#include "monitor/autoscale/forecast.hpp"

#include <algorithm>
#include <cmath>

namespace cierzo {
namespace {

// The weights of a new value. They average about 100 s, 5 min and 30 min.
constexpr double level_weight = 0.15, trend_weight = 0.05, error_weight = 1.0 / 120;
constexpr double level_lag = 6;  // The steps by which the smoothed level trails a ramp.
constexpr double errors_of_headroom = 2, errors_of_a_jump = 3;
// As shares of the level. The minimum keeps every change of a steady load from being a jump.
constexpr double first_error = 0.1, error_min = 0.05;

}  // namespace

void Forecast::add(Time now, double load, Duration lead) {
  if (next_ && now < *next_) return;
  if (!next_) {
    level_ = load;
    variance_ = std::pow(first_error * load, 2);
  }
  next_ = (next_ && now - *next_ < step ? *next_ : now) + step;
  // The load is already one step old when it arrives.
  const auto ahead = static_cast<std::size_t>((lead + step / 2) / step) + 1;
  const double jump =
      errors_of_a_jump * std::max(std::sqrt(variance_), error_min * std::max(level_, 1.0));
  while (forecasts_.size() > ahead) forecasts_.pop_front();
  if (forecasts_.size() == ahead) {
    const double error = std::clamp(load - forecasts_.front(), -jump, jump);
    variance_ += error_weight * (error * error - variance_);
    forecasts_.pop_front();
  }
  const double change = level_weight * (load - level_);
  level_ += change;
  trend_ += trend_weight * (change - trend_);
  if (std::abs(load - level_) > jump) {
    level_ = load;
    trend_ = 0;
  }
  forecasts_.push_back(level_ + std::max(trend_, 0.0) * (static_cast<double>(ahead) + level_lag));
}

double Forecast::upper_bound() const {
  return forecasts_.empty() ? 0 : forecasts_.back() + errors_of_headroom * std::sqrt(variance_);
}

}  // namespace cierzo
