// The requests that only look: what happened, and all that is known of one thing.
#include <algorithm>
#include <utility>

#include "agent/api/handlers/describe.hpp"
#include "agent/api/handlers/status_view.hpp"
#include "agent/api/router.hpp"
#include "agent/proto/json.hpp"
#include "agent/runtime/clock.hpp"

namespace cierzo {
namespace {

constexpr int events_described = 10;  // The last ones.

api::ApiResponse events_response(std::string body) { return {200, std::move(body)}; }

}  // namespace

api::EventsView Requests::events_view(const api::Target& target) const {
  const Leader* leader = hooks_.leader();
  EventLog::Filter wanted;
  wanted.after = target.after;
  wanted.since = target.since;
  wanted.notes = leader == nullptr;
  if (!target.about.empty()) {
    std::vector<std::string> resources;
    if (leader != nullptr) {
      for (const auto& [name, resource] : leader->desired().resources()) {
        resources.push_back(name.value);
      }
    }
    wanted.only = [about = target.about, resources](const Event& event) {
      return is_about(event, about, resources);
    };
  }
  api::EventsView view;
  view.set_source(events_.source());
  view.set_last(api::to_number(events_.last()));
  for (const LoggedEvent& event : events_.list(wanted)) {
    using Clock = std::chrono::system_clock;
    api::EventRow& row = *view.add_events();
    row.set_sequence(api::to_number(event.sequence));
    row.set_time(
        wall_clock(Clock::time_point(std::chrono::duration_cast<Clock::duration>(event.at))));
    row.set_host(event.host);
    row.set_kind(event.kind);
    row.set_subject(event.subject);
    row.set_message(event.message);
    row.set_id(event.process + "-" + std::to_string(event.number));
  }
  return view;
}

void Requests::events(const api::Target& target, const api::Answer& answer) {
  api::EventsView view = events_view(target);
  if (!view.events().empty() || target.wait <= Duration::zero())
    return answer(events_response(api::to_json(view)));
  // What there is was looked through and is none of it. Anybody may wait, and all who do look again
  // at the same moment: they must not go through everything once more.
  api::Target fresh = target;
  fresh.after = std::max(target.after, api::to_integer(view.last()));
  // Whichever comes first: the answer may be given twice, the second does nothing.
  const auto now = [this, fresh, answer] {
    answer(events_response(api::to_json(events_view(fresh))));
  };
  const std::uint64_t waiting = events_.on_next(now);
  executor_.after(target.wait, [this, waiting, now] {
    events_.forget(waiting);
    now();
  });
}

void Requests::describe(Leader& leader, const api::Target& target, const api::Answer& answer) {
  const std::vector<HostFacts> hosts = hooks_.host_facts();
  const std::vector<ResourceStatus> status = leader.status();
  const ClusterState cluster = leader.cluster();
  const std::vector<api::ResourceRow> resources = resource_rows(status, hosts);
  const std::vector<api::HostRow> rows = hooks_.hosts();
  auto described = cierzo::describe({target.about, cluster, status, resources, rows});
  if (const auto* unknown = std::get_if<UnknownSubject>(&described)) {
    return answer(api::not_found("nothing here is called " + target.about, unknown->next));
  }
  auto& view = std::get<api::DescribeView>(described);
  auto& latest = *view.mutable_events();
  latest = events_view(target).events();
  latest.DeleteSubrange(0, std::max(0, latest.size() - events_described));
  answer(events_response(api::to_json(view)));
}

}  // namespace cierzo
