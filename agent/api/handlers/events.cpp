// The requests that only look: what happened, and all that is known of one thing.
#include <algorithm>
#include <utility>

#include "agent/api/handlers/describe.hpp"
#include "agent/api/handlers/status_view.hpp"
#include "agent/api/router.hpp"
#include "agent/proto/json.hpp"

namespace cierzo {
namespace {

constexpr std::size_t events_described = 10;  // The last ones.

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
    wanted.only = [about = target.about, resources](const api::EventRow& event) {
      return is_about(event, about, resources);
    };
  }
  return events_.list(wanted);
}

void Requests::events(const api::Target& target, const api::Answer& answer) {
  api::EventsView view = events_view(target);
  if (!view.events.empty() || target.wait <= Duration::zero())
    return answer(events_response(api::to_json(view)));
  // What there is was looked through and is none of it. Anybody may wait, and all who do look again
  // at the same moment: they must not go through everything once more.
  api::Target fresh = target;
  fresh.after = std::max(target.after, view.last);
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
  view.events = events_view(target).events;
  if (view.events.size() > events_described) {
    view.events.erase(view.events.begin(), view.events.end() - events_described);
  }
  answer(events_response(api::to_json(view)));
}

}  // namespace cierzo
