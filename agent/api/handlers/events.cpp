#include "agent/api/handlers/events.hpp"

#include <algorithm>
#include <utility>

#include "agent/api/route_table.hpp"
#include "agent/runtime/clock.hpp"

namespace cierzo::api {

EventsView list_events(const Call& call, const std::string& about) {
  const Leader* leader = call.cluster.active_leader();
  EventLog::Filter wanted;
  wanted.after = call.target.after;
  wanted.since = call.target.since;
  wanted.notes = leader == nullptr;
  if (!about.empty()) {
    std::vector<std::string> resources;
    std::map<std::string, std::string> owners;
    if (leader != nullptr) {
      for (const auto& [name, resource] : leader->desired().resources()) {
        resources.push_back(name.value);
        for (const Instance* one : resource.instances_and_surplus())
          owners[one->name.value] = name.value;
      }
    }
    wanted.only = [about, resources, owners](const Event& event) {
      return is_about(event, about, resources, owners);
    };
  }
  EventsView view;
  view.set_source(call.events.source());
  view.set_last(to_number(call.events.last()));
  for (const LoggedEvent& event : call.events.list(wanted)) {
    EventRow& row = *view.add_events();
    row.set_sequence(to_number(event.sequence));
    row.set_time(wall_clock(event.at));
    row.set_host(event.host);
    row.set_kind(event.kind);
    row.set_subject(event.subject);
    row.set_message(event.message);
    row.set_id(event.process + "-" + std::to_string(event.number));
  }
  return view;
}

void get_events(const Call& call) {
  const EventsView view = list_events(call, call.target.subject);
  const bool may_wait =
      call.target.wait > Duration::zero() && call.cluster.active_leader() != nullptr;
  if (!view.events().empty() || !may_wait) return call.reply(view);
  // The body is left behind: it can have megabytes, and the timer outlives the connection.
  Call later{static_cast<const Dependencies&>(call), {}, call.target, call.answer};
  // All waiting clients wake at once, so they must not search the old events again.
  later.target.after = std::max(call.target.after, to_integer(view.last()));
  // The next event and the timeout both answer, and the second answer is ignored.
  const auto now = call.guard([later] { later.reply(list_events(later, later.target.subject)); });
  const std::uint64_t waiting = call.events.on_next(now);
  call.executor.after(call.target.wait, [&events = call.events, waiting, now] {
    events.forget(waiting);
    now();
  });
}

}  // namespace cierzo::api
