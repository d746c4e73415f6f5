#include "agent/api/token_auth.hpp"

#include <algorithm>
#include <string_view>

#include "agent/api/access/seats.hpp"
#include "resources/common/digest.hpp"

namespace cierzo::api {
namespace {

constexpr const char* token_hint =
    "log in, or send the header 'Authorization: Bearer TOKEN'; to get a token, run: agentctl token "
    "create";

// "[::1]:7480" -> "::1", "localhost:7480" -> "localhost"
std::string without_port(std::string_view host) {
  if (host.starts_with('[')) return std::string(host.substr(1, host.find(']') - 1));
  return std::string(host.substr(0, host.find(':')));
}

// Returns true for an IP literal, which DNS rebinding cannot affect.
bool is_address(const std::string& name) {
  const bool v6 = name.contains(':');
  return !name.empty() &&
         name.find_first_not_of(v6 ? "0123456789abcdefABCDEF:." : "0123456789.") == name.npos;
}

bool is_own_host(const WebAccess& access, const std::string& host) {
  // A rebound name would fail the browser's check of the certificate, and find nothing to read.
  if (access.has_tls && !access.open) return true;
  const std::string name = without_port(host);
  return is_address(name) || name == "localhost" ||
         std::find(access.names.begin(), access.names.end(), name) != access.names.end();
}

// `digest` is the SHA-256 of the secret of a session or an API token.
Authorization find_bearer(const WebAccess& access, const std::string& digest, std::int64_t now) {
  if (auto owner = access.sessions ? access.sessions->find(digest) : std::nullopt) return *owner;
  const auto token = access.tokens ? access.tokens->find(digest) : std::nullopt;
  if (!token) return failure(401, "the token is invalid, or its session has ended", token_hint);
  const std::string user = "token " + token->name;
  if (token->has_expired(now)) return failure(401, user + " has expired", token_hint);
  return Identity{role_named(token->role), user, {}, token->sha256, token->resources};
}

}  // namespace

void TokenTable::replace(std::vector<ApiToken> tokens) {
  const std::lock_guard lock(mutex_);
  tokens_ = std::move(tokens);
}

// The time that the comparison of digests takes says nothing about the secrets.
std::optional<ApiToken> TokenTable::find(const std::string& digest) const {
  const std::lock_guard lock(mutex_);
  const auto found = std::ranges::find(tokens_, digest, &ApiToken::sha256);
  return found == tokens_.end() ? std::nullopt : std::optional(*found);
}

Authorization authorize(const WebAccess& access, const WebRequest& request, std::int64_t now) {
  if (!is_own_host(access, request.host)) {
    return failure(421, "'" + without_port(request.host) + "' is not a known name of this host",
                   "use the IP address, or add the name to http.names in agentd.yaml");
  }
  const std::size_t scheme = request.origin.find("://");
  const bool foreign =
      !request.origin.empty() &&
      (scheme == request.origin.npos || request.origin.substr(scheme + 3) != request.host);
  const bool embedded = request.fetch_site == "cross-site" && request.fetch_mode != "navigate";
  if (foreign || embedded) return failure(403, "cross-origin requests are not allowed", "");

  const auto parsed = parse_target(request.method, request.target);
  const auto* target = std::get_if<Target>(&parsed);
  if (target != nullptr && is_asset(*target->route))
    return Identity{Role::none};  // The page itself contains no data.
  const Role needed = target != nullptr ? target->route->role : Role::reader;
  if (needed == Role::none) return Identity{Role::none, "anonymous"};
  if (request.authorization.empty()) {
    // Without a token only GET is allowed, because any web page can make a browser send a POST.
    // A GET with a request makes a host contact a backup repository, so it counts as a POST.
    const bool has_request = target != nullptr && target->route->has_request_in_target();
    if (access.open && request.method == "GET" && !has_request && needed <= Role::reader)
      return Identity{Role::reader, "anonymous"};
    return failure(401, "a login or a token is required", token_hint);
  }
  constexpr std::string_view bearer = "Bearer ";
  if (!request.authorization.starts_with(bearer)) return failure(401, "invalid token", token_hint);
  Authorization found =
      find_bearer(access, sha256(request.authorization.substr(bearer.size())), now);
  const auto* client = std::get_if<Identity>(&found);
  if (client == nullptr) return found;
  // The leader decides whether the VM is the seat's own.
  if (client->role == Role::seat && target != nullptr && is_console_route(*target->route))
    return found;
  const std::string refused = client->user + " may not " + request.method + " " + request.target;
  if (client->role < needed) {
    return failure(403, refused + ": this requires the role " + role_name(needed),
                   client->session.empty() ? token_hint : "log in as a user who has that role");
  }
  // The live view shows every resource, and does not pass the Router.
  if (target != nullptr && target->route->path == live_path && !client->resources.empty())
    return failure(403, refused + ": it is limited to some resources", "use GET /v1/status");
  return found;
}

}  // namespace cierzo::api
