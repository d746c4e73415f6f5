// Chooses the voter to which a poorly connected or degraded leader hands over. Pure.
// (rule 36: leader handover)
#pragma once
#include <optional>
#include <set>
#include <vector>

#include "resources/common/ids.hpp"

namespace cierzo::election {

struct VoterReach {
  HostId voter;
  std::set<HostId> hosts{};  // The hosts that it reaches, including itself.
  bool is_degraded = false;
};

// Returns the best of the voters that are better than the leader. A voter is better if it reaches
// one of the `missing` hosts and more hosts in all. It is also better if only the leader is
// degraded, and the voter reaches all of the leader's hosts.
[[nodiscard]] std::optional<HostId> choose_successor(const VoterReach& leader,
                                                     const std::vector<VoterReach>& voters,
                                                     const std::set<HostId>& missing);

}  // namespace cierzo::election
