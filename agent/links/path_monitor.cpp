#include "agent/links/path_monitor.hpp"

#include <algorithm>

#include "resources/common/lookup.hpp"

namespace cierzo {
namespace {

constexpr ProbeCount routine_probes{1, 1}, thorough_probes{10, 6};
constexpr std::size_t voters_probed_by_non_voter = 3;
constexpr Duration path_report_every = std::chrono::seconds(1);
constexpr Duration path_report_lasts = std::chrono::seconds(5);

// The non-voters are spread over the voters, which limits the work of both.
bool probe_each_other(const election::Members& members, HostId a, HostId b) {
  if (!members.is_voter(a)) std::swap(a, b);
  if (a == b || !members.is_voter(a)) return false;
  const std::vector<HostId>& voters = members.voters();
  const auto position = static_cast<std::size_t>(std::ranges::find(voters, a) - voters.begin());
  return members.is_voter(b) || (position + b.value) % voters.size() < voters_probed_by_non_voter;
}

}  // namespace

void PathMonitor::tick(Time now) {
  // Planned work on the network is no fault of a host.
  if (node_.network_maintenance_left(now) > Duration::zero()) histories_.clear();
  probe();
  received(self_, {own_}, now);
  faults_.clear();
  if (now >= reports_until_) return;
  std::erase_if(
      views_, [&](const auto& view) { return now - received_at_[view.first] > path_report_lasts; });
  // The comparison waits for the other ends, which may contradict the first report.
  if (node_.members().is_voter(self_) && now >= compares_from_)
    faults_ = attribute_path_faults(views_);
  if (now < next_report_) return;
  next_report_ = now + path_report_every;
  send_reports();
}

void PathMonitor::received(HostId from, const PathReport& report, Time now) {
  views_[from] = report.paths;
  received_at_[from] = now;
  if (std::ranges::none_of(report.paths, [](const auto& path) { return path.second.is_faulty(); }))
    return;
  if (now >= reports_until_) compares_from_ = now + path_report_every;
  reports_until_ = now + path_report_lasts;
}

void PathMonitor::probe() {
  const election::Members& members = node_.members();
  const election::Member* own = members.find(self_);
  own_.clear();
  // A comparison needs a path that does not end at the suspect.
  if (own == nullptr || members.all().size() < 3) return histories_.clear();
  const auto links = own->more_addresses.empty() ? std::vector<PeerLinks>() : network_.peer_links();
  const bool has_doubt = std::ranges::any_of(
      histories_, [](const auto& path) { return path.second.has_recent_probe_loss(); });
  std::erase_if(histories_, [&](const auto& path) {
    return !members.is_member(path.first) || !probe_each_other(members, self_, path.first);
  });
  for (const election::Member& peer : members.all()) {
    if (!probe_each_other(members, self_, peer.id)) continue;
    PathHistory& history = histories_[peer.id];
    if (const auto round = network_.collect_probes(peer.id)) history.record(*round);
    if (const auto quality = history.quality()) own_[peer.id] = *quality;
    // The paths to the voters are the reference, so they need as many samples.
    const bool is_thorough = history.has_recent_probe_loss() || (has_doubt && peer.voter);
    const PeerLinks* state = find_by(links, &PeerLinks::host, peer.id);
    network_.send_probes(peer.id, state ? choose_link(state->up, link_) : 0,
                         is_thorough ? thorough_probes : routine_probes);
  }
}

void PathMonitor::send_reports() {
  const PeerMessage report = PathReport{own_};
  for (const election::Member& peer : node_.members().all()) {
    if (peer.id != self_ && (peer.voter || value_or(own_, peer.id).is_faulty()))
      (void)network_.send(peer.id, report);
  }
}

}  // namespace cierzo
