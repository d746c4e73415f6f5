// Raises the format level of the cluster. (rule 38: format levels)
#include <algorithm>

#include "agent/api/handlers/changes.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/hosts_view.hpp"

namespace cierzo::api {
namespace {

// Returns the raise to store. It answers the call instead if there is none or a host holds it back.
std::optional<FormatLevelView> check_format_raise(const Call& call, std::uint32_t wanted) {
  const std::vector<HostRow> hosts = call.cluster.host_rows();
  const std::uint32_t level = election::format_level(call.cluster.committed());
  if (wanted == 0) {
    // A level that only some hosts support is refused below, with the names of the others.
    const bool is_offered = std::ranges::any_of(
        hosts, [level](const HostRow& host) { return host.highest_format_level() > level; });
    wanted = std::max(common_format_level(hosts), is_offered ? level + 1 : level);
  }
  FormatLevelView view;
  view.set_previous_format_level(level);
  view.set_format_level(std::max(level, wanted));
  if (wanted <= level) return call.finish({200, to_json(view)});
  std::vector<std::string> errors;
  for (const HostRow& host : hosts) {
    if (host.highest_format_level() >= wanted) continue;
    errors.push_back(host.highest_format_level() == 0
                         ? host.name() + " is not online, or has not reported its release yet"
                         : host.name() + " runs Cierzo " + host.version() +
                               ", whose highest level is " +
                               std::to_string(host.highest_format_level()));
  }
  if (!errors.empty()) {
    return call.finish(refused("the format level was not raised to " + std::to_string(wanted),
                               errors,
                               "upgrade these hosts and bring them online, or remove them"));
  }
  return view;
}

void store_format_raise(const Call& call, std::uint32_t wanted) {
  const auto view = check_format_raise(call, wanted);
  if (!view) return;
  Call logged = call;
  logged.answer = [call, wanted](const ApiResponse& response) {
    if (response.status == 200) {
      call.events.add("members", call.host.config().name,
                      "the format level was raised to " + std::to_string(wanted) +
                          " (requested by " + call.request.user + ")");
    }
    call.answer(response);
  };
  store_changes(logged, {{election::format_level_key, std::to_string(wanted)}}, to_json(*view));
}

}  // namespace

void raise_format_level(const Call& call, const FormatLevelRequest& request) {
  const auto view = check_format_raise(call, request.format_level());
  if (!view) return;
  if (request.dry_run()) return call.reply(*view);
  // A host counts as online for one leader lease after its last answer. A host that passes the
  // check again after that time has therefore answered since the request. The additional heartbeat
  // interval allows for an answer that was already on its way.
  const election::Timing timing = call.cluster.timing();
  const Duration wait = timing.leader_lease + timing.heartbeat;
  const auto store = [call, wanted = view->format_level()](Leader&) {
    store_format_raise(call, wanted);
  };
  call.executor.after(
      wait, call.guard(on_same_leader(call, call.executor.now() + wait + planning_limit, store)));
}

}  // namespace cierzo::api
