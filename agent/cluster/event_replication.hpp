// Event replication: each agent sends its new events to its own disk and to the other voters, which
// store them too. Every voter therefore has the recent history, also after a restart, and the next
// leader can serve it. This is best effort: nothing waits for it, and lost events are requested
// again when the leader changes.
//
//   EventLog (own events) -> batched -> disk, other voters
//   other voters -> EventLog -> disk
//
// Main loop only.
#pragma once
#include <cstdint>
#include <vector>

#include "agent/proto/peer_sender.hpp"
#include "agent/store/store.hpp"
#include "election/membership/members.hpp"
#include "monitor/events/event_log.hpp"
#include "resources/common/executor.hpp"

namespace cierzo {

class EventReplication {
 public:
  // Loads the archived events into `events`. `archive` may be null. `members` outlives this, and
  // always has the members in force.
  EventReplication(Executor& executor, EventLog& events, HostId self,
                   const election::Members& members, PeerSender& peers, EventArchive* archive,
                   bool is_audit_log = false);

  void receive(HostId from, const ReplicatedEvents& message);
  // Asks the new leader for the events that this host has missed.
  void leader_changed(HostId leader);

 private:
  void await_next_event();
  void flush();
  [[nodiscard]] bool is_other_voter(HostId host) const;
  void request_missing(HostId from, bool ask_back);
  void send_missing(HostId to, const std::vector<EventsKnown>& known);

  Executor& executor_;
  EventLog& events_;
  const HostId self_;
  const election::Members& members_;
  PeerSender& peers_;
  EventArchive* const archive_;
  const bool is_audit_log_;
  std::uint64_t flushed_ = 0;  // EventLog::last() at the last flush.
};

}  // namespace cierzo
