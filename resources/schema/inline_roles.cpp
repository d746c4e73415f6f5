#include "resources/schema/inline_roles.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "manifests/ascii.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/schema/affinity_rules.hpp"
#include "resources/schema/attributes.hpp"
#include "resources/schema/checks/host_checks.hpp"
#include "resources/schema/network/interfaces.hpp"
#include "resources/schema/type_fields.hpp"
#include "resources/schema/type_parser.hpp"

namespace cierzo {
namespace {

using manifests::Array;
using manifests::Diagnostic;
using manifests::Entry;
using manifests::Hash;
using manifests::Position;
using manifests::Value;

// Some checks compare every role with every other.
constexpr std::size_t inline_roles_max = 1000;

// How a field of an inline role is converted. `kept` fields stay in the declaration and are parsed
// as for every other type (role_addresses.hpp).
enum class FieldKind { kept, command, list, word, edges, outputs };
using RoleFields = std::vector<std::pair<std::string, FieldKind>>;

const RoleFields& role_fields() {
  static const RoleFields table = [] {
    RoleFields all;
    const auto add = [&](FieldKind kind, const std::vector<std::string>& names) {
      for (const std::string& name : names) all.emplace_back(name, kind);
    };
    add(FieldKind::kept, {"ip", "ips", "interfaces", "image", "images", "count", stateful_field});
    add(FieldKind::command, {"start", "health_check", "stop", "drain", "metrics"});
    add(FieldKind::command, {"pre_backup", "post_backup", "prepare_standby"});
    add(FieldKind::list, {"after", "subscribe"});
    add(FieldKind::word, {"max_attempts", "allow_reset", "allow_partial", "warm_start"});
    add(FieldKind::edges, {"member_of"});
    add(FieldKind::outputs, {"outputs"});
    add(FieldKind::kept, {rule_fields.begin(), rule_fields.end()});
    add(FieldKind::kept, {"autoscale", "overflow", "name", "names", "renamed_from"});
    add(FieldKind::kept, vm_attribute_names());
    return all;
  }();
  return table;
}

// Returns any text as a double-quoted YAML scalar.
std::string yaml_quote(const std::string& text) {
  std::string out = "\"";
  for (const char c : text) {
    if (c == '"' || c == '\\') out += '\\';
    out += manifests::is_control(c) ? fmt::format("\\x{:02x}", int{c}) : std::string(1, c);
  }
  return out + "\"";
}

Entry make_entry(std::string key, decltype(Value::data) data) {
  return {std::move(key), {std::move(data), {}}, {}};
}

// Returns no entries if the value is not a hash.
Hash entries_of(const Value& value) { return value.get<Hash>() ? *value.get<Hash>() : Hash{}; }

class InlineRoleReader {
 public:
  InlineRoleReader(const manifests::Declaration& declaration, const Type& type)
      : declaration_(declaration), type_(type), files_(type.files) {
    prefix_ = declaration.type + "." + declaration.title + ".";
  }

  InlineRoles extract() {
    InlineRoles extracted{type_, declaration_, {}};
    extracted.declaration.attributes.clear();
    for (const Entry& entry : declaration_.attributes) {
      if (is_bare_address(entry)) {
        error(entry.value.at, prefix_ + entry.key,
              "must be a role: [ADDRESS, IMAGE], or {ip: ADDRESS, image: IMAGE, start: COMMAND}; "
              "got " +
                  manifests::shown(entry.value));
        continue;
      }
      if (!is_role(entry)) {
        extracted.declaration.attributes.push_back(entry);
        continue;
      }
      if (!manifests::is_attribute_name(entry.key)) continue;  // Already reported.
      if (names_.size() == inline_roles_max) {
        error(entry.at, prefix_ + entry.key,
              fmt::format("a resource has at most {} roles; split it", inline_roles_max));
        extracted.declaration.attributes.clear();
        extracted.declaration.complete = false;
        return {type_, std::move(extracted.declaration), std::move(diagnostics_)};
      }
      extracted.declaration.attributes.push_back(read_role(entry));
    }
    if (yaml_.empty() && declaration_.complete) {
      error(declaration_.at, declaration_.type + "." + declaration_.title,
            "at least one role is required: NAME: {ip: ADDRESS, image: IMAGE, start: COMMAND}");
    }
    if (!yaml_.empty()) make_type(extracted.type);
    extracted.diagnostics = std::move(diagnostics_);
    return extracted;
  }

