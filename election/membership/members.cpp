#include "election/membership/members.hpp"

#include <algorithm>
#include <cmath>
#include <sstream>

namespace cierzo::election {

Duration Timing::plus_drift(Duration length) const {
  const auto extra = static_cast<double>(length.count()) * drift;
  return length + Duration{static_cast<std::int64_t>(std::ceil(extra))};
}

Duration Timing::minus_drift(Duration length) const {
  const auto less = static_cast<double>(length.count()) * drift;
  return length - Duration{static_cast<std::int64_t>(std::ceil(less))};
}

Duration Timing::disk_release_delay() const {
  return plus_drift(guard_delay) + plus_drift(destroy_after) + plus_drift(time_to_kill);
}

Timing default_timing() {
  using namespace std::chrono_literals;
  return {100ms, 500ms, 2s, 25ms, 0.01, 50ms, 5s, 5s};
}

Timing fast_timing() {
  using namespace std::chrono_literals;
  return {20ms, 100ms, 400ms, 5ms, 0.01, 50ms, 2s, 0s};
}

std::vector<std::string> validate(const Timing& timing) {
  std::vector<std::string> found;
  const auto require = [&](bool holds, const char* message_text) {
    if (!holds) found.emplace_back(message_text);
  };
  require(timing.heartbeat > Duration{0}, "heartbeat: must be greater than 0");
  require(timing.answer > Duration{0}, "answer_timeout: must be greater than 0");
  require(timing.drift >= 0 && timing.drift < 0.5, "clock_drift: must be at least 0 and below 0.5");
  require(timing.guard_delay >= Duration{0}, "guard_delay: must not be negative");
  require(timing.destroy_after >= Duration{0}, "destroy_after: must not be negative");
  require(timing.failover_delay >= Duration{0}, "failover_delay: must not be negative");
  require(timing.leader_lease >= 3 * timing.heartbeat,
          "leader_lease: must be at least 3 times heartbeat, so that one lost message causes no "
          "election");
  require(timing.answer * 4 <= timing.leader_lease,
          "answer_timeout: must be at most a quarter of leader_lease");
  require(timing.host_lease >= 3 * timing.leader_lease,
          "host_lease: must be at least 3 times leader_lease, so that an election pauses no VM");
  return found;
}

// This is a stored format, independent of the configuration keys.
std::string encode(const Timing& timing) {
  std::ostringstream out;
  out << "heartbeat=" << timing.heartbeat.count() << " leader_lease=" << timing.leader_lease.count()
      << " host_lease=" << timing.host_lease.count() << " answer=" << timing.answer.count()
      << " drift_ppm=" << std::llround(timing.drift * 1e6)
      << " guard_delay=" << timing.guard_delay.count()
      << " destroy_after=" << timing.destroy_after.count()
      << " failover_delay=" << timing.failover_delay.count();
  return out.str();
}

std::optional<Timing> decode_timing(const std::string& text) {
  Timing timing;
  std::int64_t drift_ppm = -1;
  std::istringstream in(text);
  for (std::string word; in >> word;) {
    const std::size_t equals = word.find('=');
    if (equals == std::string::npos) return std::nullopt;
    std::int64_t value = 0;
    std::istringstream number(word.substr(equals + 1));
    if (!(number >> value) || !number.eof()) return std::nullopt;
    // The same limit as on the wire, so that multiples do not overflow.
    if (value < 0 || Duration{value} > std::chrono::hours(24)) return std::nullopt;
    const std::string name = word.substr(0, equals);
    if (name == "heartbeat")
      timing.heartbeat = Duration{value};
    else if (name == "leader_lease")
      timing.leader_lease = Duration{value};
    else if (name == "host_lease")
      timing.host_lease = Duration{value};
    else if (name == "answer")
      timing.answer = Duration{value};
    else if (name == "drift_ppm")
      drift_ppm = value;
    else if (name == "guard_delay")
      timing.guard_delay = Duration{value};
    else if (name == "destroy_after")
      timing.destroy_after = Duration{value};
    else if (name == "failover_delay")
      timing.failover_delay = Duration{value};
    else
      return std::nullopt;
  }
  timing.drift = static_cast<double>(drift_ppm) / 1e6;
  if (!validate(timing).empty()) return std::nullopt;
  return timing;
}

bool LongestLeases::include(const Timing& timing) {
  return include(LongestLeases{timing.leader_lease, timing.host_lease,
                               timing.host_lease - timing.leader_lease});
}

bool LongestLeases::include(const LongestLeases& other) {
  const LongestLeases before = *this;
  leader_lease = std::max(leader_lease, other.leader_lease);
  host_lease = std::max(host_lease, other.host_lease);
  host_minus_leader_lease = std::max(host_minus_leader_lease, other.host_minus_leader_lease);
  return *this != before;
}

}  // namespace cierzo::election
