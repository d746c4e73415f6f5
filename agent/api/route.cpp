#include "agent/api/route.hpp"

#include <algorithm>

#include "manifests/number.hpp"

namespace cierzo::api {
namespace {

// Decodes "my%20web" to "my web". Returns nothing for an invalid escape.
std::optional<std::string> decode_percent(std::string_view text) {
  std::string out;
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '%') {
      out += text[i];
      continue;
    }
    if (i + 2 >= text.size()) return std::nullopt;
    const auto byte = manifests::parse_number<unsigned char>(text.substr(i + 1, 2), 16);
    if (!byte) return std::nullopt;
    out += static_cast<char>(*byte);
    i += 2;
  }
  return out;
}

Duration seconds_up_to(std::uint64_t value, Duration most) {
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(most).count();
  return std::chrono::seconds(std::min(value, static_cast<std::uint64_t>(seconds)));
}

// after=3&wait=10&since=1714557600&subject=myweb
std::optional<ApiResponse> read_query(std::string_view query, Target& target) {
  while (!query.empty()) {
    const std::string_view part = query.substr(0, query.find('&'));
    query.remove_prefix(std::min(query.size(), part.size() + 1));
    const std::size_t equals = std::min(part.find('='), part.size());
    const std::string_view key = part.substr(0, equals);
    const std::string_view text = part.substr(std::min(equals + 1, part.size()));
    const bool of_events = target.route->query == Query::events;
    const bool known = (key == "wait" && (of_events || target.route->query == Query::wait)) ||
                       (key == "after" && (of_events || target.route->query == Query::after)) ||
                       (of_events && (key == "since" || key == "subject"));
    if (!known) return usage("unknown parameter '" + std::string(key) + "'");
    if (key == "subject") {
      const auto about = decode_percent(text);
      if (!about) return usage("parameter 'subject': invalid percent-encoding");
      target.subject = *about;
      continue;
    }
    const auto value = manifests::parse_number<std::uint64_t>(text);
    if (!value) return usage("parameter '" + std::string(key) + "': must be a whole number");
    if (key == "after") target.after = *value;
    if (key == "since") target.since = seconds_up_to(*value, Duration::max());
    if (key == "wait") {
      target.wait = seconds_up_to(*value, of_events ? events_wait_max : exec_wait_max);
    }
  }
  return std::nullopt;
}

// A route's path around its parameter, such as "/v1/resources/", "{resource}" and "/stop".
struct Pattern {
  std::string_view prefix, parameter{}, suffix{};
};

Pattern pattern_of(std::string_view path) {
  const std::size_t open = path.find('{'), end = path.find('}') + 1;
  if (open == path.npos) return {path};
  return {path.substr(0, open), path.substr(open, end - open), path.substr(end)};
}

const char* missing_name(std::string_view parameter) {
  if (parameter == "{resource}") return "the resource name is missing";
  return parameter == "{instance}" ? "the instance name is missing" : "the name is missing";
}

}  // namespace

std::variant<Target, ApiResponse> match_route(std::span<const Route> routes,
                                              const std::string& method,
                                              const std::string& target) {
  const std::string path = target.substr(0, target.find('?'));
  std::string allowed_method, other_suffixes;
  for (const Route& route : routes) {
    const Pattern pattern = pattern_of(route.path);
    if (!path.starts_with(pattern.prefix)) continue;
    std::string_view rest = std::string_view(path).substr(pattern.prefix.size());
    Target found{&route};
    if (!pattern.parameter.empty()) {
      const auto encoded = pattern.parameter == "{name}" ? rest : rest.substr(0, rest.find('/'));
      found.name = decode_percent(encoded).value_or("");
      if (found.name.empty()) return usage(path + ": " + missing_name(pattern.parameter));
      rest.remove_prefix(encoded.size());
    }
    if (rest != pattern.suffix) {
      if (pattern.suffix.empty()) continue;
      other_suffixes.append(other_suffixes.empty() ? "" : ", ").append(pattern.suffix.substr(1));
    } else if (route.method != method) {
      allowed_method = route.method;
    } else {
      const auto query = std::string_view(target).substr(std::min(path.size() + 1, target.size()));
      if (auto error = read_query(query, found)) return *error;
      return found;
    }
  }
  if (!allowed_method.empty()) {
    return failure(405, method + " " + path + ": method not allowed", "use " + allowed_method);
  }
  return not_found(path + ": no such path", other_suffixes.empty()
                                                ? "see docs/reference/http-api.md"
                                                : "valid endings: " + other_suffixes);
}

}  // namespace cierzo::api
