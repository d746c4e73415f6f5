#include "resources/schema/type_parser.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <functional>

#include "manifests/join.hpp"
#include "manifests/yaml_tree.hpp"
#include "resources/autoscale/metric_values.hpp"
#include "resources/common/digest.hpp"
#include "resources/common/lookup.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/schema/attributes.hpp"
#include "resources/schema/checks/host_checks.hpp"
#include "resources/schema/kinds/kinds.hpp"
#include "resources/schema/role_names.hpp"
#include "resources/schema/type_fields.hpp"

namespace cierzo {
namespace {

using manifests::YamlEntry;
using manifests::YamlNode;
using Kind = YamlNode::Kind;

// The kind `port` is an integer from 1 to 65535.
void read_kind(const YamlNode& node, const std::string& where, AttributeType& attribute,
               TypeFields& fields) {
  const std::vector<std::string> kinds{"string",  "integer", "port",  "boolean",
                                       "strings", "file",    "users", "share"};
  if (std::ranges::count(kinds, node.text) == 0) {
    FieldReport(where + ".kind", fields.diagnostics)
        .unknown(node.at, node.text, kinds, "unknown kind '" + node.text + "'");
  }
  if (node.text == "integer" || node.text == "port") attribute.kind = AttributeKind::integer;
  if (node.text == "boolean") attribute.kind = AttributeKind::boolean;
  if (node.text == "strings") attribute.kind = AttributeKind::strings;
  if (node.text == "file") attribute.kind = AttributeKind::file;
  if (node.text == "users") attribute.kind = AttributeKind::users;
  if (node.text == "share") attribute.kind = AttributeKind::share;
  if (is_compound(attribute.kind) && !where.starts_with("attributes."))
    fields.error(node.at, where + ".kind", "is only allowed for an attribute of the type");
  if (node.text == "port") {
    attribute.least = 1;
    attribute.most = 65535;
  }
}

void read_range(const YamlNode& node, const std::string& where, AttributeType& attribute,
                TypeFields& fields) {
  const auto bound = [&](const char* key, std::optional<std::int64_t>& value) {
    const YamlNode* found = node.find(key);
    if (!found) return;
    const auto read = manifests::yaml_value(*found);
    const auto* number = read.get<std::int64_t>();
    if (!number || attribute.kind != AttributeKind::integer) {
      fields.error(found->at, where + "." + key,
                   "must be an integer, and requires kind: integer or port");
      return;
    }
    value = *number;
  };
  bound("min", attribute.least);
  bound("max", attribute.most);
  if (attribute.least && attribute.most && *attribute.least > *attribute.most) {
    fields.error(node.at, where, "min is greater than max");
  }
  if (const YamlNode* role = node.find("max_from_role")) {
    attribute.max_from_role = RoleName{role->text};
    if (attribute.kind != AttributeKind::integer || !where.starts_with("attributes.")) {
      fields.error(role->at, where + ".max_from_role",
                   "is only allowed for an integer attribute of the type");
    }
  }
  const YamlNode* choices = node.find("choices");
  if (!choices) return;
  for (const YamlNode& choice : choices->children) {
    if (!choice.text.empty()) attribute.choices.push_back(choice.text);
  }
  if (attribute.choices.empty() || attribute.kind != AttributeKind::string) {
    fields.error(choices->at, where + ".choices",
                 "must be a list of strings, and requires kind: string");
  }
}

std::map<std::string, AttributeType> read_attributes(const YamlNode& node, const std::string& where,
                                                     TypeFields& fields) {
  std::map<std::string, AttributeType> attributes;
  for (const YamlEntry& entry : fields.entries(node, where)) {
    const std::string at = where + "." + entry.key;
    AttributeType attribute;
    if (!manifests::is_attribute_name(entry.key) || is_reserved(entry.key)) {
      fields.error(entry.at, at, "invalid or reserved attribute name");
    }
    std::vector<std::string> keys{"kind",     "min",     "max",      "max_from_role",
                                  "choices",  "default", "required", "secret",
                                  "generate", "summary", "rolling"};
    if (where == "attributes")
      keys.insert(keys.end(),
                  {"used_by", "default_from", "served_by", "private_key_in", "warn_without"});
    fields.check_known_keys(entry.value, at, keys);
    if (entry.value.find("rolling")) attribute.rolling = fields.boolean(entry.value, at, "rolling");
    if (const YamlNode* kind = entry.value.find("kind")) {
      read_kind(*kind, at, attribute, fields);
    }
    read_range(entry.value, at, attribute, fields);
    if (const YamlNode* fallback = entry.value.find("default")) {
      const auto value = manifests::yaml_value(*fallback);
      attribute.fallback = attribute_text(value, attribute);
      if (!attribute.fallback) {
        fields.error(fallback->at, at + ".default", "must be " + describe_valid_values(attribute));
      }
    }
    attribute.required = fields.boolean(entry.value, at, "required");
    attribute.secret = fields.boolean(entry.value, at, "secret");
    if (const YamlNode* generate = entry.value.find("generate")) {
      attribute.secret = attribute.generate = true;
      const bool given = attribute.fallback || attribute.required || !attribute.choices.empty();
      if (generate->text != "secret" || attribute.kind != AttributeKind::string || given) {
        fields.error(
            generate->at, at + ".generate",
            "must be 'secret', and requires a string without default, required or choices");
      }
    }
    if (const YamlNode* summary = entry.value.find("summary")) attribute.summary = summary->text;
    attributes.emplace(entry.key, std::move(attribute));
  }
  return attributes;
}

void read_positive(const YamlNode& node, const std::string& where, const std::string& key,
                   int& value, TypeFields& fields) {
  const YamlNode* found = node.find(key);
  if (!found) return;
  if (const auto number = parse_small_number(found->text); number && *number >= 1) {
    value = *number;
  } else {
    fields.error(found->at, where + "." + key, "must be 1 or more, got '" + found->text + "'");
  }
}

std::vector<std::string> read_metric_names(const YamlNode& node, const std::string& where,
                                           TypeFields& fields) {
  if (node.kind != Kind::sequence || node.children.size() >= metric_names_max) {
    fields.error(node.at, where,
                 fmt::format("must be a list of at most {} names", metric_names_max - 1));
  }
  std::vector<std::string> names;
  for (const YamlNode& name : node.children) {
    if (!is_metric_name(name.text) || name.text == cpu_metric || name.text == cpu_counter) {
      fields.error(name.at, where,
                   "invalid or reserved name '" + name.text +
                       "'; use lowercase letters, digits and underscores");
    }
    names.push_back(name.text);
  }
  return names;
}

// Reads the script under `key`, which is a file name or a mapping with `run` and options. The
// options are the members that `Script` has.
template <class Script>
void read_script(const YamlNode& parent, const std::string& path, const std::string& key,
                 std::optional<Script>& to, TypeFields& fields) {
  const YamlNode* node = parent.find(key);
  if (!node) return;
  const std::string where = path + "." + key;
  Script script;
  script.script = node->text;
  if (node->kind != Kind::scalar) {
    if (const YamlNode* run = node->find("run")) script.script = run->text;
    std::vector<std::string> keys{"run"};
    const auto duration = [&](const char* name, Duration& value) {
      fields.duration(*node, where, keys.emplace_back(name), value);
    };
    if constexpr (!std::is_same_v<Script, Program>) duration("interval", script.every);
    duration("timeout", script.timeout);
    if constexpr (std::is_same_v<Script, Drain>) duration("deadline", script.deadline);
    if constexpr (std::is_same_v<Script, Check>) {
      read_positive(*node, where, keys.emplace_back("failure_threshold"), script.failures, fields);
    }
    if constexpr (std::is_same_v<Script, Metrics>) {
      const YamlNode* names = node->find(keys.emplace_back("names"));
      if (names) script.names = read_metric_names(*names, where + ".names", fields);
    }
    fields.check_known_keys(*node, where, keys);
  }
  if (fields.has_script(script.script, node->at, where)) to = std::move(script);
}

// Returns false if the node is no check from the host.
bool read_check_from_host(const YamlNode* node, RoleType& role, TypeFields& fields) {
  if (!node) return false;
  const manifests::Value value = manifests::yaml_value(*node);
  if (!is_host_check(value)) return false;
  role.check =
      read_host_check(value, {"roles." + role.name.value + ".health_check", fields.diagnostics});
  return true;
}

std::vector<Edge> read_edges(const YamlNode& node, const std::string& where, TypeFields& fields) {
  std::vector<Edge> edges;
  for (const YamlEntry& entry : fields.entries(node, where)) {
    const std::string at = where + "." + entry.key;
    Edge edge{fields.role(entry.key, entry.at, at), {}, {}};
    fields.check_known_keys(entry.value, at, {"join", "leave"});
    read_script(entry.value, at, "join", edge.join, fields);
    read_script(entry.value, at, "leave", edge.leave, fields);
    edges.push_back(std::move(edge));
  }
  return edges;
}

void read_count(const YamlNode& node, const std::string& where, RoleType& role,
                TypeFields& fields) {
  const std::string& text = node.text;
  const std::size_t dots = text.find("..");
  const auto least = parse_small_number(text.substr(0, dots));
  bool good = least.has_value();
  role.least = least.value_or(1);
  role.most = least;
  if (dots != std::string::npos) {
    const std::string end = text.substr(dots + 2);
    role.most = parse_small_number(end);
    good = good && (end.empty() || (role.most && *role.most >= role.least));
  }
  if (!good) {
    fields.error(node.at, where + ".count",
                 "must be a number, '0..1' or '1..', got '" + text + "'");
  }
}

void read_min_instances(const YamlNode& node, const std::string& where, RoleType& role,
                        TypeFields& fields) {
  const auto number = parse_small_number(node.text);
  if (!number || *number > role.least) {
    fields.error(node.at, where + ".min_instances",
                 fmt::format("must be an integer from 0 to {}, the minimum of count, got '{}'",
                             role.least, node.text));
    return;
  }
  role.min_instances = *number;
}

// {url: {}, token: {secret: true}}
std::map<std::string, bool> read_outputs(const YamlNode& node, const std::string& where,
                                         TypeFields& fields) {
  std::map<std::string, bool> outputs;
  for (const YamlEntry& entry : fields.entries(node, where)) {
    const std::string at = where + "." + entry.key;
    if (!manifests::is_attribute_name(entry.key)) fields.error(entry.at, at, "invalid output name");
    fields.check_known_keys(entry.value, at, {"secret", "summary"});
    outputs[entry.key] = fields.boolean(entry.value, at, "secret");
  }
  return outputs;
}

RoleType read_role(const YamlEntry& entry, TypeFields& fields) {
  const std::string where = "roles." + entry.key;
  const YamlNode& node = entry.value;
  RoleType role;
  role.name = RoleName{entry.key};
  if (const auto error = role_name_error(entry.key)) fields.error(entry.at, where, *error);
  fields.check_known_keys(
      node, where, {"count",          "min_instances", "after",      "subscribe",   "attributes",
                    "start",          "stop",          "drain",      "metrics",     "health_check",
                    "max_attempts",   "member_of",     "outputs",    "stateful",    "allow_partial",
                    "autoscale",      "warm_start",    "pre_backup", "post_backup", "allow_reset",
                    "prepare_standby"});
  if (const YamlNode* count = node.find("count")) read_count(*count, where, role, fields);
  // A role with exactly one address cannot be scaled to zero.
  if (role.least == 1 && role.most == 1) role.min_instances = 1;
  if (const YamlNode* below = node.find("min_instances"))
    read_min_instances(*below, where, role, fields);
  for (const RoleName& name : fields.roles(node, where, "after")) role.after.insert(name);
  for (const RoleName& name : fields.roles(node, where, "subscribe")) role.subscribe.insert(name);
  read_script(node, where, "start", role.start, fields);
  read_script(node, where, "stop", role.stop, fields);
  if (!read_check_from_host(node.find("health_check"), role, fields))
    read_script(node, where, "health_check", role.check, fields);
  read_script(node, where, "drain", role.drain, fields);
  read_script(node, where, "metrics", role.metrics, fields);
  read_script(node, where, "pre_backup", role.pre_backup, fields);
  read_script(node, where, "post_backup", role.post_backup, fields);
  read_script(node, where, "prepare_standby", role.prepare_standby, fields);
  read_positive(node, where, "max_attempts", role.max_attempts, fields);
  if (const YamlNode* edges = node.find("member_of")) {
    role.member_of = read_edges(*edges, where + ".member_of", fields);
  }
  if (const YamlNode* outputs = node.find("outputs")) {
    role.outputs = read_outputs(*outputs, where + ".outputs", fields);
    if (!role.start)
      fields.error(outputs->at, where + ".outputs",
                   "requires a start script that writes the outputs");
  }
  if (const YamlNode* attributes = node.find("attributes")) {
    role.attributes = read_attributes(*attributes, where + ".attributes", fields);
  }
  // The defaults can name attributes, so they are checked with each manifest that uses them.
  if (const YamlNode* defaults = node.find("autoscale")) {
    for (const YamlEntry& setting : fields.entries(*defaults, where + ".autoscale")) {
      role.autoscale.push_back({setting.key, manifests::yaml_value(setting.value), setting.at});
    }
  }
  role.stateful = fields.boolean(node, where, "stateful");
  role.allow_partial = fields.boolean(node, where, "allow_partial");
  if (node.find("allow_reset")) role.allow_reset = fields.boolean(node, where, "allow_reset");
  role.warm_start = fields.boolean(node, where, "warm_start");
  if (role.warm_start && (!role.start || role.drain || !role.member_of.empty())) {
    fields.error(node.find("warm_start")->at, where + ".warm_start",
                 "requires a start script, and cannot be combined with drain or member_of");
  }
  return role;
}

// Reads a list of role sets, such as `layouts`.
std::vector<std::set<RoleName>> read_role_sets(const YamlNode& root, const char* key,
                                               TypeFields& fields) {
  std::vector<std::set<RoleName>> sets;
  const YamlNode* node = root.find(key);
  if (!node) return sets;
  for (const YamlNode& child : node->children) {
    std::set<RoleName> roles;
    for (const YamlNode& role : child.children) {
      roles.insert(fields.role(role.text, role.at, key));
    }
    if (roles.empty()) fields.error(child.at, key, "must be lists of roles");
    sets.push_back(std::move(roles));
  }
  return sets;
}

// Reads the fields of a type's attribute that name roles or other attributes.
void read_attribute_relations(const YamlEntry& entry, Type& type, TypeFields& fields) {
  AttributeType& attribute = type.attributes.at(entry.key);
  const std::string where = "attributes." + entry.key;
  if (const YamlNode* role = entry.value.find("max_from_role"))
    fields.role(role->text, role->at, where + ".max_from_role");
  for (const RoleName& role : fields.roles(entry.value, where, "used_by"))
    attribute.used_by.insert(role);
  const YamlNode* server = entry.value.find("served_by");
  if (server) attribute.served_by = fields.role(server->text, server->at, where + ".served_by");
  if ((server != nullptr) != (attribute.kind == AttributeKind::share))
    fields.error(entry.at, where, "kind: share and served_by require each other");
  if (const YamlNode* size = entry.value.find("default_from")) {
    attribute.default_from = size->text;
    const std::string role = size->text.substr(0, size->text.find('.'));
    fields.role(role, size->at, where + ".default_from");
    if ((size->text != role + ".vm_ncpu" && size->text != role + ".vm_mem") ||
        attribute.kind != AttributeKind::integer || attribute.fallback) {
      fields.error(size->at, where + ".default_from",
                   "must be ROLE.vm_ncpu or ROLE.vm_mem, and requires an integer without default");
    }
  }
  if (const YamlNode* name = entry.value.find("private_key_in")) {
    attribute.private_key_in = name->text;
    const AttributeType* key = find_value(type.attributes, name->text);
    if (!key || !key->secret || !attribute.secret)
      fields.error(name->at, where + ".private_key_in", "requires that both attributes are secret");
  }
  const YamlNode* warnings = entry.value.find("warn_without");
  if (!warnings) return;
  for (const YamlEntry& other : fields.entries(*warnings, where + ".warn_without")) {
    if (!type.attributes.contains(other.key))
      fields.error(other.at, where + ".warn_without", "unknown attribute '" + other.key + "'");
    attribute.warn_without[other.key] = other.value.text;
  }
}

// Replaces each line ". ./NAME" with the type's file NAME, because a guest gets only one text. Each
// file is included at most once, which bounds the result.
std::string with_included_files(std::string text, const std::map<std::string, std::string>& files) {
  constexpr std::string_view command = "\n. ./";
  std::set<std::string> included;
  for (std::size_t at = 0; (at = text.find(command, at)) != text.npos;) {
    const std::size_t name_at = at + command.size();
    const std::size_t end = std::min(text.find('\n', name_at), text.size());
    const auto file = files.find(text.substr(name_at, end - name_at));
    ++at;
    if (file == files.end()) continue;
    text.replace(at, end - at, included.insert(file->first).second ? file->second : "");
  }
  return text;
}

// Reads the fields that relate roles and attributes to each other.
void read_relations(const YamlNode& root, Type& type, TypeFields& fields) {
  type.layouts = read_role_sets(root, "layouts", fields);
  type.exclusive_roles = read_role_sets(root, "exclusive_roles", fields);
  if (const YamlNode* attributes = root.find("attributes")) {
    for (const YamlEntry& entry : attributes->entries)
      read_attribute_relations(entry, type, fields);
  }
  if (const YamlNode* composites = root.find("composites")) {
    for (const YamlEntry& entry : fields.entries(*composites, "composites")) {
      RoleType* role =
          find_by(type.roles, &RoleType::name, fields.role(entry.key, entry.at, "composites"));
      for (const RoleName& part : fields.roles(*composites, "composites", entry.key)) {
        if (role && part == role->name) {
          fields.error(entry.at, "composites." + entry.key, "a role cannot contain itself");
        }
        if (role) role->composed_of.push_back(part);
      }
    }
  }
  if (const YamlNode* taken = root.find("fallback_roles")) {
    for (const YamlEntry& entry : fields.entries(*taken, "fallback_roles")) {
      RoleType* role =
          find_by(type.roles, &RoleType::name, fields.role(entry.key, entry.at, "fallback_roles"));
      const RoleName by =
          fields.role(entry.value.text, entry.value.at, "fallback_roles." + entry.key);
      if (role) role->fallback_role = by;
    }
  }
}

// Reports the first cycle of `after`, whose roles would never start.
void reject_cycles(const Type& type, const YamlNode& roles, TypeFields& fields) {
  std::set<RoleName> done;
  std::vector<RoleName> path;  // Each role starts after the next one.
  const std::function<bool(const RoleType&)> cyclic = [&](const RoleType& role) {
    if (done.contains(role.name)) return false;
    const auto known = std::find(path.begin(), path.end(), role.name);
    if (known != path.end()) {
      path.erase(path.begin(), known);  // Drop the roles that only lead to the cycle.
      path.push_back(role.name);
      return true;
    }
    path.push_back(role.name);
    for (const RoleName& name : role.after) {
      const RoleType* before = type.role(name);
      if (before && cyclic(*before)) return true;
    }
    path.pop_back();
    done.insert(role.name);
    return false;
  };
  for (const YamlEntry& entry : roles.entries) {
    const RoleType* role = type.role(RoleName{entry.key});
    if (role && cyclic(*role)) {
      const std::string chain = manifests::join(path, " after ", &RoleName::value);
      const auto first = std::ranges::find(roles.entries, path.front().value, &YamlEntry::key);
      fields.error(first->at, "roles." + first->key + ".after", "dependency cycle: " + chain);
      return;
    }
  }
}

}  // namespace

TypeRead read_type(const std::map<std::string, std::string>& files, const std::string& origin,
                   manifests::Severity typos) {
  TypeRead read;
  const std::string file_name = origin + "/type.yaml";
  const auto text = files.find("type.yaml");
  if (text == files.end()) {
    read.diagnostics.push_back(manifests::error_at({file_name, 0, 0}, "type.yaml", "required"));
    return read;
  }
  manifests::YamlTree tree = manifests::parse_yaml_tree(text->second, file_name, typos);
  manifests::report_blank_values(tree.root, "", typos, tree.diagnostics);
  TypeFields fields(files, std::move(tree.diagnostics));
  const YamlNode& root = tree.root;
  Type type;
  type.files = files;
  type.scripts = files;
  type.scripts.erase("type.yaml");
  type.digest = sha256(encode_length_prefixed(files));
  fields.check_known_keys(
      root, "",
      {"type", "summary", "attributes", "roles", "layouts", "exclusive_roles", "composites",
       "fallback_roles", "shared_vms", "roles_in_manifest", "has_seats"});
  if (const YamlNode* name = root.find("type")) type.name = name->text;
  if (!manifests::is_type_name(type.name)) {
    fields.error(root.at, "type", "required (a lowercase type name)");
  }
  if (const YamlNode* summary = root.find("summary")) type.summary = summary->text;
  if (const YamlNode* attributes = root.find("attributes")) {
    type.attributes = read_attributes(*attributes, "attributes", fields);
  }
  type.shared_vms = fields.boolean(root, "", "shared_vms");
  read.name = type.name;
  type.roles_in_manifest = fields.boolean(root, "", "roles_in_manifest");
  type.has_seats = fields.boolean(root, "", "has_seats");
  if (type.has_seats && (!type.roles_in_manifest || !files.contains("login"))) {
    fields.error(root.at, "has_seats", "requires roles_in_manifest and a script named login");
  }
  if (!type.roles_in_manifest) {
    for (auto& [name, script] : type.scripts) script = with_included_files(script, files);
  }
  const YamlNode* roles = root.find("roles");
  manifests::YamlTree own_roles;  // The roles that came from a manifest.
  if (type.roles_in_manifest) {
    if (roles) fields.error(roles->at, "roles", "cannot be combined with roles_in_manifest");
    roles = nullptr;
    if (const auto own = files.find(roles_file); own != files.end()) {
      own_roles = manifests::parse_yaml_tree(own->second, origin + "/" + roles_file);
      roles = &own_roles.root;
    }
  }
  if (type.roles_in_manifest && !roles) {
    // This is valid: each manifest adds its own roles.
  } else if (!roles || roles->entries.empty()) {
    fields.error(root.at, "roles", "at least one role is required");
  } else {
    for (const YamlEntry& entry : roles->entries) fields.add_role(entry.key);
    for (const YamlEntry& entry : roles->entries) type.roles.push_back(read_role(entry, fields));
    for (const YamlEntry& entry : roles->entries) {
      if (type.attributes.count(entry.key) != 0) {
        fields.error(entry.at, "roles." + entry.key,
                     "has the same name as an attribute of the type");
      }
    }
    const auto checks = manifests::parse_yaml_tree(value_or(files, checks_file), checks_file);
    for (RoleType& role : type.roles) apply_manifest_checks(checks.root, role, fields.diagnostics);
    read_relations(root, type, fields);
    reject_cycles(type, *roles, fields);
  }
  read.diagnostics = std::move(fields.diagnostics);
  manifests::sort_and_truncate(read.diagnostics);
  if (!manifests::has_errors(read.diagnostics)) read.type = std::move(type);
  return read;
}

}  // namespace cierzo
