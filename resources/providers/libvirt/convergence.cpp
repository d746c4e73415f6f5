#include "resources/providers/libvirt/convergence.hpp"

#include <algorithm>

namespace cierzo {
namespace {

constexpr std::chrono::milliseconds downtime_min{300}, downtime_max{2000};
// The downtime rises between these two. QEMU's steps are 20, 30 and so on, and then the third.
constexpr int mild_throttle = 40, severe_throttle = 80, full_throttle = 99;
// Passes are counted instead of seconds, so that neither a slow link nor a large VM fails.
constexpr std::uint64_t slowest_passes_max = 10;

}  // namespace

void Convergence::observe(int throttle_percent, std::uint64_t pass) {
  throttle_percent_ = std::max(throttle_percent_, throttle_percent);
  pass_ = std::max(pass_, pass);
  if (throttle_percent_ >= full_throttle && !first_slowest_pass_) first_slowest_pass_ = pass_;
}

std::chrono::milliseconds Convergence::downtime() const {
  const int excess = std::clamp(throttle_percent_, mild_throttle, severe_throttle) - mild_throttle;
  return downtime_min + (downtime_max - downtime_min) * excess / (severe_throttle - mild_throttle);
}

bool Convergence::cannot_converge() const {
  return first_slowest_pass_ && pass_ - *first_slowest_pass_ >= slowest_passes_max;
}

}  // namespace cierzo
