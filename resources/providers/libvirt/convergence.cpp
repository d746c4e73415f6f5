#include "resources/providers/libvirt/convergence.hpp"

#include <algorithm>
#include <utility>

namespace cierzo {
namespace {

constexpr std::chrono::milliseconds downtime_min{300}, downtime_max{2000};
// The downtime rises between these two. QEMU's steps are 20, 30 and so on, and then the third.
constexpr int mild_throttle = 40, severe_throttle = 80, full_throttle = 99;
// Passes are counted instead of seconds, so that neither a slow link nor a large VM fails.
constexpr int futile_passes_max = 10;
// Samples miss the peak of a short pass, so several short passes count as one.
constexpr int pass_samples_min = 5;

// The margin of 1 % ends a migration whose backlog only approaches a level that is too high.
bool has_shrunk(std::uint64_t from, std::uint64_t to) { return to < from - from / 100; }

}  // namespace

void Convergence::observe(const Sample& sample) {
  throttle_percent_ = std::max(throttle_percent_, sample.throttle_percent);
  if (sample.throttle_percent < full_throttle || cannot_converge()) return;
  const Sample last = std::exchange(last_, sample).value_or(sample);
  const auto excess = [](std::uint64_t a, std::uint64_t b) { return a - std::min(a, b); };
  // A page of zeros leaves the backlog, but adds almost nothing to the sent bytes.
  const std::uint64_t step = std::max(excess(sample.sent_bytes, last.sent_bytes),
                                      excess(last.remaining_bytes, sample.remaining_bytes));
  pass_.copied_bytes += step;
  pass_.step_bytes = std::max(pass_.step_bytes, step);
  // QEMU ends a pass as soon as its rest would fit into the downtime, so most of it is enough.
  if (sample.syncs != last.syncs && pass_.samples >= pass_samples_min &&
      pass_.copied_bytes >= pass_.peak_bytes / 4 * 3) {
    finish_pass();
  }
  pass_.peak_bytes = std::max(pass_.peak_bytes, sample.remaining_bytes);
  ++pass_.samples;
}

// A backlog that shrinks from above its lowest peak, as after a burst of writes or a congested
// link, neither counts against the migration nor clears the count. Samples miss a peak by up to one
// step, so a smaller difference may be no more than that error.
void Convergence::finish_pass() {
  const Pass pass = std::exchange(pass_, {});
  const std::uint64_t peak = pass.peak_bytes;
  if (!lowest_peak_ || has_shrunk(*lowest_peak_, peak + pass.step_bytes / 4)) {
    lowest_peak_ = peak;
    futile_passes_ = 0;
  } else if (!has_shrunk(previous_peak_, peak) || peak <= *lowest_peak_ + pass.step_bytes) {
    ++futile_passes_;
  }
  previous_peak_ = peak;
}

std::chrono::milliseconds Convergence::downtime() const {
  const int excess = std::clamp(throttle_percent_, mild_throttle, severe_throttle) - mild_throttle;
  return downtime_min + (downtime_max - downtime_min) * excess / (severe_throttle - mild_throttle);
}

bool Convergence::cannot_converge() const { return futile_passes_ >= futile_passes_max; }

}  // namespace cierzo
