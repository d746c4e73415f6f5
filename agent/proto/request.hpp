// A request of the API and its response, as values. The HTTP client and server exchange them, and
// agents forward them to each other. The bodies are the JSON of the messages in api.proto.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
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

inline constexpr int status_unavailable = 503, status_outcome_unknown = 504;

inline constexpr Duration events_wait_max = std::chrono::seconds(30);
inline constexpr Duration exec_wait_max = std::chrono::minutes(10);

// Returns a response with an ErrorView.
[[nodiscard]] ApiResponse failure(int status, const std::string& error, const std::string& next,
                                  const std::vector<std::string>& errors = {});

// The answers that every handler needs. `next` is what to do about it.
[[nodiscard]] ApiResponse usage(const std::string& error, const std::string& next = {});
[[nodiscard]] ApiResponse not_found(const std::string& error, const std::string& next = {});
[[nodiscard]] ApiResponse refused(const std::string& error, std::vector<std::string> errors,
                                  const std::string& next = {});
// `who_is_missing`: "1 of 3 voters reachable, 2 needed; missing: node2, node3"
[[nodiscard]] ApiResponse no_leader(const std::string& who_is_missing);
// It may have been done. `why`: "the leader has not answered"
[[nodiscard]] ApiResponse outcome_unknown(const std::string& why);

}  // namespace cierzo::api
