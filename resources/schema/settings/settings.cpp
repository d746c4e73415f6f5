#include "resources/schema/settings/settings.hpp"

#include <algorithm>
#include <optional>
#include <tuple>

#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "manifests/scalar.hpp"
#include "manifests/yaml_tree.hpp"
#include "resources/common/json_value.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"
#include "resources/desired/role_overrides.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/schema/attributes.hpp"
#include "resources/schema/export/declaration.hpp"
#include "resources/schema/inline_roles.hpp"
#include "resources/schema/role_addresses.hpp"
#include "resources/schema/settings/interface_list.hpp"
#include "resources/schema/settings/paths.hpp"
#include "resources/schema/volumes.hpp"

namespace cierzo {
namespace setting_edits {
namespace {

using manifests::Array;
using manifests::Hash;
using manifests::Value;
using Keys = std::vector<std::string>;

constexpr std::size_t key_parts_max = 8;

// A list of scalars is one text.
void flatten(const std::string& key, const Value& value, SettingTexts& to) {
  const auto* array = value.get<Array>();
  if (const auto* hash = value.get<Hash>()) {
    for (const manifests::Entry& entry : *hash) flatten(key + "." + entry.key, entry.value, to);
  } else if (array && std::ranges::any_of(*array, &Value::is_collection)) {
    for (std::size_t i = 0; i < array->size(); ++i)
      flatten(key + "." + std::to_string(i), (*array)[i], to);
  } else if (array && array->size() > 1) {
    to[key] = print_json(value);
  } else {
    for (const Value& only : as_list(value)) {
      if (const std::string text = scalar_text(only).value_or(""); !text.empty()) to[key] = text;
    }
  }
}

// Returns no parts for a key that is malformed.
Keys split_key(const std::string& key) {
  Keys parts(1);
  for (const char c : key) c == '.' ? parts.push_back("") : parts.back().push_back(c);
  const auto is_valid = [](const std::string& part) { return manifests::is_alnum_or(part, "_-"); };
  return parts.size() <= key_parts_max && std::ranges::all_of(parts, is_valid) ? parts : Keys{};
}

Value parse_text(const std::string& text, std::vector<manifests::Diagnostic>& errors) {
  if (text.find_first_of("[{'\"") == 0) {
    const manifests::YamlTree tree = manifests::parse_yaml_tree(text, "");
    errors = tree.diagnostics;
    return manifests::yaml_value(tree.root);
  }
  Value value = manifests::read_plain_scalar(text);
  if (value.get<double>() || canonical_text(value) != text) value = {text};
  value.at.line = 1;  // A user has typed it.
  return value;
}

// One key of the change.
struct Edit {
  std::string key{}, text{};
  RoleName role{};         // Empty for the mapping of the resource itself.
  Keys path{};             // In that mapping; never empty.
  bool is_listed = false;  // The setting already has this text.
};

class Editor {
 public:
  Editor(const Resource& resource, const Type& type, const RoleName& role)
      : resource_(resource), type_(type), role_(role) {
    if (role_.value.empty() && resource.roles.size() == 1) role_ = resource.roles.begin()->first;
    result_.declaration = export_declaration(resource, type);
    root_.data = result_.declaration.attributes;
    listed_ = list_resource_settings(resource);
    if (resource.roles.contains(role_)) listed_.merge(list_role_settings(resource, role_));
  }

  ChangedSettings run(const SettingsChange& change) {
    if (!role_.value.empty() && !resource_.roles.contains(role_))
      return {.errors = {{"role", "must be one of " + role_names()}}};
    for (const std::string& key : change.added) {
      if (const auto edit = resolve(key, "{}")) add(*edit);
    }
    std::vector<Edit> edits;
    for (const auto& [key, text] : change.values) {
      auto edit = resolve(key, std::string(trimmed(text)));
      if (edit && !edit->is_listed) edits.push_back(std::move(*edit));
    }
    drop_replaced_schedule(edits);
    for (const Edit& edit : edits) {
      if (!edit.text.empty()) set(edit);
    }
    // In this order, each index means the element that had it before the change.
    std::ranges::stable_sort(edits, {}, [](const Edit& edit) {
      return std::tuple(edit.path.size(), edit.path.back().size(), edit.path.back());
    });
    for (auto edit = edits.rbegin(); edit != edits.rend(); ++edit) {
      if (edit->text.empty()) unset(*edit);
    }
    for (const RoleName& role : with_open_interfaces_)
      finish_interface_list_edit(mapping(role), resource_.role(role).slots);
    result_.differs = *root_.get<Hash>() != result_.declaration.attributes;
    result_.declaration.attributes = *root_.get<Hash>();
    return std::move(result_);
  }

 private:
  std::nullopt_t reject(const std::string& key, const std::string& text) {
    result_.errors.emplace(key, text);
    return std::nullopt;
  }

  [[nodiscard]] std::string role_names() const {
    return manifests::join(resource_.roles, ", ",
                           [](const auto& entry) { return entry.first.value; });
  }

  // ---- Where a key belongs

