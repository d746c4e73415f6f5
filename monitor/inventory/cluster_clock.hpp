// The cluster's time of day, as the leader derives it from the hosts' reports. It is the median of
// the online hosts' clocks, so one wrong clock among three has no effect, even the leader's. Pure.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "resources/model/host.hpp"

namespace cierzo {

// Seconds. A smaller difference between two clocks, or a smaller jump of one, is ignored.
inline constexpr std::int64_t clock_tolerance = 30;

// Every `now` is a reading of the leader's monotonic clock.
class ClusterClock {
 public:
  explicit ClusterClock(Time term_begin) : term_begin_(term_begin) {}

  // Takes a host's seconds since 1970. A value that is not a time is ignored.
  void take(HostId host, std::int64_t wall_seconds, Time now);

  // Returns the seconds since 1970, or none if no online host has reported its clock. With an even
  // number of hosts the earlier of the two middle clocks counts, because nothing expires by it.
  [[nodiscard]] std::optional<std::int64_t> read(const std::vector<HostFacts>& hosts,
                                                 Time now) const;
  // False in the first seconds of a term, while further hosts may still outvote the known clocks.
  [[nodiscard]] bool is_settled(const std::vector<HostFacts>& hosts, Time now) const;
  // Returns "the hosts' clocks disagree: node2 is 5 min ahead of node1", or an empty string.
  [[nodiscard]] std::string describe_disagreement(const std::vector<HostFacts>& hosts,
                                                  Time now) const;

 private:
  using Readings = std::vector<std::pair<std::int64_t, std::string>>;  // With the host's name.
  [[nodiscard]] Readings sorted_readings(const std::vector<HostFacts>& hosts, Time now) const;

  const Time term_begin_;
  std::map<HostId, std::pair<std::int64_t, Time>> reported_;  // With the time of receipt.
};

}  // namespace cierzo
