// A route of the API, and the matching of requests to routes. route_table.hpp has the routes. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include <functional>
#include "agent/proto/request.hpp"
#include "resources/common/ids.hpp"

namespace google::protobuf {
class Message;
}
namespace cierzo {
class Leader;
}

namespace cierzo::api {

struct Call;
struct InstanceHost;
using Located = std::function<void(const InstanceHost&)>;

// Where the handler of a route runs.
enum class ServedBy {
  any_host,         // On the host that receives the request.
  leader,           // On the leader. Without one the request is refused. (rule 21: no quorum)
  leader_or_local,  // On the leader, or on the receiving host while there is no leader.
  instance_host,    // On the host that the leader finds with Route::locate.
};

// A route that mutates must never run twice for one request. It is not retried after a change of
// leader, it must begin in time (rule 10: leader lease check), and it waits for pending writes to
// the catalog.
enum class Mutates : bool { no, yes };

// The query parameters that a route accepts. query_parameters() describes them.
enum class Query {
  none,
  wait,  // At most exec_wait_max.
  after,
  seconds,
  events,  // The wait is at most events_wait_max.
  deletion,
  manifest,
  // The following are fields of the route's request; see Route::has_request_in_target().
  dry_run,
  force,
  request_id,
  backups,
  backup_deletion,
  disk_deletion,
  image_deletion,
  snapshot_deletion,
  invitations,
};

struct QueryParameter {
  std::string_view name;
  std::string_view type;  // "integer", "boolean" or "string", as in JSON Schema.
  std::string_view summary;
};
[[nodiscard]] std::vector<QueryParameter> query_parameters(Query query);

// What a request is about. It decides whether a token that is limited to resources may send it.
enum class Scope {
  cluster,   // No limited token may.
  any,       // Every token may. The response is about no resource, or the handler filters it.
  resource,  // The parameter of the path names a resource.
  instance,  // The parameter names an instance.
  // The parameter names an instance, and the student who has its seat may send the request too.
  console,
  job,  // The parameter names a job.
};

// What the audit log records.
enum class Audit {
  if_mutating,  // The request and its result, if the route mutates.
  always,       // The same for a read, such as one that enters a guest or returns a secret.
  changes,      // The resources that the response names, because the request is a manifest.
  console,      // Only the opening and the closing of a session.
};

// The body of a request or a response: a message of api.proto, a media type, or neither.
struct BodyType {
  const google::protobuf::Message& (*prototype)() = nullptr;
  std::string_view media_type{};

  // Returns the name of the message, the media type, or an empty string.
  [[nodiscard]] std::string_view name() const;
};

// See adapt and unparsed in call.hpp.
struct RouteHandler {
  // `leader` is null unless the handler runs on the leader.
  void (*run)(const Call& call, Leader* leader) = nullptr;
  BodyType request{}, response{};
  bool parses_body = false;  // The handler takes the body as it was sent.
};

struct Route {
  std::string_view method;
  // The path may have a parameter: {name} for all the rest, or another word for one segment. A
  // second parameter must end the path.
  std::string_view path;
  std::string_view summary;  // One line for docs/reference/http-api.md.
  Role role;
  ServedBy served_by;
  Mutates mutates;
  RouteHandler handler;
  Scope scope = Scope::cluster;
  Query query = Query::none;
  Audit audit = Audit::if_mutating;
  // For instance_host: calls `then` with the host, now or later, or answers the call itself.
  void (*locate)(const Call& call, Leader& leader, const Located& then) = nullptr;

  // Returns the method and the path, such as "GET /v1/jobs/{job}".
  [[nodiscard]] std::string name() const { return std::string(method).append(" ").append(path); }
  // A GET or a DELETE has no body, so the parameters of its path and its query fill its request.
  [[nodiscard]] bool has_request_in_target() const {
    return handler.request.prototype != nullptr && (method == "GET" || method == "DELETE");
  }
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
  std::string name{};  // The first parameter of the path, decoded.
  Duration wait{};
  std::uint64_t after = 0;
  Duration since{};  // Since 1970.
  std::string subject{};
  std::optional<std::uint64_t> seconds{};
  std::optional<std::string> planned{};  // As in Declarations::planned.
  bool new_disks = false, keep_disks = false, allow_restart = false, purge = false, confirm = false;
  bool defer_restart = false, undeclared = false;
  // All parameters of the path and the query, decoded, for Route::has_request_in_target().
  std::vector<std::pair<std::string, std::string>> fields{};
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
