// One request of the control socket and its answer, as values: what the server (server.hpp) hands
// to the agent, what travels to the leader where only it can answer (Forward in
// agent/proto/messages.hpp), and what the client (client.hpp) sends. Bodies are the JSON of
// api.proto.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "resources/common/ids.hpp"

namespace cierzo::api {

struct ApiRequest {
  std::string method;  // GET POST DELETE
  std::string target;  // "/v1/events?after=3&wait=10"
  std::string body;
  std::uint32_t uid = 0, gid = 0;  // Of the process at the other end, as the kernel knows them.
  std::string user{};  // Who that is; of what was forwarded also where: "alice on node2"
};

// Statuses: 200; 400 usage; 403 not with this role; 404 unknown; 405 wrong method; 409 refused; 413
// too large; 429 too many connections; 503 no leader; 504 the outcome is not known. Every one but
// 200 has an ErrorView as its body.
struct ApiResponse {
  int status = 200;
  std::string body;
  std::string type = "application/json";  // Of the body. Only JSON comes from other hosts.
};

// To be called once, on the thread of the io_context, now or later; later calls do nothing, and so
// does a call after the client or the server has gone.
using Answer = std::function<void(ApiResponse)>;
using Handler = std::function<void(ApiRequest, Answer)>;

// The path table of the API, in one place.
enum class Route {
  status,        // GET /v1/status
  hosts,         // GET /v1/hosts
  members,       // POST /v1/hosts/change   HostChange -> ApplyAnswer
  drain,         // POST /v1/hosts/drain    DrainRequest -> DrainView
  rebalance,     // POST /v1/rebalance      RebalanceRequest -> RebalanceView
  maintenance,   // POST /v1/maintenance    MaintenanceRequest -> ApplyAnswer
  hand_over,     // POST /v1/leader/handover  HandOverRequest -> ApplyAnswer
  events,        // GET /v1/events?after=N&wait=SECONDS&since=UNIX-TIME&about=NAME
  types,         // GET /v1/types
  version,       // GET /v1/version
  health,        // GET /v1/health, /health VersionView; 503 where this host is not well
  plan,          // POST /v1/plan           ApplyRequest -> PlanView
  apply,         // POST /v1/apply          ApplyRequest -> ApplyAnswer
  stop,          // POST /v1/resources/NAME/stop
  start,         // POST /v1/resources/NAME/start
  scale,         // POST /v1/resources/NAME/scale   ScaleRequest -> ApplyAnswer
  reset,         // POST /v1/resources/NAME/reset   ResetRequest -> ApplyAnswer
  outputs,       // GET /v1/resources/NAME/outputs  OutputsView
  images,        // GET /v1/images  ImagesView
  history,       // GET /v1/resources/NAME/history  HistoryView
  backup,        // GET /v1/backup  BackupView
  confirm_lost,  // POST /v1/confirm-lost  ConfirmRequest -> ConfirmView
  recover,       // POST /v1/site/recover  RecoverRequest -> RecoverView
  timing,        // GET /v1/site/timing    TimingView
  set_timing,    // POST /v1/site/timing   TimingView -> ApplyAnswer
  invite,        // POST /v1/site/invite   InviteRequest -> InviteView
  join,          // POST /v1/site/join     JoinRequest -> JoinView
  remove,        // DELETE /v1/resources/NAME
  describe,      // GET /v1/describe/NAME   DescribeView
  exec,          // POST /v1/instances/NAME/exec?wait=SECONDS  ExecRequest -> ExecView
  logs,          // POST /v1/instances/NAME/logs     LogsRequest -> LogsView
  console,       // POST /v1/instances/NAME/console  ConsoleRequest -> ConsoleView
  disks,         // GET /v1/disks  DisksView
  restore_disk,  // POST /v1/disks/restore  DiskRequest -> ApplyAnswer
  purge_disk,    // POST /v1/disks/purge    DiskRequest -> ApplyAnswer
  abandon_disk,  // POST /v1/disks/abandon  DiskRequest -> ApplyAnswer
  // For browsers and Prometheus: page/page.hpp, prometheus.hpp, event_stream.hpp.
  page,     // GET /
  metrics,  // GET /metrics
  live,     // GET /v1/live: server-sent events, over TCP only
};

// About one instance, and answered by the host that has it.
[[nodiscard]] constexpr bool is_of_guest(Route route) {
  return route == Route::exec || route == Route::logs || route == Route::console ||
         route == Route::purge_disk;
}

inline constexpr Duration events_wait_max = std::chrono::seconds(30);
inline constexpr Duration exec_wait_max = std::chrono::minutes(10);

struct Target {
  Route route = Route::status;
  ResourceName name;        // Of what is under /v1/resources.
  std::uint64_t after = 0;  // Of events.
  Duration wait{};          // Of events, at most events_wait_max; of exec, the command's limit.
  InstanceName instance{};  // Of exec, logs and console.
  std::string about{};      // Of describe; of events: only what is about it.
  Duration since{};         // Of events: only later ones; since 1970.
};

// What a request asks for, or the answer that refuses it: 404 for a path that is none, 405 for a
// method that this path does not have, 400 for a query it does not know. Pure.
[[nodiscard]] std::variant<Target, ApiResponse> parse_target(const std::string& method,
                                                             const std::string& target);

// Returns a response with an ErrorView.
[[nodiscard]] ApiResponse failure(int status, const std::string& error, const std::string& next,
                                  const std::vector<std::string>& mistakes = {});

// The answers that every handler needs. `next` is what to do about it.
[[nodiscard]] ApiResponse usage(const std::string& error, const std::string& next = {});
[[nodiscard]] ApiResponse not_found(const std::string& error, const std::string& next = {});
[[nodiscard]] ApiResponse refused(const std::string& error, std::vector<std::string> mistakes,
                                  const std::string& next = {});
// 503: "the guard does not run", and what to do about it.
[[nodiscard]] ApiResponse unwell(const std::string& error, const std::string& next);
// `who_is_missing`: "1 of 3 voters reachable, 2 needed; missing: node2, node3"
[[nodiscard]] ApiResponse no_leader(const std::string& who_is_missing);
// It may have been done. `why`: "the leader has not answered"
[[nodiscard]] ApiResponse outcome_unknown(const std::string& why);

}  // namespace cierzo::api
