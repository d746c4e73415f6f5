#include "agent/proto/routes.hpp"

#include <algorithm>
#include <charconv>
#include <optional>
#include <string_view>
#include <utility>

#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"

namespace cierzo::api {
namespace {

struct Fixed {
  std::string_view method, path;
  Route route;
};
constexpr Fixed fixed[] = {
    {"GET", "/v1/status", Route::status},
    {"GET", "/v1/hosts", Route::hosts},
    {"GET", "/v1/events", Route::events},
    {"GET", "/v1/types", Route::types},
    {"GET", "/v1/version", Route::version},
    {"GET", "/v1/health", Route::health},
    {"GET", "/health", Route::health},
    {"GET", "/", Route::page},
    {"GET", "/metrics", Route::metrics},
    {"GET", "/v1/live", Route::live},
    {"GET", "/v1/images", Route::images},
    {"GET", "/v1/disks", Route::disks},
    {"POST", "/v1/disks/restore", Route::restore_disk},
    {"POST", "/v1/disks/purge", Route::purge_disk},
    {"POST", "/v1/disks/abandon", Route::abandon_disk},
    {"POST", "/v1/plan", Route::plan},
    {"POST", "/v1/apply", Route::apply},
    {"POST", "/v1/confirm-lost", Route::confirm_lost},
    {"POST", "/v1/hosts/change", Route::members},
    {"POST", "/v1/site/recover", Route::recover},
    {"POST", "/v1/hosts/drain", Route::drain},
    {"POST", "/v1/rebalance", Route::rebalance},
    {"POST", "/v1/maintenance", Route::maintenance},
    {"POST", "/v1/leader/handover", Route::hand_over},
    {"GET", "/v1/backup", Route::backup},
    {"GET", "/v1/site/timing", Route::timing},
    {"POST", "/v1/site/timing", Route::set_timing},
    {"POST", "/v1/site/invite", Route::invite},
    {"POST", "/v1/site/join", Route::join},
};

std::optional<unsigned> hex(char c) {
  if (c >= '0' && c <= '9') return static_cast<unsigned>(c - '0');
  if (c >= 'a' && c <= 'f') return static_cast<unsigned>(c - 'a' + 10);
  if (c >= 'A' && c <= 'F') return static_cast<unsigned>(c - 'A' + 10);
  return std::nullopt;
}

// "my%20web" -> "my web"; none where a percent sign is not followed by two hexadecimal digits.
std::optional<std::string> decode_percent(std::string_view text) {
  std::string out;
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '%') {
      out += text[i];
      continue;
    }
    if (i + 2 >= text.size()) return std::nullopt;
    const auto high = hex(text[i + 1]), low = hex(text[i + 2]);
    if (!high || !low) return std::nullopt;
    out += static_cast<char>(*high * 16 + *low);
    i += 2;
  }
  return out;
}

std::optional<std::uint64_t> number(std::string_view text) {
  std::uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc{} || end != text.data() + text.size()) return std::nullopt;
  return value;
}

std::variant<Target, ApiResponse> wrong_method(const std::string& method, std::string_view path,
                                               std::string_view right) {
  return failure(405, method + " " + std::string(path) + ": not allowed",
                 "use " + std::string(right));
}

struct ResourceVerb {
  std::string_view verb, method;
  Route route;
};
constexpr ResourceVerb resource_verbs[] = {
    {"stop", "POST", Route::stop},      {"start", "POST", Route::start},
    {"scale", "POST", Route::scale},    {"reset", "POST", Route::reset},
    {"outputs", "GET", Route::outputs}, {"history", "GET", Route::history}};

// /v1/resources/NAME, /v1/resources/NAME/stop, ...
std::variant<Target, ApiResponse> resource_target(const std::string& method, std::string_view path,
                                                  std::string_view rest) {
  const std::size_t slash = rest.find('/');
  const std::optional<std::string> name = decode_percent(rest.substr(0, slash));
  const std::string_view verb = slash == rest.npos ? "" : rest.substr(slash + 1);
  if (!name || name->empty()) return usage(std::string(path) + ": no name of a resource");
  Target target;
  target.name = ResourceName{*name};
  if (slash == rest.npos) {
    if (method != "DELETE") return wrong_method(method, path, "DELETE");
    target.route = Route::remove;
    return target;
  }
  const auto* known = std::find_if(std::begin(resource_verbs), std::end(resource_verbs),
                                   [&](const ResourceVerb& row) { return row.verb == verb; });
  if (known == std::end(resource_verbs)) {
    return not_found(std::string(path) + ": no such path",
                     "accepted: stop, start, scale, reset, outputs, history");
  }
  if (method != known->method) return wrong_method(method, path, known->method);
  target.route = known->route;
  return target;
}