 private:
  void error(const Position& at, const std::string& what, const std::string& expected) {
    diagnostics_.push_back(manifests::error_at(at, what, expected));
  }

  // Detects "store: 10.0.0.5", a likely attempt to declare a role.
  [[nodiscard]] bool is_bare_address(const Entry& entry) const {
    if (find_built_in(entry.key) || type_.attributes.count(entry.key) != 0) return false;
    const auto text = scalar_text(entry.value);
    return text && parse_address_range(*text).has_value();
  }

  // An attribute whose value has the form of a role counts too, so that the error is about the
  // name.
  [[nodiscard]] bool is_role(const Entry& entry) const {
    if (is_reserved(entry.key) || type_.attributes.count(entry.key) != 0) return false;
    if (const auto* hash = entry.value.get<Hash>()) {
      return !find_built_in(entry.key) || manifests::find_entry(*hash, "ip") != nullptr ||
             manifests::find_entry(*hash, "ips") != nullptr ||
             manifests::find_entry(*hash, "interfaces") != nullptr;
    }
    return std::holds_alternative<Array>(entry.value.data) && entry.key != "ssh_authorized_keys" &&
           entry.key != "cdrom" && entry.key != "allowed_addresses";
  }

  // If the roles have errors, the type still gets their names, to avoid follow-up errors.
  void make_type(Type& type) {
    files_[roles_file] = yaml_;
    TypeRead read = read_type(files_, declaration_.type);
    for (const Diagnostic& diagnostic : read.diagnostics) add_type_diagnostic(diagnostic);
    if (read.type) {
      type = std::move(*read.type);
      return;
    }
    for (const std::string& name : names_) {
      RoleType role;
      role.name = RoleName{name};
      role.least = 0;
      role.most.reset();
      type.roles.push_back(std::move(role));
    }
  }

  // Adds the role's definition to yaml_, and returns the entry with the remaining fields.
  Entry read_role(const Entry& entry) {
    Entry rest{entry.key, {Hash{}, entry.value.at}, entry.at};
    const auto* hash = entry.value.get<Hash>();
    // A role with a static `ip` always has one instance. Any other has any number.
    const Entry* ip = hash ? manifests::find_entry(*hash, "ip") : nullptr;
    const bool is_single_address = ip != nullptr && expand_short_form(*ip).is_null();
    Hash fields{make_entry("count", std::string(is_single_address ? "1" : "0.."))};
    if (!hash) rest.value = entry.value;
    for (const Entry& field : entries_of(entry.value)) {
      const std::string where = prefix_ + entry.key + "." + field.key;
      const auto known =
          std::ranges::find(role_fields(), field.key, &RoleFields::value_type::first);
      if (known == role_fields().end()) {
        std::vector<std::string> names;
        for (const auto& [name, kind] : role_fields()) names.push_back(name);
        diagnostics_.push_back(unknown_field(field.at, where, field.key, names));
        continue;
      }
      if (field.value.is_null()) continue;
      switch (known->second) {
        case FieldKind::kept:
          std::get<Hash>(rest.value.data).push_back(field);
          break;
        case FieldKind::command:
          if (field.key != "health_check" || !is_host_check(field.value)) {
            add_command(fields, entry.key + "-" + field.key, where, field);
          } else if (read_host_check(field.value, {where, diagnostics_})) {
            fields.push_back(make_entry(field.key, with_text_scalars(field.value).data));
          }
          break;
        case FieldKind::list:
          fields.push_back(make_entry(field.key, list(field.value)));
          break;
        case FieldKind::word:
          fields.push_back(scalar(field, where));
          break;
        case FieldKind::edges:
          fields.push_back(make_entry(field.key, edges(entry.key, field.value, where)));
          break;
        case FieldKind::outputs:
          fields.push_back(make_entry(field.key, outputs(field.value, where)));
          break;
      }
    }
    names_.push_back(entry.key);
    yaml_ += yaml_quote(entry.key) + ": " +
             to_line(Value{fields}, {"", ": ", yaml_quote, yaml_quote}) + "\n";
    return rest;
  }

