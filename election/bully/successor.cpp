#include "election/bully/successor.hpp"

#include <algorithm>
#include <tuple>

namespace cierzo::election {

std::optional<HostId> choose_successor(const VoterReach& leader,
                                       const std::vector<VoterReach>& voters,
                                       const std::set<HostId>& missing) {
  const auto rank = [](const VoterReach& one) {
    return std::tuple(-std::ssize(one.hosts), one.is_degraded, one.voter);
  };
  const VoterReach* best = nullptr;
  for (const VoterReach& one : voters) {
    const bool reaches_more =
        one.hosts.size() > leader.hosts.size() &&
        std::ranges::any_of(missing, [&](HostId host) { return one.hosts.contains(host); });
    const bool is_healthier =
        leader.is_degraded && !one.is_degraded && std::ranges::includes(one.hosts, leader.hosts);
    if ((reaches_more || is_healthier) && (best == nullptr || rank(one) < rank(*best))) best = &one;
  }
  return best ? std::optional(best->voter) : std::nullopt;
}

}  // namespace cierzo::election
