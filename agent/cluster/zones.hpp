// The zones of the members, and the choice of voters that keeps quorum when a zone fails. Pure.
// (docs/design/CAPACITY.md)
#pragma once
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "election/membership/members.hpp"

namespace cierzo {

// Returns why the text cannot name a zone of these members. An empty text is valid.
[[nodiscard]] std::optional<std::string> zone_error(const std::string& text,
                                                    const std::vector<election::Member>& members);

// Returns a zone without which the voters have no quorum, or an empty string. A zone that has all
// hosts does not count.
[[nodiscard]] std::string find_zone_with_quorum(const std::vector<election::Member>& members);

// What to do about such a zone.
inline constexpr const char* three_zones_advice =
    "spread the voters over three zones. Add a host or a witness if there are fewer zones, and "
    "choose the voters with: agentctl host set HOST --voter yes|no";

// Returns the one of the `waiting` members whose zone has the fewest voters. There must be one.
[[nodiscard]] HostId choose_voter(const std::vector<election::Member>& members,
                                  const std::set<HostId>& waiting);

// Returns the members after a vote has gone from a zone that quorum depends on to one of the
// `waiting` hosts, or none unless such moves end the dependence. The leader and witnesses keep
// their votes.
[[nodiscard]] std::optional<std::vector<election::Member>> move_vote(
    std::vector<election::Member> members, std::set<HostId> waiting, HostId leader);

}  // namespace cierzo
