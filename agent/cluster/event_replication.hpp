// The site's events beyond one agent: whoever tells one hands it to its disk and to the other
// voters, who do the same. So every voter has the recent history, after a restart too, and whoever
// leads next answers with it. Best effort: nothing waits for it, and what was lost on the way is
// asked for when the leader changes.
//
//   Events (told here) -> (collected) -> disk, other voters
//   other voters       -> Events      -> disk
//
// Main loop only.
#pragma once
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "agent/cluster/event_log.hpp"
#include "agent/proto/messages.hpp"
#include "resources/common/executor.hpp"

namespace cierzo {

struct EventReplicationHooks {
  std::function<std::vector<HostId>()> voters;  // But for this host.
  std::function<bool()> votes;                  // This host does.
  std::function<std::string(HostId)> name;
  std::function<void(HostId, const ReplicatedEvents&)> send;
  // For the disk, in order. May drop them; empty: there is none.
  std::function<void(std::vector<Event>)> keep;
};

class EventReplication {
 public:
  // `kept`: what was handed to the disk by earlier processes, oldest first.
  EventReplication(Executor& executor, EventLog& events, EventReplicationHooks hooks,
                   std::vector<Event> kept);

  void told(HostId from, const ReplicatedEvents& message);
  // Asks it for what happened while this host did not hear it.
  void leader_changed(HostId leader);

 private:
  void watch();
  void hand_on();
  [[nodiscard]] bool is_voter(HostId host) const;
  void ask(HostId whom, bool asks);
  void answer(HostId whom, const std::vector<EventsKnown>& known);

  Executor& executor_;
  EventLog& events_;
  EventReplicationHooks hooks_;
  std::uint64_t handed_on_ = 0;
};

}  // namespace cierzo
