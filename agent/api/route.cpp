#include "agent/api/route.hpp"

#include <algorithm>
#include <utility>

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
    const std::vector<QueryParameter> accepted = query_parameters(target.route->query);
    const auto known = std::ranges::find(accepted, key, &QueryParameter::name);
    if (known == accepted.end()) return usage("unknown parameter '" + std::string(key) + "'");
    if (known->type == "boolean") {
      if (text != "true" && text != "false")
        return usage("parameter '" + std::string(key) + "': must be true or false");
      if (key == "new_disks") target.new_disks = text == "true";
      if (key == "keep_disks") target.keep_disks = text == "true";
      if (key == "allow_restart") target.allow_restart = text == "true";
      if (key == "defer_restart") target.defer_restart = text == "true";
      if (key == "purge") target.purge = text == "true";
      continue;
    }
    if (key == "planned") {
      if (!text.empty() && !manifests::parse_number<std::uint32_t>(text))
        return usage("parameter 'planned': must be a revision, or empty for a new resource");
      target.planned = std::string(text);
      continue;
    }
    if (key == "subject") {
      const auto about = decode_percent(text);
      if (!about) return usage("parameter 'subject': invalid percent-encoding");
      target.subject = *about;
      continue;
    }
    const auto value = manifests::parse_number<std::uint64_t>(text);
    if (!value) return usage("parameter '" + std::string(key) + "': must be a whole number");
    if (key == "after") target.after = *value;
    if (key == "seconds") target.seconds = value;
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

std::vector<QueryParameter> query_parameters(Query query) {
  constexpr QueryParameter wait{"wait", "integer", "The time to wait, in seconds."},
      after{"after", "integer", "The number of the last item that the client has."},
      planned{"planned", "string",
              "Refuse the change unless the resource has this revision. Empty means that the "
              "resource must not exist."};
  switch (query) {
    case Query::none:
      break;
    case Query::wait:
      return {wait};
    case Query::after:
      return {after};
    case Query::seconds:
      return {{"seconds", "integer", "The length of the history. The default and limit is a day."}};
    case Query::events:
      return {after,
              wait,
              {"since", "integer", "The earliest time, in seconds since 1970."},
              {"subject", "string", "The name of a resource, an instance or a host."}};
    case Query::deletion:
      return {planned, {"purge", "boolean", "Erase the stateful disks instead of retaining them."}};
    case Query::manifest:
      return {planned,
              {"keep_disks", "boolean", "Refuse to discard a disk of a stateful VM."},
              {"new_disks", "boolean", "Allow a new image to replace the disk of a stateful VM."},
              {"allow_restart", "boolean",
               "Restart VMs with a declared maximum for a size that they cannot get live."},
              {"defer_restart", "boolean",
               "Restart no VM. A change that needs a restart waits for the next one."}};
  }
  return {};
}

std::variant<Target, ApiResponse> match_route(std::span<const Route> routes,
                                              const std::string& method,
                                              const std::string& target) {
  const std::string path = target.substr(0, target.find('?'));
  std::string allowed_method, other_suffixes;
  std::string_view last_path;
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
      // The methods of one path are neighbors in the table.
      if (pattern.suffix.empty() || std::exchange(last_path, route.path) == route.path) continue;
      other_suffixes.append(other_suffixes.empty() ? "" : ", ").append(pattern.suffix.substr(1));
    } else if (route.method != method) {
      allowed_method.append(allowed_method.empty() ? "" : " or ").append(route.method);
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
