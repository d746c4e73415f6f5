#include "resources/schema/type_fields.hpp"

#include <algorithm>

#include "manifests/number.hpp"
#include "manifests/scalar.hpp"
#include "resources/common/units.hpp"

namespace cierzo {

using manifests::Position;
using manifests::YamlEntry;
using manifests::YamlNode;
using Kind = YamlNode::Kind;

std::optional<int> parse_small_number(const std::string& text) {
  const auto value = manifests::parse_number<int>(text);
  return value >= 0 && value <= 9999 ? value : std::nullopt;
}

std::optional<Duration> parse_delay(const std::string& text) {
  return parse_duration(text, std::chrono::milliseconds(1), std::chrono::weeks(1));
}

void TypeFields::error(const Position& at, const std::string& what, const std::string& expected) {
  diagnostics.push_back(manifests::error_at(at, what, expected));
}

manifests::Diagnostic unknown_field(const Position& at, const std::string& what,
                                    const std::string& key, const std::vector<std::string>& known,
                                    const std::string& text) {
  manifests::Diagnostic unknown = manifests::unknown_name(at, what, key, known, text);
  if (unknown.nearest.empty()) unknown.accepted = known;
  return unknown;
}

void TypeFields::check_known_keys(const YamlNode& node, const std::string& where,
                                  const std::vector<std::string>& keys) {
  for (const YamlEntry& entry : entries(node, where)) {
    if (std::find(keys.begin(), keys.end(), entry.key) != keys.end()) continue;
    const std::string what = where.empty() ? entry.key : where + "." + entry.key;
    diagnostics.push_back(unknown_field(entry.at, what, entry.key, keys));
  }
}

const std::vector<YamlEntry>& TypeFields::entries(const YamlNode& node, const std::string& where) {
  if (node.kind != Kind::mapping && node.kind != Kind::null) {
    error(node.at, where.empty() ? "type.yaml" : where, "must be a mapping");
  }
  return node.entries;
}

bool TypeFields::boolean(const YamlNode& node, const std::string& where, const std::string& key) {
  const YamlNode* found = node.find(key);
  if (!found) return false;
  const auto flag = manifests::parse_boolean(found->text);
  if (!flag)
    error(found->at, where.empty() ? key : where + "." + key,
          "must be true or false, got '" + found->text + "'");
  return flag.value_or(true);
}

void TypeFields::duration(const YamlNode& node, const std::string& where, const std::string& key,
                          Duration& value) {
  const YamlNode* found = node.find(key);
  if (!found) return;
  if (const auto duration = parse_delay(found->text)) {
    value = *duration;
  } else {
    error(found->at, where + "." + key,
          std::string(expected_delay) + ", got '" + found->text + "'");
  }
}

RoleName TypeFields::role(const std::string& name, const Position& at, const std::string& where) {
  if (std::find(roles_.begin(), roles_.end(), name) == roles_.end()) {
    diagnostics.push_back(
        manifests::unknown_name(at, where, name, roles_, "unknown role '" + name + "'"));
  }
  return RoleName{name};
}

std::vector<RoleName> TypeFields::roles(const YamlNode& node, const std::string& where,
                                        const std::string& key) {
  std::vector<RoleName> names;
  const YamlNode* found = node.find(key);
  if (!found) return names;
  if (found->kind != Kind::sequence) {
    error(found->at, where + "." + key, "must be a list of roles");
  }
  for (const YamlNode& child : found->children) {
    names.push_back(role(child.text, child.at, where + "." + key));
  }
  return names;
}

bool TypeFields::has_script(const std::string& name, const Position& at, const std::string& where) {
  if (!name.empty() && name != "type.yaml" && files_.count(name) != 0) return true;
  error(at, where,
        name.empty() ? "a script name is required"
                     : "the type's directory has no script '" + name + "'");
  return false;
}

}  // namespace cierzo
