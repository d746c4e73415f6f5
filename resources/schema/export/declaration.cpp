#include "resources/schema/export/declaration.hpp"

#include <algorithm>
#include <cmath>
#include <functional>
#include <utility>

#include "manifests/number.hpp"
#include "manifests/yaml_tree.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/units.hpp"
#include "resources/desired/expand.hpp"
#include "resources/desired/role_overrides.hpp"
#include "resources/desired/secrets.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/schema/checks/host_checks.hpp"
#include "resources/schema/kinds/kinds.hpp"
#include "resources/schema/lab/lab_parser.hpp"
#include "resources/schema/network/interfaces.hpp"
#include "resources/schema/volumes.hpp"

namespace cierzo {
namespace exported {
namespace {

using manifests::Array;
using manifests::Hash;
using manifests::Value;
using manifests::YamlNode;

void put(Hash& to, std::string_view key, Value value) {
  to.push_back({std::string(key), std::move(value), {}});
}

Value integer(int number) { return {std::int64_t{number}}; }

// Returns a boolean or an integer if that has the same text, so that it is printed without quotes.
Value plain(const std::string& text) {
  if (text == "true" || text == "false") return {text == "true"};
  const auto number = manifests::parse_number<std::int64_t>(text);
  if (number && std::to_string(*number) == text) return {*number};
  return {text};
}

Value real(double number) {
  if (std::trunc(number) == number) return {static_cast<std::int64_t>(number)};
  return {number};
}

template <class Range, class ToText = std::identity>
Value strings(const Range& range, ToText to_text = {}) {
  Array array;
  for (const auto& element : range) array.push_back({std::invoke(to_text, element)});
  return {std::move(array)};
}

// ---- Attributes

// Adds the attributes of a type or a role that differ from their defaults.
void put_attributes(Hash& to, const std::map<std::string, AttributeType>& attributes,
                    const std::string& prefix, const Resource& resource) {
  const auto placeholders = reveal(resource.secrets);  // hide_secrets() has replaced the values.
  for (const auto& [name, attribute] : attributes) {
    const auto& stored = attribute.secret ? placeholders : resource.attributes;
    const auto found = stored.find(prefix + name);
    if (attribute.generate || found == stored.end() ||
        found->second == default_value(attribute, resource))
      continue;
    const std::string& text = found->second;
    if (attribute.kind == AttributeKind::users && !attribute.secret) {
      put(to, name, users_value(text));
    } else if (attribute.secret || attribute.kind == AttributeKind::string ||
               is_compound(attribute.kind)) {
      put(to, name, {text});
    } else {
      put(to, name,
          attribute.kind == AttributeKind::strings ? strings(list_elements(text)) : plain(text));
    }
  }
}

Value backup_value(const BackupPolicy& policy) {
  Hash to, keep;
  put(to, "repo", {policy.repository});
  if (!policy.at.empty()) {
    put(to, "at", policy.at.size() == 1 ? Value{policy.at.front()} : strings(policy.at));
    put(to, "time_zone", {policy.time_zone});
  } else if (policy.every != 0) {
    put(to, "every", {print_backup_interval(policy.every)});
  }
  if (policy.verify != 0 || policy.every != 0)
    put(to, "verify", {print_backup_interval(policy.verify)});
  if (policy.every == 0) put(to, "every", {print_backup_interval(0)});
  for (std::size_t i = 0; i < policy.keep.size(); ++i) {
    if (policy.keep[i] != 0) put(keep, keep_rule_names[i], integer(policy.keep[i]));
  }
  if (!keep.empty()) put(to, "keep", {std::move(keep)});
  if (!policy.roles.empty()) put(to, "roles", strings(policy.roles, &RoleName::value));
  if (!policy.exclude.empty()) put(to, "exclude", strings(policy.exclude));
  return {std::move(to)};
}

// Adds a built-in attribute with the stored `text`. `vm` are the settings that it is a part of.
void put_built_in(Hash& to, std::string_view name, const std::string& text, const VmSettings& vm) {
  if (name == "ssh_user") {
    if (!text.empty()) put(to, name, {text});
  } else if (name == "volumes") {
    put(to, name, volumes_value(vm.volumes));
  } else if (name == "ssh_authorized_keys") {
    if (vm.network == NetworkBy::cloud_init) put(to, name, strings(list_elements(text)));
  } else if (find_built_in(name)->shown_as == ShownAs::list) {
    put(to, name, strings(list_elements(text)));
  } else if (!text.empty() || !find_built_in(name)->secret) {
    // An empty secret follows from the role's `guest_setup` or `channel`.
    put(to, name, plain(text));
  }
}

void put_common_attributes(Hash& to, const Resource& resource, const Type& type) {
  const std::vector<Instance> vms = expand(resource, type);
  // Without `disk_mode`, another cluster would replicate the local disks of stateful VMs.
  const bool names_disk =
      !resource.default_disk && std::ranges::any_of(vms, [](const Instance& vm) {
        return vm.stateful && vm.disk == Disk::local;
      });
  // Without `scsi_disks`, it would put volumes on a bus for which the guest may lack the driver.
  const bool names_bus = std::ranges::any_of(vms, [](const Instance& vm) {
    return vm.disk == Disk::replicated && vm.scsi_disks == ScsiDisks::none &&
           !mounted_volumes(vm.volumes).empty();
  });
  const Resource defaults;
  for (const BuiltInAttribute& attribute : built_in_attributes()) {
    const std::string name(attribute.name), text = attribute.print(resource);
    const bool is_needed = name == "ensure" || (name == "disk_mode" && names_disk) ||
                           (name == "scsi_disks" && names_bus);
    if (type.attributes.contains(name)) continue;
    if (name == "backup" && resource.backup) {
      put(to, name, backup_value(*resource.backup));
    } else if (is_needed || text != attribute.print(defaults)) {
      put_built_in(to, name, text, resource);
    }
  }
}

// ---- Roles

// Joins consecutive addresses into ranges.
Array address_ranges(const std::vector<Slot>& slots) {
  const auto number = [&](std::size_t i) { return parse_ipv4(slots[i].address).value_or(0); };
  Array ranges;
  for (std::size_t first = 0, last = 0; first < slots.size(); first = ++last) {
    while (last + 1 < slots.size() && number(last + 1) == number(last) + 1) ++last;
    ranges.push_back({slots[first].address + (last == first ? "" : "-" + slots[last].address)});
  }
  return ranges;
}

void put_slots(Hash& to, const std::vector<Slot>& slots, const RoleType& role) {
  Array ranges = address_ranges(slots);
  // In a type such as `generic`, `ip` instead of `ips` is what limits a role to one instance.
  if (slots.empty() || slots.front().interfaces.empty()) {
    put(to, role.most == 1 && slots.size() == 1 ? "ip" : "ips",
        ranges.size() == 1 ? ranges.front() : Value{ranges});
  } else if (have_alike_interfaces(slots)) {
    put(to, "interfaces", interfaces_value(slots));
  }
  std::vector<std::string> images;
  for (const Slot& slot : slots) images.push_back(slot.image);
  if (std::set(images.begin(), images.end()).size() == 1) {
    put(to, "image", {images.front()});
  } else {
    put(to, "images", strings(images));
  }
}

// Adds the names of the role's VMs, unless a new resource would give them the same ones.
void put_names(Hash& to, const Resource& resource, const Type& type, const RoleName& role) {
  std::set<std::string> named;  // The addresses whose VMs an earlier role names.
  for (const RoleType& earlier : type.roles) {
    if (earlier.name == role) break;
    for (const Slot& slot : resource.role(earlier.name).slots) named.insert(slot.address);
  }
  named.erase("");
  std::vector<std::string> names;
  bool are_usual = true;
  for (const Slot& slot : resource.role(role).slots) {
    names.push_back(instance_name(resource.name, role, slot).value);
    const InstanceName usual = instance_name(resource.name, role, static_cast<int>(names.size()));
    are_usual = are_usual && (named.contains(slot.address) || names.back() == usual.value);
  }
  // Without addresses, the names also say how many VMs there are.
  const bool are_counted = names.size() > 1 && resource.role(role).slots[0].address.empty();
  if ((are_usual && !are_counted) || type.has_seats) return;
  names.size() == 1 ? put(to, "name", {names.front()}) : put(to, "names", strings(names));
}

void put_rules(Hash& to, const RoleRules& rules, const RoleName& role) {
  std::set<std::string> avoided = rules.anti_affinity;
  if (rules.one_per_host) avoided.insert(role.value);
  if (!avoided.empty()) {
    put(to, "anti_affinity", rules.anti_affinity.empty() ? plain("required") : strings(avoided));
  }
  if (!rules.affinity.empty()) put(to, "affinity", strings(rules.affinity, &RoleName::value));
}

// A key that is left out would get the type's default, so the policy is written in full.
Value autoscale_value(const AutoscalePolicy& policy, const RoleType& role,
                      const Resource& resource) {
  Hash to;
  put(to, "min", integer(policy.min));
  put(to, "max", integer(policy.max));
  if (policy.kind == PolicyKind::program) {
    put(to, "program", {policy.program});
  } else {
    put(to, policy.kind == PolicyKind::queue ? "queue" : "metric", {to_string(policy.metric)});
    // A target that has the value of the type's attribute keeps following that attribute.
    const Value* usual = manifests::find(role.autoscale, "target");
    const std::string attribute = usual ? scalar_text(*usual).value_or("") : "";
    const Value target = real(policy.target);
    put(to, "target",
        scalar_text(target) == value_or(resource.attributes, attribute) ? Value{attribute}
                                                                        : target);
  }
  if (policy.kind == PolicyKind::target) {
    put(to, "headroom",
        plain(policy.headroom ? std::to_string(std::lround(*policy.headroom * 100)) + "%"
                              : "auto"));
  } else if (policy.kind == PolicyKind::queue) {
    if (policy.running) put(to, "running", {to_string(*policy.running)});
    put(to, "high_water", real(policy.high_water));
    put(to, "low_water", real(policy.low_water));
  }
  put(to, "scale_in_delay", {print_duration(policy.scale_in_delay)});
  Array windows;
  for (const TimeWindow& window : policy.time_windows) {
    const std::string text = to_string(window);  // The text ends with the time zone.
    Hash fields;
    put(fields, "min", integer(window.min));
    put(fields, "when", {text.substr(0, text.rfind(' '))});
    put(fields, "time_zone", {window.time_zone});
    windows.push_back({std::move(fields)});
  }
  if (!windows.empty() || manifests::find(role.autoscale, "time_windows")) {
    put(to, "time_windows", {std::move(windows)});
  }
  if (policy.warm != 0 || manifests::find(role.autoscale, "warm")) {
    put(to, "warm", integer(policy.warm));
  }
  return {std::move(to)};
}

Value overflow_value(const Overflow& overflow) {
  Hash to;
  put(to, "cloud", {overflow.cloud});
  put(to, "max", integer(overflow.max));
  put(to, "image", {overflow.image});
  put(to, "types", strings(overflow.types));
  if (overflow.spot) put(to, "spot", {true});
  if (overflow.only) put(to, "only", {true});
  if (const Duration after = overflow.return_after; after != return_after_default) {
    put(to, "return_after", {after == Duration::zero() ? "off" : print_duration(after)});
  }
  return {std::move(to)};
}

// Converts a part of roles_file to the form of a manifest, which has the text of each command in
// place of the name of its script (inline_roles.hpp). The order stays, because it is in the digest.
Value inline_value(const YamlNode& node, const Type& type) {
  if (node.kind == YamlNode::Kind::sequence) {
    Array array;
    for (const YamlNode& child : node.children) array.push_back(inline_value(child, type));
    return {std::move(array)};
  }
  if (node.kind != YamlNode::Kind::mapping) return plain(node.text);
  Hash hash;
  for (const manifests::YamlEntry& entry : node.entries) {
    const auto script = type.scripts.find(entry.value.text);
    if (entry.key != "run" || script == type.scripts.end()) {
      put(hash, entry.key, inline_value(entry.value, type));
      continue;
    }
    const bool has_login = type.has_seats && script->first.ends_with("-start");
    std::string command = has_login ? declared_start_script(type, script->second) : script->second;
    if (!command.empty() && command.find('\n') == command.size() - 1) command.pop_back();
    if (node.entries.size() == 1) return {std::move(command)};
    put(hash, entry.key, {std::move(command)});
  }
  return {std::move(hash)};
}

// Adds the fields that apply to all VMs of the role.
void put_role_settings(Hash& to, const RoleType& role, const Resource& resource) {
  const RoleName& name = role.name;
  const RoleSpec& spec = resource.role(name);
  if (spec.count && !(spec.autoscale && spec.count == spec.autoscale->min))
    put(to, "count", integer(*spec.count));
  if (spec.stateful) put(to, stateful_field, {*spec.stateful});
  const VmSettings vm = vm_settings_of({name}, resource);
  for (const BuiltInAttribute& attribute : built_in_attributes()) {
    if (attribute.vm.copy && spec.overrides.names.contains(std::string(attribute.name)))
      put_built_in(to, attribute.name, attribute.vm.print(spec.overrides.values), vm);
  }
  put_attributes(to, role.attributes, name.value + ".", resource);
  put_rules(to, spec.rules, name);
  if (spec.autoscale) put(to, "autoscale", autoscale_value(*spec.autoscale, role, resource));
  Array clouds;
  for (const Overflow& overflow : spec.overflow) clouds.push_back(overflow_value(overflow));
  if (!clouds.empty()) put(to, "overflow", clouds.size() == 1 ? clouds.front() : Value{clouds});
}

// Removes the fields that the parser of labs adds to each role (lab_parser.hpp).
void drop_seat_fields(Hash& fields, const Resource& lab) {
  const auto image = lab.attributes.find("image");
  std::erase_if(fields, [&](const manifests::Entry& field) {
    return field.key == "ips" || (field.key == stateful_field && field.value == Value{true}) ||
           (field.key == "start" && field.value == plain("")) ||
           (field.key == "image" && image != lab.attributes.end() &&
            field.value == Value{image->second});
  });
}

// VMs with different kinds of interfaces need a mapping each. The first has the role's own fields.
Value role_value(Hash fields, const Resource& resource, const RoleType& role) {
  const std::vector<Slot>& slots = resource.role(role.name).slots;
  if (have_alike_interfaces(slots)) return {std::move(fields)};
  const std::set<std::string> per_vm{"ip", "ips", "image", "images", "name", "names"};
  std::erase_if(fields, [&](const manifests::Entry& field) { return per_vm.contains(field.key); });
  Array members;
  for (const Slot& slot : slots) {
    Hash own = std::exchange(fields, {});
    put_slots(own, {slot}, role);
    put(own, "name", {instance_name(resource.name, role.name, slot).value});
    members.push_back({std::move(own)});
  }
  return {std::move(members)};
}

Hash declared_attributes(const Resource& resource, const Type& type) {
  Hash to;
  put_common_attributes(to, resource, type);
  put_attributes(to, type.attributes, "", resource);
  const auto own = type.files.find(roles_file);
  const bool is_inline = type.roles_in_manifest && own != type.files.end();
  const auto definitions = manifests::parse_yaml_tree(is_inline ? own->second : "", roles_file);
  const auto checks = manifests::parse_yaml_tree(value_or(type.files, checks_file), checks_file);
  Hash lab_roles;
  for (const RoleType& role : type.roles) {
    if (!resource.roles.contains(role.name)) continue;
    Hash fields;
    put_slots(fields, resource.role(role.name).slots, role);
    put_names(fields, resource, type, role.name);
    put_role_settings(fields, role, resource);
    if (const YamlNode* definition = definitions.root.find(role.name.value)) {
      for (const manifests::YamlEntry& entry : definition->entries) {
        if (entry.key != "count") put(fields, entry.key, inline_value(entry.value, type));
      }
    }
    if (const YamlNode* check = checks.root.find(role.name.value))
      put(fields, "health_check", inline_value(*check, type));
    if (checks.root.find(reset_key(role.name))) put(fields, "allow_reset", plain("false"));
    if (type.has_seats) drop_seat_fields(fields, resource);
    put(type.has_seats ? lab_roles : to, role.name.value,
        role_value(std::move(fields), resource, role));
  }
  const Hash default_roles{{"vm", {Hash{}}}};
  if (type.has_seats && lab_roles != default_roles) put(to, "roles", {std::move(lab_roles)});
  return to;
}

Hash attributes_by_slot(const Resource& resource, const Type& type) {
  Hash to;
  put_common_attributes(to, resource, type);
  put_attributes(to, type.attributes, "", resource);
  for (const RoleType& role : type.roles) {
    if (!resource.roles.contains(role.name)) continue;
    // The settings have a mapping without VMs, so that `count` multiplies no slot.
    Hash settings{{"ips", {Array{}}}, {"images", {Array{}}}};
    put_role_settings(settings, role, resource);
    Array members{Value{std::move(settings)}};
    for (const Slot& slot : resource.role(role.name).slots) {
      Hash own{{"image", {slot.image}}};
      slot.interfaces.empty() ? put(own, "ip", {slot.address})
                              : put(own, "interfaces", interfaces_value({slot}));
      if (!slot.vm.value.empty())
        put(own, role.attributes.contains("name") ? "names" : "name", {slot.vm.value});
      members.push_back({std::move(own)});
    }
    put(to, role.name.value, {std::move(members)});
  }
  return to;
}

}  // namespace
}  // namespace exported

manifests::Declaration export_declaration(const Resource& resource, const Type& type) {
  return {resource.type, resource.name.value,
          exported::declared_attributes(without_share_volumes(hide_secrets(resource), type), type)};
}

manifests::Value export_backup(const BackupPolicy& policy) {
  return exported::backup_value(policy);
}

manifests::Declaration export_by_slot(const Resource& resource, const Type& type) {
  return {resource.type, resource.name.value,
          exported::attributes_by_slot(without_share_volumes(resource, type), type)};
}

}  // namespace cierzo
