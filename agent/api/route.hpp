// A route of the API, and the matching of requests to routes. route_table.hpp has the routes. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "agent/proto/request.hpp"
#include "resources/common/ids.hpp"

namespace cierzo {
class Leader;
}

namespace cierzo::api {

struct Call;
struct InstanceHost;

// Where the handler of a route runs.
enum class ServedBy {
  any_host,         // On the host that receives the request.
  leader,           // On the leader. Without one the request is refused. (rule 21)
  leader_or_local,  // On the leader, or on the receiving host while there is no leader.
  instance_host,    // On the host that the leader finds with Route::locate.
};

// A route that mutates must never run twice for one request. It is not retried after a change of
// leader, it must begin in time (rule 10), and it waits for pending writes to the catalog.
enum class Mutates : bool { no, yes };

// The query parameters that a route accepts.
enum class Query {
  none,
  wait,      // wait=SECONDS, at most exec_wait_max
  after,     // after=N
  seconds,   // seconds=N
  events,    // after=N, since=UNIX-TIME, subject=NAME, and wait=SECONDS, at most events_wait_max
  planned,   // planned=REVISION
  manifest,  // planned=REVISION, and new_disks, keep_disks and allow_restart, each true or false
};

struct QueryParameter {
  std::string_view name;
  std::string_view type;  // "integer", "boolean" or "string", as in JSON Schema.
  std::string_view summary;
};
[[nodiscard]] std::vector<QueryParameter> query_parameters(Query query);

struct Route {
  std::string_view method;
  // It may have one parameter: {name} for all the rest, or another word for one segment.
  std::string_view path;
  std::string_view summary;  // One line for docs/reference/http-api.md.
  Role role;
  ServedBy served_by;
  Mutates mutates;
  // `leader` is null unless the handler runs on the leader. See adapt() in call.hpp.
  void (*handler)(const Call& call, Leader* leader);
  Query query = Query::none;
  // For instance_host: finds the host, or answers the call itself and returns nothing.
  std::optional<InstanceHost> (*locate)(const Call& call, Leader& leader) = nullptr;
};

// The HTTP server treats these routes specially.
inline constexpr std::string_view page_path = "/", asset_path = "/ui/{file}",
                                  live_path = "/v1/live";

// Whether the route returns a file of the web console. Those contain no data and need no token.
[[nodiscard]] constexpr bool is_asset(const Route& route) {
  return route.path == page_path || route.path == asset_path;
}

// A matched route and the parameters of the request.
struct Target {
  const Route* route = nullptr;
  std::string name{};  // The parameter of the path, decoded.
  Duration wait{};
  std::uint64_t after = 0;
  Duration since{};  // Since 1970.
  std::string subject{};
  std::optional<std::uint64_t> seconds{};
  std::optional<std::string> planned{};  // As in Declarations::planned.
  bool new_disks = false, keep_disks = false, allow_restart = false;
};

// Returns the matching route, or the response that refuses the request: 404 for an unknown path,
// 405 for a method that the path does not have, 400 for an invalid parameter.
[[nodiscard]] std::variant<Target, ApiResponse> match_route(std::span<const Route> routes,
                                                            const std::string& method,
                                                            const std::string& target);

// The same for the routes of the API. It is defined in router.cpp, because it links all handlers.
[[nodiscard]] std::variant<Target, ApiResponse> parse_target(const std::string& method,
                                                             const std::string& target);

}  // namespace cierzo::api
