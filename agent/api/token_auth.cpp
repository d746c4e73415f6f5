#include "agent/api/token_auth.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <fstream>
#include <sstream>
#include <stdexcept>
#include <string_view>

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

// Compares in constant time.
bool equals_constant_time(std::string_view a, std::string_view b) {
  if (a.size() != b.size()) return false;
  unsigned difference = 0;
  for (std::size_t i = 0; i < a.size(); ++i) {
    difference |= static_cast<unsigned char>(a[i]) ^ static_cast<unsigned char>(b[i]);
  }
  return difference == 0;
}

Role role_of(const WebAccess& access, const std::string& authorization) {
  constexpr std::string_view bearer = "Bearer ";
  Role role = access.open && authorization.empty() ? Role::reader : Role::none;
  if (!authorization.starts_with(bearer)) return role;
  const std::string_view given = std::string_view(authorization).substr(bearer.size());
  for (const Token& token : access.tokens) {
    if (equals_constant_time(token.secret, given)) role = std::max(role, token.role);
  }
  return role;
}

}  // namespace

std::optional<ApiResponse> refusal(const WebAccess& access, const WebRequest& request) {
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
  if (target != nullptr && target->route->path == page_path)
    return std::nullopt;  // The page itself contains no data.
  Role needed = target != nullptr ? target->route->role : Role::reader;
  const Role role = role_of(access, request.authorization);
  const bool anonymous = request.authorization.empty();
  // Without a token only GET is allowed, because any web page can make a browser send a POST.
  if (anonymous && request.method != "GET") needed = std::max(needed, Role::operating);
  if (role >= needed) return std::nullopt;
  if (needed == Role::owner) {
    return failure(403, request.target + " is not available over TCP",
                   "run agentctl as root on that host");
  }
  const std::string header =
      "send the header 'Authorization: Bearer TOKEN' with a token from http.tokens";
  if (role == Role::none || anonymous) {
    return failure(401, anonymous ? "a token is required" : "invalid token", header);
  }
  return failure(403, "a reader token may not " + request.method + " " + request.target, header);
}

std::vector<Token> read_tokens(const std::string& path) {
  struct stat found {};
  std::ifstream file(path);
  if (!file || ::stat(path.c_str(), &found) != 0) {
    throw std::runtime_error(path + " cannot be read; it must have lines such as 'reader SECRET'");
  }
  if ((found.st_mode & (S_IRWXG | S_IRWXO)) != 0) {
    throw std::runtime_error(path + " is accessible to other users; run: chmod 600 " + path);
  }
  std::vector<Token> tokens;
  std::string line;
  for (int number = 1; std::getline(file, line); ++number) {
    std::istringstream words(line.substr(0, line.find('#')));
    std::string role, secret, more;
    if (!(words >> role)) continue;
    words >> secret >> more;
    const std::string at = path + ":" + std::to_string(number) + ": ";
    if ((role != "reader" && role != "operator") || secret.empty() || !more.empty()) {
      throw std::runtime_error(at + "must be 'reader SECRET' or 'operator SECRET'");
    }
    if (secret.size() < token_length_min) {
      throw std::runtime_error(at +
                               "the secret is too short; generate one with: openssl rand -hex 32");
    }
    tokens.push_back({role == "reader" ? Role::reader : Role::operating, secret});
  }
  if (tokens.empty()) throw std::runtime_error(path + " contains no tokens");
  return tokens;
}

}  // namespace cierzo::api
