#include "agent/api/route.hpp"

#include <algorithm>
#include <utility>

#include "agent/proto/json.hpp"
#include "manifests/number.hpp"
#include "manifests/utf8.hpp"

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

// after=3&wait_seconds=10&start_at=2024-05-01T10:00:00Z&subject=myweb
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
    if (known->type == "boolean" && text != "true" && text != "false")
      return usage("parameter '" + std::string(key) + "': must be true or false");
    const auto decoded = decode_percent(text);
    if (!decoded) return usage("parameter '" + std::string(key) + "': invalid percent-encoding");
    if (target.route->has_request_in_target()) {
      target.fields.emplace_back(key, *decoded);
      continue;
    }
    if (known->type == "boolean") {
      if (key == "undeclared") target.undeclared = text == "true";
      if (key == "new_disks") target.new_disks = text == "true";
      if (key == "keep_disks") target.keep_disks = text == "true";
      if (key == "allow_restart") target.allow_restart = text == "true";
      if (key == "defer_restart") target.defer_restart = text == "true";
      if (key == "confirm") target.confirm = text == "true";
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
      target.subject = *decoded;
      continue;
    }
    if (key == "start_at") {
      const auto start = parse_timestamp(*decoded);
      if (!start) return usage("parameter 'start_at': must be such as 2027-01-15T17:00:00Z");
      target.since = seconds_up_to(static_cast<std::uint64_t>(std::max<std::int64_t>(*start, 0)),
                                   Duration::max());
      continue;
    }
    const auto value = manifests::parse_number<std::uint64_t>(text);
    if (!value) return usage("parameter '" + std::string(key) + "': must be a whole number");
    if (key == "after") target.after = *value;
    if (key == "duration_seconds") target.seconds = value;
    if (key == "wait_seconds") {
      target.wait = seconds_up_to(*value, of_events ? events_wait_max : exec_wait_max);
    }
  }
  for (const auto& [key, value] : target.fields) {
    if (!manifests::is_utf8(value)) return usage("parameter '" + key + "': must be UTF-8");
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

std::string without_braces(std::string_view parameter) {
  return std::string(parameter.substr(1, parameter.size() - 2));
}

// Matches the rest of a path with "/stop" or "/snapshots/{name}", and stores that parameter.
bool match_suffix(std::string_view rest, std::string_view suffix, Target& target) {
  const Pattern pattern = pattern_of(suffix);
  if (pattern.parameter.empty()) return rest == suffix;
  if (!rest.starts_with(pattern.prefix)) return false;
  const std::string value = decode_percent(rest.substr(pattern.prefix.size())).value_or("");
  target.fields.emplace_back(without_braces(pattern.parameter), value);
  return !value.empty();
}

const char* missing_name(std::string_view parameter) {
  if (parameter == "{resource}") return "the resource name is missing";
  return parameter == "{instance}" ? "the instance name is missing" : "the name is missing";
}

}  // namespace

std::vector<QueryParameter> query_parameters(Query query) {
  constexpr QueryParameter wait{"wait_seconds", "integer", "The time to wait."},
      after{"after", "integer", "The number of the last item that the client has."},
      planned{"planned", "string",
              "Refuse the change unless the resource has this revision. Empty means that the "
              "resource must not exist."},
      dry_run{"dry_run", "boolean", "Report the consequences and change nothing."},
      request_id{"request_id", "string", "A random text. Repeat it while the response is pending."},
      resource{"resource", "string", "The name of the resource."},
      instance{"instance", "string", "The name of the instance."},
      repository{"repository", "string", "The name of the repository."};
  switch (query) {
    case Query::none:
      break;
    case Query::wait:
      return {wait};
    case Query::after:
      return {after};
    case Query::seconds:
      return {{"duration_seconds", "integer",
               "The length of the history. The default and limit is a day."}};
    case Query::events:
      return {after,
              wait,
              {"start_at", "string", "The earliest time, in RFC 3339."},
              {"subject", "string", "The name of a resource, an instance or a host."}};
    case Query::deletion:
      return {planned,
              {"purge", "boolean", "Erase the disks instead of retaining them."},
              {"undeclared", "boolean", "Also accept the name of VMs that a recovery has kept."}};
    case Query::manifest:
      return {planned,
              {"confirm", "boolean", "Accept that stateful VMs give up data."},
              {"keep_disks", "boolean", "Refuse to discard a disk of a stateful VM."},
              {"new_disks", "boolean", "Allow a new image to replace the disk of a stateful VM."},
              {"allow_restart", "boolean",
               "Restart VMs with a declared maximum for a size that they cannot get live."},
              {"defer_restart", "boolean",
               "Restart no VM. A change that needs a restart waits for the next one."}};
    case Query::dry_run:
      return {dry_run};
    case Query::force:
      return {{"force", "boolean", "Do not ask the cloud whether it is empty."}};
    case Query::request_id:
      return {request_id};
    case Query::backups:
      return {resource, instance, repository, request_id};
    case Query::backup_deletion:
      return {resource,
              repository,
              request_id,
              dry_run,
              {"all_clusters", "boolean", "Accept a backup that another cluster has made."}};
    case Query::disk_deletion:
      return {instance, dry_run};
    case Query::image_deletion:
      return {dry_run,
              {"forget_revisions", "boolean", "Remove the revisions that name the image."}};
    case Query::snapshot_deletion:
      return {instance, dry_run, {"id", "string", "Refuse unless the snapshot has this ID."}};
    case Query::invitations:
      return {{"name", "string", "Only the invitations for this host."},
              {"id", "string", "Only this invitation."}};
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
      if (route.has_request_in_target())
        found.fields.emplace_back(without_braces(pattern.parameter), found.name);
    }
    if (!match_suffix(rest, pattern.suffix, found)) {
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
