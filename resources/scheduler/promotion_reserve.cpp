#include "resources/scheduler/promotion_reserve.hpp"

#include <algorithm>
#include <vector>

#include "resources/model/state_index.hpp"

namespace cierzo {
namespace {

bool is_losing_its_vms(const HostView& host) {
  return !StateIndex::answers(host) || host.drain != HostDrain::no;
}

// Memory and vCPUs each have their own worst case.
Footprint upper_envelope(Footprint a, Footprint b) {
  return {std::max(a.memory_kib, b.memory_kib), std::max(a.cpus, b.cpus)};
}

Footprint lower_envelope(Footprint a, Footprint b) { return a + b - upper_envelope(a, b); }

}  // namespace

Footprint& PromotionReserve::sum_of(const Entry& entry) {
  if (!entry.primary) return promoting_;
  OfPrimary& sums = primaries_[entry.primary->id];
  sums.host = entry.primary;
  return entry.has_standby ? sums.standbys : sums.replicas;
}

void PromotionReserve::update() {
  zones_.clear();
  standbys_ = {};
  due_ = promoting_;
  // Element N is the largest sum of up to N primaries.
  std::vector<Footprint> largest(static_cast<std::size_t>(losses_) + 1);
  for (const auto& [id, sums] : primaries_) {
    standbys_ = standbys_ + sums.standbys;
    if (is_losing_its_vms(*sums.host)) {
      due_ = due_ + sums.replicas;
      continue;
    }
    for (std::size_t n = largest.size() - 1; n > 0; --n)
      largest[n] = upper_envelope(largest[n], largest[n - 1] + sums.replicas);
    // This host would not survive the loss of its own zone.
    if (const std::string& zone = sums.host->zone; !zone.empty() && zone != host_->zone)
      zones_[zone] = zones_[zone] + sums.replicas;
  }
  due_ = due_ + standbys_;
  worst_ = largest_ = largest.back();
  largest_but_one_ = largest[largest.size() - 2];
  for (const auto& [zone, sum] : zones_) worst_ = upper_envelope(worst_, sum);
}

Footprint PromotionReserve::due(const HostView* except) const {
  if (!except) return due_;
  const OfPrimary sums = value_or(primaries_, except->id);
  return due_ - sums.standbys - (is_losing_its_vms(*except) ? sums.replicas : Footprint{});
}

Footprint PromotionReserve::needed_after_loss_of(const HostView& primary) const {
  if (is_losing_its_vms(primary)) return {};
  // The first sum counts the primary twice if it is among the largest.
  const Footprint with_others =
      lower_envelope(value_or(primaries_, primary.id).replicas + largest_but_one_, largest_);
  return upper_envelope(with_others, value_or(zones_, primary.zone));
}

}  // namespace cierzo
