#include "agent/links/link_state.hpp"

#include <algorithm>

#include "agent/links/topology.hpp"
#include "manifests/join.hpp"

namespace cierzo {
namespace {

// Sets the state of link `number` on all hosts.
void set_link_states(const election::Members& members, std::uint32_t number,
                     const std::set<HostId>& observed, const std::map<HostId, LinkReport>& failures,
                     HostLinks& all) {
  std::map<HostId, std::set<HostId>> cut_from;  // Has an entry for every host on this link.
  for (const auto& [host, links] : all) {
    if (number < links.size() && observed.contains(host)) cut_from[host];
  }
  for (const auto& [host, report] : failures) {
    for (const FailedLink& failed : report.failed) {
      if (failed.link != number || failed.host == host) continue;
      if (!cut_from.contains(host) || !cut_from.contains(failed.host)) continue;
      cut_from[host].insert(failed.host);
      cut_from[failed.host].insert(host);
    }
  }
  // Two non-voters may not have checked each other yet, so that counts only without a voter.
  const bool has_voter =
      std::ranges::any_of(cut_from, [&](const auto& host) { return members.is_voter(host.first); });
  std::set<HostId> reached;
  for (const auto& host : cut_from) {
    const auto reaches = [&](const auto& other) {
      return !host.second.contains(other.first) && host.first != other.first &&
             (!has_voter || stay_connected(members, host.first, other.first));
    };
    if (std::ranges::any_of(cut_from, reaches)) reached.insert(host.first);
  }
  for (const auto& [host, others] : cut_from) {
    HostLink& link = all.at(host)[number];
    if (cut_from.size() == 1) {
      link.state = number == 0 ? LinkState::up : LinkState::unused;
    } else if (!reached.contains(host)) {
      link.state = LinkState::down;
    } else {
      for (const HostId other : others) {
        if (reached.contains(other)) link.unreachable.push_back(other);
      }
      link.state = link.unreachable.empty() ? LinkState::up : LinkState::partial;
    }
  }
}

}  // namespace

HostLinks find_link_states(const election::Members& members, const std::set<HostId>& observed,
                           const std::map<HostId, LinkReport>& failures) {
  HostLinks all;
  std::size_t most = 0;
  for (const election::Member& member : members.all()) {
    if (member.more_addresses.empty()) continue;
    for (const std::string& address : member.addresses()) all[member.id].push_back({address});
    most = std::max(most, all[member.id].size());
  }
  for (std::uint32_t number = 0; number < most; ++number) {
    set_link_states(members, number, observed, failures, all);
  }
  return all;
}

std::string describe_link(const HostLink& link, const election::Members& members) {
  if (link.state == LinkState::partial) {
    const auto name_of = [&members](HostId host) { return members.name(host); };
    return "does not reach " + manifests::join(link.unreachable, ", ", name_of);
  }
  return link.state == LinkState::down ? "is down" : "is up";
}

}  // namespace cierzo
