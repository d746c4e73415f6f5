#include "agent/cluster/event_replication.hpp"

#include <algorithm>
#include <map>
#include <utility>

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr Duration collected_for = 200ms;       // One message and one write for all of them.
constexpr std::size_t events_told_max = 2'000;  // At once: of more the newest.

void keep_newest(std::vector<Event>& events) {
  if (events.size() <= events_told_max) return;
  events.erase(events.begin(), events.end() - events_told_max);
}

}  // namespace

EventReplication::EventReplication(Executor& executor, EventLog& events,
                                   EventReplicationHooks hooks, std::vector<Event> kept)
    : executor_(executor), events_(events), hooks_(std::move(hooks)) {
  for (Event& event : kept) events_.take(std::move(event));
  handed_on_ = events_.last();
  watch();
}

void EventReplication::watch() {
  events_.on_next([this] { executor_.after(collected_for, [this] { hand_on(); }); });
}

bool EventReplication::is_voter(HostId host) const {
  const std::vector<HostId> voters = hooks_.voters();
  return std::find(voters.begin(), voters.end(), host) != voters.end();
}

void EventReplication::hand_on() {
  const std::uint64_t from = std::exchange(handed_on_, events_.last());
  std::vector<Event> own = events_.heard(from, true);
  keep_newest(own);
  if (!own.empty()) {
    const ReplicatedEvents message{std::move(own), {}, false};
    for (const HostId host : hooks_.voters()) hooks_.send(host, message);
  }
  if (hooks_.keep) {
    if (std::vector<Event> all = events_.heard(from, false); !all.empty()) {
      hooks_.keep(std::move(all));
    }
  }
  watch();
}

// A voter is believed what others have told it, since one of them leads and could do worse; any
// other host only what it says itself.
void EventReplication::told(HostId from, const ReplicatedEvents& message) {
  const bool voter = is_voter(from);
  std::size_t taken = 0;
  for (const Event& event : message.events) {
    if (++taken > events_told_max) break;
    if (voter || event.host == hooks_.name(from)) events_.take(event);
  }
  if (!voter || message.known.empty()) return;
  answer(from, message.known);
  if (message.asks) ask(from, false);
}

void EventReplication::leader_changed(HostId leader) {
  if (hooks_.votes() && is_voter(leader)) ask(leader, true);
}

// `asks`: it shall ask back, once, since it may have missed something itself.
void EventReplication::ask(HostId whom, bool asks) {
  hooks_.send(whom, ReplicatedEvents{{}, events_.known(), asks});
}

void EventReplication::answer(HostId whom, const std::vector<EventsKnown>& known) {
  std::map<std::string, std::uint64_t> up_to;
  for (const EventsKnown& one : known) up_to[one.process] = one.up_to;
  std::vector<Event> lacking = events_.heard(0, false);
  std::erase_if(lacking, [&](const Event& event) {
    const auto found = up_to.find(event.process);
    return found != up_to.end() && event.number <= found->second;
  });
  keep_newest(lacking);
  if (!lacking.empty()) hooks_.send(whom, ReplicatedEvents{std::move(lacking), {}, false});
}

}  // namespace cierzo
