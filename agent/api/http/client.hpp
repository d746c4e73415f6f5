// The HTTP client of agentctl. It blocks, is thread-safe, and opens one connection per request.
#pragma once

#include <string>
#include <variant>

#include "agent/proto/request.hpp"

namespace cierzo::api {

// The agent did not respond. `error` is one line, and `next` is a hint.
struct Unreachable {
  std::string error, next;
  bool sent = false;  // The request was sent completely, so it may have taken effect.
};

using Reply = std::variant<ApiResponse, Unreachable>;

// `deadline` covers the whole exchange, from connecting to the end of the response.
[[nodiscard]] Reply ask(const std::string& socket_path, const std::string& method,
                        const std::string& target, const std::string& body, Duration deadline);

}  // namespace cierzo::api
