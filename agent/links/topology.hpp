// Decides which hosts stay connected. All other pairs connect on demand, so that the cost of a
// non-voter does not grow with the cluster. Pure. See "Connections" in LEADERSHIP.md.
#pragma once
#include "election/membership/members.hpp"

namespace cierzo {

// True if two hosts keep their connections while they have nothing to send. Any voter may lead
// next, and must reach every host at once. A host that rotates its key must show every host which
// of its two keys it listens with.
[[nodiscard]] inline bool stay_connected(const election::Members& members, HostId a, HostId b) {
  const auto needs_all_hosts = [&members](HostId id) {
    const election::Member* member = members.find(id);
    return members.is_voter(id) || (member != nullptr && !member->next_key.empty());
  };
  return a != b && (needs_all_hosts(a) || needs_all_hosts(b));
}

// An on-demand connection is closed after this time without a message in either direction.
inline constexpr Duration on_demand_idle_timeout = std::chrono::seconds(30);
// The working links of a new connection are up after this time, even if a packet is lost.
inline constexpr Duration link_discovery_time = std::chrono::seconds(2);

}  // namespace cierzo