// /v1/instances/NAME/exec, ...
std::variant<Target, ApiResponse> instance_target(const std::string& method, std::string_view path,
                                                  std::string_view rest) {
  const std::size_t slash = std::min(rest.find('/'), rest.size());
  const std::optional<std::string> name = decode_percent(rest.substr(0, slash));
  if (!name || name->empty()) return usage(std::string(path) + ": no name of an instance");
  Target target;
  target.instance.value = *name;
  const std::string_view verb = rest.substr(slash);
  if (verb == "/exec") {
    target.route = Route::exec;
  } else if (verb == "/logs") {
    target.route = Route::logs;
  } else if (verb == "/console") {
    target.route = Route::console;
  } else {
    return not_found(std::string(path) + ": no such path", "accepted: exec, logs, console");
  }
  if (method != "POST") return wrong_method(method, path, "POST");
  return target;
}

// /v1/describe/NAME
std::variant<Target, ApiResponse> describe_target(const std::string& method, std::string_view path,
                                                  std::string_view rest) {
  const std::optional<std::string> name = decode_percent(rest);
  if (!name || name->empty()) return usage(std::string(path) + ": nothing is named");
  if (method != "GET") return wrong_method(method, path, "GET");
  Target target;
  target.route = Route::describe;
  target.about = *name;
  return target;
}

Duration seconds_up_to(std::uint64_t value, Duration most) {
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(most).count();
  return std::chrono::seconds(std::min(value, static_cast<std::uint64_t>(seconds)));
}

// after=3&wait=10&since=1714557600&about=myweb
std::optional<ApiResponse> read_query(std::string_view query, Target& target) {
  while (!query.empty()) {
    const std::string_view part = query.substr(0, query.find('&'));
    query.remove_prefix(std::min(query.size(), part.size() + 1));
    const std::size_t equals = std::min(part.find('='), part.size());
    const std::string_view key = part.substr(0, equals);
    const std::string_view text = part.substr(std::min(equals + 1, part.size()));
    const bool of_events = target.route == Route::events;
    const bool known = (key == "wait" && (of_events || target.route == Route::exec)) ||
                       (of_events && (key == "after" || key == "since" || key == "about"));
    if (!known) return usage("unknown parameter '" + std::string(key) + "'");
    if (key == "about") {
      const auto about = decode_percent(text);
      if (!about) return usage("parameter 'about': a percent sign without two hexadecimal digits");
      target.about = *about;
      continue;
    }
    const auto value = number(text);
    if (!value) return usage("parameter '" + std::string(key) + "': must be a whole number");
    if (key == "after") target.after = *value;
    if (key == "since") target.since = seconds_up_to(*value, Duration::max());
    if (key == "wait") {
      target.wait = seconds_up_to(*value, of_events ? events_wait_max : exec_wait_max);
    }
  }
  return std::nullopt;
}

}  // namespace

std::variant<Target, ApiResponse> parse_target(const std::string& method,
                                               const std::string& target) {
  const std::string_view whole = target;
  const std::size_t question = whole.find('?');
  const std::string_view path = whole.substr(0, question);
  const std::string_view query = question == whole.npos ? "" : whole.substr(question + 1);
  constexpr std::string_view resources = "/v1/resources/", instances = "/v1/instances/",
                             describe = "/v1/describe/";
  std::variant<Target, ApiResponse> found =
      not_found(std::string(path) + ": no such path", "see docs/agentctl.md for the paths");
  if (path.substr(0, resources.size()) == resources) {
    found = resource_target(method, path, path.substr(resources.size()));
  } else if (path.starts_with(instances)) {
    found = instance_target(method, path, path.substr(instances.size()));
  } else if (path.starts_with(describe)) {
    found = describe_target(method, path, path.substr(describe.size()));
  } else {
    for (const Fixed& row : fixed) {
      if (row.path != path) continue;
      found = row.method == method ? std::variant<Target, ApiResponse>(Target{row.route, {}, 0, {}})
                                   : wrong_method(method, path, row.method);
      if (row.method == method) break;  // Another row may allow it.
    }
  }
  if (Target* good = std::get_if<Target>(&found)) {
    if (auto mistake = read_query(query, *good)) return *mistake;
  }
  return found;
}

ApiResponse failure(int status, const std::string& error, const std::string& next,
                    const std::vector<std::string>& mistakes) {
  ErrorView view;
  view.set_error(error);
  append(*view.mutable_mistakes(), mistakes);
  view.set_next(next);
  return {status, to_json(view)};
}

ApiResponse usage(const std::string& error, const std::string& next) {
  return failure(400, error, next);
}

ApiResponse not_found(const std::string& error, const std::string& next) {
  return failure(404, error, next);
}

ApiResponse refused(const std::string& error, std::vector<std::string> mistakes,
                    const std::string& next) {
  return failure(409, error, next, std::move(mistakes));
}

ApiResponse unwell(const std::string& error, const std::string& next) {
  return failure(503, error, next);
}

ApiResponse no_leader(const std::string& who_is_missing) {
  return failure(503, "no leader: " + who_is_missing,
                 "wait for a leader and try again; see who is missing with: agentctl hosts");
}

ApiResponse outcome_unknown(const std::string& why) {
  return failure(504, why + "; it may have been done", "look with: agentctl status");
}

}  // namespace cierzo::api