  // A role whose VMs have a mapping each has its settings in the first one.
  [[nodiscard]] Keys mapping_path(const RoleName& role) const {
    if (role.value.empty()) return {};
    if (type_.has_seats) return {"roles", role.value};
    const Value* value = manifests::find(result_.declaration.attributes, role.value);
    return value && value->get<Array>() ? Keys{role.value, "0"} : Keys{role.value};
  }

  // No edit replaces a role as a whole, so its path stays valid.
  Value& mapping(const RoleName& role) {
    return *value_paths::find_or_add(root_, mapping_path(role));
  }

  [[nodiscard]] Keys resource_keys() const {
    Keys all;
    for (const BuiltInAttribute& attribute : built_in_attributes())
      all.emplace_back(attribute.name);
    for (const auto& [name, attribute] : type_.attributes) all.push_back(name);
    return all;
  }

  [[nodiscard]] Keys role_keys(const RoleName& role) const {
    if (type_.roles_in_manifest) return inline_role_fields();
    Keys all = common_role_fields();
    all.emplace_back("health_check");
    for (const std::string& name : vm_attribute_names()) all.push_back(name);
    if (const RoleType* known = type_.role(role)) {
      for (const auto& [name, attribute] : known->attributes) all.push_back(name);
    }
    return all;
  }

  [[nodiscard]] bool is_inherited(const std::string& name) const {
    return is_vm_attribute(name) && !type_.attributes.contains(name);
  }

  // The only role gets no override of its own, so that its manifest stays as simple as it is.
  [[nodiscard]] bool belongs_to_role(const std::string& name) const {
    if (!is_inherited(name)) return std::ranges::count(resource_keys(), name) == 0;
    return !role_.value.empty() &&
           (resource_.roles.size() > 1 || resource_.role(role_).overrides.names.contains(name));
  }

  std::optional<Edit> resolve(const std::string& key, const std::string& text) {
    Edit edit{key, text, {}, split_key(key), !text.empty() && value_or(listed_, key) == text};
    Keys& path = edit.path;
    if (path.empty()) return reject(key, "a name must consist of letters, digits, - and _");
    const bool names_role = resource_.roles.contains({path.front()});
    if (names_role) {
      if (path.size() == 1) return reject(key, "is a role; name a field, as in " + key + ".vm_mem");
      edit.role = {path.front()};
      path.erase(path.begin());
    } else if (belongs_to_role(path.front())) {
      edit.role = role_;
    }
    const std::string name = path.front();
    Keys known = role_keys(edit.role);
    if (!names_role) {
      for (const std::string& other : resource_keys()) known.push_back(other);
      for (const auto& [role, spec] : resource_.roles) known.push_back(role.value);
    }
    if (std::ranges::count(known, name) == 0 && std::ranges::count(resource_keys(), name) > 0)
      return reject(key,
                    "applies to all roles; set it for " + resource_.name.value + " as a whole");
    if (std::ranges::count(known, name) == 0)
      return reject(key,
                    to_string(manifests::unknown_name({}, "unknown setting", name, known, "")));
    if (edit.role.value.empty() && belongs_to_role(name))
      return reject(key,
                    "is a field of a role; write ROLE." + key + ", with one of " + role_names());
    if (const std::string why = find_obstacle(edit); !why.empty()) return reject(key, why);
    note_paths(edit);
    return edit;
  }

  [[nodiscard]] std::string find_obstacle(const Edit& edit) const {
    const std::string& name = edit.path.front();
    if (name == "name" || name == "names" || name == "renamed_from")
      return "cannot be set by itself; to rename something, edit the manifest";
    if (name == "ensure" && edit.text == "absent") return "must be running or stopped";
    if ((name == "vm_mem" || name == "vm_mem_max") && is_inherited(name)) {
      std::vector<manifests::Diagnostic> ignored;  // set() reports them.
      const std::string size = scalar_text(parse_text(edit.text, ignored)).value_or("");
      if (const ValueError error = check_memory_unit(size)) return *error;
    }
    if (edit.role.value.empty()) return {};
    const bool is_per_vm = name == "interfaces" || name == "ip" || name == "ips" ||
                           (!type_.has_seats && (name == "image" || name == "images"));
    if (!is_per_vm || !list_interfaces(resource_.role(edit.role).slots).is_null()) return {};
    return type_.has_seats ? "is not available in a lab"
                           : "differs between the VMs of the role; edit the manifest";
  }

  // The address of the first interface has three spellings.
  void note_paths(Edit& edit) {
    Keys& path = edit.path;
    std::string prefix;
    for (const std::string& part : mapping_path(edit.role)) prefix += part + ".";
    if (!prefix.empty() && (path[0] == "ip" || path[0] == "ips") &&
        (value_paths::find(mapping(edit.role), "interfaces") ||
         (path[0] == "ip" && resource_.role(edit.role).slots.size() == 1))) {
      path.insert(path.begin(), {"interfaces", "0"});
    }
    const std::string joined = manifests::join(path, ".");
    result_.keys[prefix + joined] = edit.key;
    if (joined == "interfaces.0.ip" || joined == "interfaces.0.ips")
      result_.keys[prefix + "ip"] = result_.keys[prefix + "ips"] = edit.key;
    if (path[0] == "cdrom") result_.keys.emplace(prefix + "cdrom", edit.key);
  }

