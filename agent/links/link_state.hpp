// Derives the state of each host's links from the failures that the hosts report. Pure.
//
// A broken cable shows at both ends of every connection through it. It is attributed to the host
// that has no lasting connection (topology.hpp) left on that link. A failed switch is therefore
// down on all hosts.
#pragma once
#include <map>
#include <set>
#include <string>
#include <vector>

#include "agent/proto/messages.hpp"

namespace cierzo {

enum class LinkState { unknown, up, partial, down, unused };  // As in api::LinkState.

struct HostLink {
  std::string address;
  LinkState state = LinkState::unknown;
  std::vector<HostId> unreachable{};  // For `partial`.
};

using HostLinks = std::map<HostId, std::vector<HostLink>>;

// Returns the links of the members that have several addresses. `observed` are the hosts that are
// online and support redundant links. `failures` are their reports.
[[nodiscard]] HostLinks find_link_states(const election::Members& members,
                                         const std::set<HostId>& observed,
                                         const std::map<HostId, LinkReport>& failures);

// Returns a text such as "is down" or "does not reach node3".
[[nodiscard]] std::string describe_link(const HostLink& link, const election::Members& members);

}  // namespace cierzo
