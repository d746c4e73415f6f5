// Who may do what over TCP, where the kernel does not say who asks: readers by the address they
// come to, everybody else by a token. Pure but for read_tokens().
//
// A browser on this host is not its user: pages of others make it ask, too. So a request must name
// this host as people do (no name that somebody else's DNS gives to 127.0.0.1), come from this
// host's own page if it comes from one, and carry a token if it changes anything; browsers send
// none by themselves.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "agent/api/authorization.hpp"
#include "agent/proto/request.hpp"

namespace cierzo::api {

struct Token {
  Role role = Role::none;  // reader or operating
  std::string secret;
};

struct WebAccess {
  bool open = false;               // Readers need no token: only this host can reach it.
  std::vector<Token> tokens;       // Never logged.
  std::vector<std::string> names;  // Beside addresses and localhost: what people call this host.
};

// The headers that matter, empty where there is none.
struct WebRequest {
  std::string method, target;
  std::string host, origin, authorization;
  std::string fetch_site, fetch_mode;  // Sec-Fetch-*, which no page can forge.
};

// Why it is not answered; none: it is.
[[nodiscard]] std::optional<ApiResponse> refusal(const WebAccess& access,
                                                 const WebRequest& request);

// "reader SECRET" or "operator SECRET" a line, # begins a comment. Throws std::runtime_error with a
// sentence where the file cannot be read, others may read it, or it is something else.
[[nodiscard]] std::vector<Token> read_tokens(const std::string& path);
inline constexpr std::size_t token_length_min = 16;  // Characters.

}  // namespace cierzo::api