  // Stores a command as the script `file`, and adds a field such as `start: {run: ROLE-start}`.
  void add_command(Hash& to, const std::string& file, const std::string& where,
                   const Entry& field) {
    const auto* hash = field.value.get<Hash>();
    const Value* text = hash ? manifests::find(*hash, "run") : &field.value;
    const auto* command = text ? text->get<std::string>() : nullptr;
    if (!command || command->find_first_not_of(" \t\r\n") == std::string::npos) {
      return error(
          text ? text->at : field.at, where,
          std::string("must be a shell command, or a mapping with the command under 'run'") +
              (field.key == "health_check" ? " or with tcp, http or ping" : ""));
    }
    files_[file] = *command + (command->ends_with('\n') ? "" : "\n");
    Hash options{make_entry("run", file)};
    for (const Entry& option : entries_of(field.value)) {
      if (option.key == "names") {
        options.push_back(make_entry(option.key, list(option.value)));
      } else if (option.key != "run") {
        options.push_back(scalar(option, where + "." + option.key));
      }
    }
    to.push_back(make_entry(field.key, options));
  }

  // {head: {join: COMMAND, leave: COMMAND}}
  Hash edges(const std::string& role, const Value& value, const std::string& where) {
    Hash result;
    if (!value.get<Hash>())
      error(value.at, where, "must be {ROLE: {join: COMMAND, leave: COMMAND}}");
    for (const Entry& other : entries_of(value)) {
      const std::string path = where + "." + other.key;
      if (!other.value.get<Hash>())
        error(other.value.at, path, "must be {join: COMMAND, leave: COMMAND}");
      Hash scripts;
      for (const Entry& script : entries_of(other.value)) {
        if (script.key == "join" || script.key == "leave") {
          add_command(scripts, role + "-" + script.key + "-" + other.key, path + "." + script.key,
                      script);
        } else {
          diagnostics_.push_back(
              unknown_field(script.at, path + "." + script.key, script.key, {"join", "leave"}));
        }
      }
      result.push_back(make_entry(other.key, scripts));
    }
    return result;
  }

  // Accepts one name, a list of names, or {NAME: {secret: true}}.
  Hash outputs(const Value& value, const std::string& where) {
    Hash result;
    for (const Entry& output : entries_of(value)) {
      Hash options;
      for (const Entry& option : entries_of(output.value)) {
        options.push_back(scalar(option, where + "." + output.key + "." + option.key));
      }
      result.push_back(make_entry(output.key, options));
    }
    if (value.get<Hash>()) return result;
    for (const Value& name : as_list(value)) {
      result.push_back(make_entry(scalar_text(name).value_or(""), Hash{}));
    }
    return result;
  }

  static Array list(const Value& value) {
    Array names = as_list(value);
    for (Value& name : names) name = {scalar_text(name).value_or("")};
    return names;
  }

  Entry scalar(const Entry& field, const std::string& where) {
    const bool is_flag =
        field.key == "allow_partial" || field.key == "warm_start" || field.key == "secret";
    const auto text = is_flag ? boolean_text(field.value) : canonical_text(field.value);
    if (!text) error(field.value.at, where, "must be a single value, got " + shown(field.value));
    return make_entry(field.key, text.value_or(""));
  }

  // Adds a diagnostic of read_type(). A path such as "roles.store.health_check.interval" is moved
  // to the closest matching position in the manifest. Others get the position of the title.
  void add_type_diagnostic(const Diagnostic& original) {
    constexpr std::string_view roles = "roles.";
    Diagnostic moved = original;
    moved.at = declaration_.at;
    if (original.what.starts_with(roles)) {
      std::string path = original.what.substr(roles.size());
      moved.what = prefix_ + path;
      const Hash* hash = &declaration_.attributes;
      while (hash && !path.empty()) {
        const std::string key = path.substr(0, path.find('.'));
        path.erase(0, key.size() + 1);
        const Entry* entry = manifests::find_entry(*hash, key);
        if (!entry) break;
        moved.at = path.empty() ? entry->value.at : entry->at;
        hash = entry->value.get<Hash>();
      }
    }
    diagnostics_.push_back(std::move(moved));
  }

  const manifests::Declaration& declaration_;
  const Type& type_;
  std::string prefix_;
  std::string yaml_;                // The content of roles_file.
  std::vector<std::string> names_;  // The role names.
  std::map<std::string, std::string> files_;
  std::vector<Diagnostic> diagnostics_;
};

}  // namespace

std::vector<std::string> inline_role_fields() {
  std::vector<std::string> names;
  for (const auto& [name, kind] : role_fields()) names.push_back(name);
  return names;
}

InlineRoles extract_inline_roles(const manifests::Declaration& declaration, const Type& type) {
  return InlineRoleReader(declaration, type).extract();
}

}  // namespace cierzo
