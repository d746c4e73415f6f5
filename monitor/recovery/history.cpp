#include "monitor/recovery/history.hpp"

#include "resources/common/digest.hpp"

namespace cierzo {
namespace {

// `since` keeps the times of a deleted resource from a new one with its name.
std::string basis_of(const Resource& resource, const Instance& instance, RecoveryPart part) {
  const bool runs_scripts = part == RecoveryPart::start;
  const std::string image = runs_scripts || part == RecoveryPart::boot ? instance.image : "";
  const std::string type = runs_scripts ? resource.type_digest : "";
  return sha256_of({to_string(instance.since), image, type}).substr(0, 8);
}

}  // namespace

void RecoveryHistory::add(const Resource& resource, const Instance& instance,
                          const MeasuredStart& start) {
  last_starts[instance.name] = start;
  for (const auto& [part, length] : start.parts) {
    RecordedTime& time = times[instance.name][part];
    const std::string basis = basis_of(resource, instance, part);
    // A restart replays no journal and sets up no new disk, so it can be faster than a failover.
    const bool only_lengthens = time.basis == basis && !start.is_failover;
    time = {only_lengthens ? std::max(time.length, length) : length, basis};
  }
}

std::optional<Duration> RecoveryHistory::find(const Resource& resource, const Instance& instance,
                                              RecoveryPart part) const {
  const auto* parts = find_value(times, instance.name);
  const RecordedTime* time = parts ? find_value(*parts, part) : nullptr;
  if (!time || time->basis != basis_of(resource, instance, part)) return std::nullopt;
  return time->length;
}

}  // namespace cierzo