  // ---- The changes

  // Returns a copy of the mapping, in which the attribute is spelled out.
  Value prepare(const Edit& edit) {
    const std::string& name = edit.path.front();
    if (edit.role.value.empty()) return root_;
    if (name == "interfaces" && with_open_interfaces_.insert(edit.role).second)
      begin_interface_list_edit(mapping(edit.role), resource_.role(edit.role).slots);
    const Value* own = value_paths::find(root_, mapping_path(edit.role));
    Value fields = own ? *own : Value{Hash{}};
    const Value* common = is_inherited(name) ? value_paths::find(root_, name) : nullptr;
    if (common && edit.path.size() > 1 && !value_paths::find(fields, name))
      set_member(fields, name, *common);
    return fields;
  }

  void store(const Edit& edit, Value fields) {
    mapping(edit.role) = std::move(fields);
    const std::string& name = edit.path.front();
    for (const auto& [role, spec] : resource_.roles) {
      if (!edit.role.value.empty() || !spec.overrides.names.contains(name)) continue;
      result_.warnings.push_back("the role " + role.value + " has its own " + name +
                                 ", whose key is " + role.value + "." + edit.key);
    }
  }

  void add(const Edit& edit) {
    if (Value fields = prepare(edit); !value_paths::find(fields, edit.path)) return set(edit);
    reject(edit.key, "already exists");
  }

  void set(const Edit& edit) {
    std::vector<manifests::Diagnostic> errors;
    Value fields = prepare(edit), value = parse_text(edit.text, errors);
    Value* to = value_paths::find_or_add(fields, edit.path);
    if (!errors.empty()) {
      reject(edit.key, "is not valid YAML: " + to_string(errors.front()));
    } else if (to == nullptr) {
      reject(edit.key, "there is no such part; the elements of a list are numbered from 0");
    } else {
      *to = std::move(value);
      store(edit, std::move(fields));
    }
  }

  // An empty mapping stays, so that a volume without a size is an error and not a deletion.
  void unset(const Edit& edit) {
    Value fields = prepare(edit);
    const std::string& name = edit.path.front();
    if (value_paths::remove(fields, edit.path)) {
      const Keys keep{"backup", "keep"};
      if (const Value* rules = value_paths::find(fields, keep); rules && *rules == Value{Hash{}})
        value_paths::remove(fields, keep);
      store(edit, std::move(fields));
    } else if (edit.path.size() == 1 && is_inherited(name) && value_paths::find(root_, name)) {
      reject(edit.key, "is set for the whole resource, so one role cannot remove it");
    }
  }

  // A backup policy has either an interval or times of day.
  void drop_replaced_schedule(const std::vector<Edit>& edits) {
    Value* policy = resource_.backup ? value_paths::find(root_, "backup") : nullptr;
    if (policy == nullptr) return;
    const Edit *at = find_by(edits, &Edit::key, "backup.at"),
               *every = find_by(edits, &Edit::key, "backup.every");
    if (at && !at->text.empty()) {
      value_paths::remove(*policy, "every");
    } else if (at || (every && !every->text.empty())) {
      value_paths::remove(*policy, "at");
      value_paths::remove(*policy, "time_zone");
    }
  }

  const Resource& resource_;
  const Type& type_;
  RoleName role_;
  SettingTexts listed_;
  Value root_;
  std::set<RoleName> with_open_interfaces_;
  ChangedSettings result_;  // The result has the stored declaration until the end.
};

}  // namespace
}  // namespace setting_edits

SettingTexts list_resource_settings(const Resource& resource) {
  SettingTexts all;
  for (const BuiltInAttribute& attribute : built_in_attributes()) {
    if (!attribute.is_vm_attribute() && attribute.name != "backup")
      setting_edits::flatten(std::string(attribute.name), {attribute.print(resource)}, all);
  }
  if (resource.backup) setting_edits::flatten("backup", export_backup(*resource.backup), all);
  return all;
}

SettingTexts list_role_settings(const Resource& resource, const RoleName& role) {
  const VmSettings vm = vm_settings_of({role}, resource);
  SettingTexts all;
  for (const BuiltInAttribute& attribute : built_in_attributes()) {
    if (!attribute.is_vm_attribute() || attribute.secret || attribute.shown_as == ShownAs::changed)
      continue;
    manifests::Array lines;
    for (const std::string& line : list_elements(attribute.vm.print(vm))) lines.push_back({line});
    setting_edits::flatten(
        std::string(attribute.name),
        attribute.name == "volumes" ? volumes_value(vm.volumes) : manifests::Value{lines}, all);
  }
  for (std::size_t i = 0; i < vm.cdroms.size(); ++i)
    all["cdrom." + std::to_string(i)] = vm.cdroms[i];
  setting_edits::flatten("interfaces", list_interfaces(resource.role(role).slots), all);
  return all;
}

ChangedSettings change_settings(const Resource& resource, const Type& type,
                                const SettingsChange& change) {
  return setting_edits::Editor(resource, type, change.role).run(change);
}

}  // namespace cierzo
