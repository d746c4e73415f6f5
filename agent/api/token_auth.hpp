// Authorization over TCP. Clients need a token, except for reads on a loopback listener without
// tokens. Pure except for read_tokens().
//
// Any web page can make a browser on this host send requests. Therefore the Host header must name
// this host (against DNS rebinding), the origin must be this host's own page, and a change needs a
// token, which browsers never add by themselves.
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
  bool open = false;               // Readers need no token, because the listener is on loopback.
  std::vector<Token> tokens;       // Never logged.
  std::vector<std::string> names;  // Accepted host names besides IP addresses and localhost.
};

// The request line and the relevant headers. A missing header is empty.
struct WebRequest {
  std::string method, target;
  std::string host, origin, authorization;
  std::string fetch_site, fetch_mode;  // Sec-Fetch-*, which no page can forge.
};

// Returns the response that refuses the request, or nothing if it is authorized.
[[nodiscard]] std::optional<ApiResponse> refusal(const WebAccess& access,
                                                 const WebRequest& request);

// Reads lines of the form "reader SECRET" or "operator SECRET"; # starts a comment. Throws
// std::runtime_error if the file is unreadable, invalid or accessible to other users.
[[nodiscard]] std::vector<Token> read_tokens(const std::string& path);
inline constexpr std::size_t token_length_min = 16;  // Characters.

}  // namespace cierzo::api
