// Reports this host's failed links to the leader. On the leader it collects those reports, and
// emits an event when a link fails or returns. No lease or plan depends on it. Main loop only.
//
// A non-voter with several links connects to the other non-voters in turn. It keeps such a
// connection open while a link of it has failed.
#pragma once
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "agent/links/link_network.hpp"
#include "agent/links/link_state.hpp"
#include "election/node.hpp"
#include "monitor/events/event_sink.hpp"
#include "resources/common/executor.hpp"

namespace cierzo {

class LinkMonitor {
 public:
  // All references outlive this.
  LinkMonitor(const Executor& executor, const election::Node& node, LinkNetwork& network,
              EventSink& events, HostId self)
      : executor_(executor), node_(node), network_(network), events_(events), self_(self) {}

  // Call it about twice a second. It sends no report while all links work.
  void tick();
  void received(HostId from, const LinkReport& report);

  // Returns the links of the hosts that have several. Only the leader knows their state.
  [[nodiscard]] HostLinks host_links() const;
  // Returns this host's view of its links in Prometheus' text format.
  [[nodiscard]] std::string metrics() const;
  // Prepares a live migration or the copy to a replica, and ignores other actions. Each takes its
  // preferred link, or another if only that one works. Returns false while a new connection to the
  // other host has yet to show that.
  [[nodiscard]] bool choose_link_for(Action& action, std::uint32_t migration_link,
                                     std::uint32_t replication_link);

 private:
  using LinkOfHost = std::pair<HostId, std::uint32_t>;
  struct Announcement {
    std::string emitted = "is up", current = "is up";  // From describe_link().
    Time since{};                                      // When `current` began.
  };

  [[nodiscard]] std::vector<PeerLinks> monitored_links() const;
  void check_next_peer(Time now);
  void watch_faulty_peers();
  [[nodiscard]] std::optional<std::uint32_t> find_link(HostId host, std::uint32_t preferred);
  void report_failures(HostId leader, Time now);
  void announce_changes(Time now);

  const Executor& executor_;
  const election::Node& node_;
  LinkNetwork& network_;
  EventSink& events_;
  const HostId self_;
  std::map<LinkOfHost, Time> failed_since_;
  HostId checked_ = self_;  // The on-demand peer that had the last turn.
  Time next_check_{};
  std::set<HostId> watched_;  // The on-demand peers whose connections are kept open.
  LinkReport sent_;
  HostId sent_to_;
  Time sent_at_{};
  std::map<HostId, std::pair<LinkReport, Time>> reports_;  // With the time of receipt.
  std::map<LinkOfHost, Announcement> announcements_;
};

}  // namespace cierzo
