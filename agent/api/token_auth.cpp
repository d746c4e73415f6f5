#include "agent/api/token_auth.hpp"

#include <algorithm>
#include <string_view>

#include "resources/common/digest.hpp"

namespace cierzo::api {
namespace {

// "[::1]:7480" -> "::1", "localhost:7480" -> "localhost"
std::string without_port(std::string_view host) {
  if (host.starts_with('[')) return std::string(host.substr(1, host.find(']') - 1));
  return std::string(host.substr(0, host.find(':')));
}

// Returns true for an IP literal, which DNS rebinding cannot affect.
bool is_address(const std::string& name) {
  const bool v6 = name.find(':') != name.npos;
  return !name.empty() &&
         name.find_first_not_of(v6 ? "0123456789abcdefABCDEF:." : "0123456789.") == name.npos;
}

bool is_own_host(const WebAccess& access, const std::string& host) {
  const std::string name = without_port(host);
  return is_address(name) || name == "localhost" ||
         std::find(access.names.begin(), access.names.end(), name) != access.names.end();
}

}  // namespace

void TokenTable::replace(std::vector<ApiToken> tokens) {
  const std::lock_guard lock(mutex_);
  tokens_ = std::move(tokens);
}

// The time that the comparison of digests takes says nothing about the secrets.
std::optional<ApiToken> TokenTable::find(std::string_view secret) const {
  const std::string digest = sha256(secret);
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
  const std::string hint =
      "send the header 'Authorization: Bearer TOKEN'; to get a token, run: agentctl token create";
  if (request.authorization.empty()) {
    // Without a token only GET is allowed, because any web page can make a browser send a POST.
    if (access.open && request.method == "GET" && needed == Role::reader)
      return Identity{Role::reader, "anonymous"};
    return failure(401, "a token is required", hint);
  }
  constexpr std::string_view bearer = "Bearer ";
  const auto token = access.tokens != nullptr && request.authorization.starts_with(bearer)
                         ? access.tokens->find(request.authorization.substr(bearer.size()))
                         : std::nullopt;
  if (!token) return failure(401, "invalid token", hint);
  const std::string user = "token " + token->name;
  if (token->has_expired(now)) return failure(401, user + " has expired", hint);
  const std::string refused = user + " may not " + request.method + " " + request.target;
  if (role_named(token->role) < needed)
    return failure(403, refused + ": this requires the role " + role_name(needed), hint);
  // The live view shows every resource, and does not pass the Router.
  if (target != nullptr && target->route->path == live_path && !token->resources.empty())
    return failure(403, refused + ": it is limited to some resources", "use GET /v1/status");
  return Identity{role_named(token->role), user, {}, token->sha256, token->resources};
}

}  // namespace cierzo::api
