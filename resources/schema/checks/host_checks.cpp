#include "resources/schema/checks/host_checks.hpp"

#include <algorithm>

#include "resources/common/json.hpp"
#include "resources/common/lookup.hpp"
#include "resources/schema/type_fields.hpp"

namespace cierzo {
namespace {

constexpr std::size_t http_path_max = 1024;
constexpr const char* check_field = "health_check";
constexpr const char* reset_field = "allow_reset";

bool names_check_kind(const manifests::Entry& entry) {
  return entry.key == "tcp" || entry.key == "http" || entry.key == "ping";
}

std::uint16_t read_check_port(const manifests::Value& value, const FieldReport& report) {
  const auto text = attribute_text(value, {AttributeKind::integer, 1, 65535});
  if (!text) report.reject(value, "must be a port from 1 to 65535");
  return static_cast<std::uint16_t>(text ? std::stoi(*text) : 0);
}

// The path is sent as it is, so it must not be able to end the request line.
bool is_http_path(const std::string& text) {
  return text.starts_with('/') && text.size() <= http_path_max &&
         std::ranges::all_of(text, [](char c) { return c > ' ' && c <= '~'; });
}

HostCheck read_http_check(const manifests::Value& value, const FieldReport& report) {
  HostCheck check{HostCheck::Kind::http, 80, "/"};
  const auto* hash = value.get<manifests::Hash>();
  if (!hash) {
    report.reject(value, "must be a mapping such as {port: 80, path: /health}");
    return check;
  }
  report.check_keys(*hash, {"port", "path"});
  if (const auto* port = manifests::find(*hash, "port"))
    check.port = read_check_port(*port, report.child("port"));
  if (const auto* path = manifests::find(*hash, "path")) {
    check.path = scalar_text(*path).value_or("");
    if (!is_http_path(check.path)) {
      report.reject(*path, "path",
                    "must begin with a slash, and have at most 1024 ASCII characters and no space");
    }
  }
  return check;
}

HostCheck read_check_kind(const manifests::Entry& entry, const FieldReport& report) {
  if (entry.key == "http") return read_http_check(entry.value, report);
  if (entry.key == "tcp") return {HostCheck::Kind::tcp, read_check_port(entry.value, report)};
  if (boolean_text(entry.value) != "true")
    report.reject(entry.value, "must be true; for no check, leave out health_check");
  return {HostCheck::Kind::ping};
}

// Overwrites the options that the mapping sets.
void read_check_timing(const manifests::Hash& hash, const FieldReport& report, Check& check) {
  for (const manifests::Entry& entry : hash) {
    const FieldReport field = report.child(entry.key);
    const std::string text = canonical_text(entry.value).value_or("");
    if (entry.key == "interval" || entry.key == "timeout") {
      const auto time = parse_delay(text);
      if (!time) field.reject(entry.value, expected_delay);
      (entry.key == "interval" ? check.every : check.timeout) = time.value_or(Duration{});
    } else if (entry.key == "failure_threshold") {
      check.failures = parse_small_number(text).value_or(0);
      if (check.failures < 1) field.reject(entry.value, "must be 1 or more");
    }
  }
}

// Returns whether the value can replace the role's check, or change its timing.
bool validate_manifest_check(const manifests::Value& value, const RoleType& role,
                             const FieldReport& report) {
  if (is_host_check(value)) return read_host_check(value, report).has_value();
  const auto* hash = value.get<manifests::Hash>();
  if (!hash || hash->empty() || manifests::find(*hash, "run") || !role.check) {
    report.reject(value,
                  "must be {tcp: PORT}, {http: {port: PORT, path: PATH}}, {ping: true} or new "
                  "timing such as {timeout: 30s} for the type's own check, because the type "
                  "defines the commands of this role");
    return false;
  }
  const std::size_t before = report.reported();
  report.check_keys(*hash, {"tcp", "http", "ping", "interval", "timeout", "failure_threshold"});
  Check unused;
  read_check_timing(*hash, report, unused);
  return report.reported() == before;
}

// Removes the field from the mapping. Returns none if it is missing or null.
std::optional<manifests::Entry> take_field(manifests::Hash& fields, const char* key) {
  const auto found = std::ranges::find(fields, key, &manifests::Entry::key);
  if (found == fields.end()) return std::nullopt;
  const manifests::Entry entry = *found;
  fields.erase(found);
  return entry.value.is_null() ? std::nullopt : std::optional(entry);
}

// A role is one mapping, or a list of them.
template <class RoleValue, class Visit>
void for_each_role_mapping(RoleValue& role, Visit visit) {
  if (auto* hash = std::get_if<manifests::Hash>(&role.data)) return visit(*hash);
  if (auto* parts = std::get_if<manifests::Array>(&role.data)) {
    for (auto& part : *parts) for_each_role_mapping(part, visit);
  }
}

}  // namespace

bool is_host_check(const manifests::Value& value) {
  const auto* hash = value.get<manifests::Hash>();
  return hash && std::ranges::any_of(*hash, names_check_kind);
}

std::optional<Check> read_host_check(const manifests::Value& value, const FieldReport& report) {
  const manifests::Hash& hash = *value.get<manifests::Hash>();
  const std::size_t before = report.reported();
  report.check_keys(hash,
                    {"tcp", "http", "ping", "run", "interval", "timeout", "failure_threshold"});
  Check check;
  for (const manifests::Entry& entry : hash) {
    const FieldReport field = report.child(entry.key);
    if (entry.key == "run" || (names_check_kind(entry) && check.from_host)) {
      field.error(entry.at, "a health check has only one of run, tcp, http and ping");
    } else if (names_check_kind(entry)) {
      check.from_host = read_check_kind(entry, field);
    }
  }
  read_check_timing(hash, report, check);
  return report.reported() == before ? std::optional(std::move(check)) : std::nullopt;
}

manifests::Value with_text_scalars(manifests::Value check) {
  auto* hash = std::get_if<manifests::Hash>(&check.data);
  if (!hash) return {canonical_text(check).value_or(""), check.at};
  for (manifests::Entry& entry : *hash) {
    entry.value = entry.key == "ping" ? manifests::Value{boolean_text(entry.value).value_or("")}
                                      : with_text_scalars(entry.value);
  }
  return check;
}

std::string extract_host_checks(manifests::Declaration& declaration, const Type& type,
                                std::vector<manifests::Diagnostic>& diagnostics) {
  std::map<std::string, std::string> lines;  // By their key in checks_file.
  for (manifests::Entry& entry : declaration.attributes) {
    const RoleType* role = type.role(RoleName{entry.key});
    if (!role) continue;
    const FieldReport of_role(declaration.type + "." + declaration.title + "." + entry.key,
                              diagnostics);
    const auto take = [&](manifests::Hash& fields, const char* key) {
      return role->attributes.contains(key) ? std::nullopt : take_field(fields, key);
    };
    for_each_role_mapping(entry.value, [&](manifests::Hash& fields) {
      if (const auto check = take(fields, check_field)) {
        const FieldReport report = of_role.child(check_field);
        if (lines.contains(entry.key)) {
          report.error(check->at, "is set twice; it applies to all VMs of the role");
        } else if (validate_manifest_check(check->value, *role, report)) {
          const auto quote = [](const std::string& text) { return json_string(text); };
          lines[entry.key] = to_line(with_text_scalars(check->value), {"", ": ", quote, quote});
        }
      }
      if (const auto reset = take(fields, reset_field)) {
        const auto allowed = boolean_text(reset->value);
        if (allowed == "false") {
          lines[reset_key(role->name)] = "false";
        } else if (allowed != "true" || !role->allow_reset) {
          of_role.child(reset_field)
              .reject(reset->value, role->allow_reset
                                        ? "must be true or false"
                                        : "must be false, because the type forbids a reset");
        }
      }
    });
  }
  std::string text;
  for (const auto& [role, line] : lines) text += json_string(role) + ": " + line + "\n";
  return text;
}

std::string reset_key(const RoleName& role) { return role.value + "." + reset_field; }

void apply_manifest_checks(const manifests::YamlNode& checks, RoleType& role,
                           std::vector<manifests::Diagnostic>& diagnostics) {
  if (checks.find(reset_key(role.name))) role.allow_reset = false;
  const manifests::YamlNode* node = checks.find(role.name.value);
  if (!node) return;
  const manifests::Value value = manifests::yaml_value(*node);
  const FieldReport report("roles." + role.name.value + "." + check_field, diagnostics);
  if (is_host_check(value)) {
    role.check = read_host_check(value, report);
  } else if (const auto* timing = value.get<manifests::Hash>(); timing && role.check) {
    read_check_timing(*timing, report, *role.check);
  }
}

bool tunes_checks(const Type& type) {
  const auto checks = manifests::parse_yaml_tree(value_or(type.files, checks_file), checks_file);
  return std::ranges::any_of(checks.root.entries, [](const manifests::YamlEntry& entry) {
    return !is_host_check(manifests::yaml_value(entry.value));
  });
}

void locate_host_checks(const manifests::Declaration& declaration, const Type& type,
                        Places& places) {
  for (const manifests::Entry& entry : declaration.attributes) {
    const RoleType* role = type.role(RoleName{entry.key});
    if (!role || !role->has_host_check()) continue;
    std::string& place = places.checks[entry.key] = to_string(entry.at);
    for_each_role_mapping(entry.value, [&](const manifests::Hash& fields) {
      if (const auto* check = manifests::find(fields, check_field)) place = to_string(check->at);
    });
  }
}

}  // namespace cierzo
