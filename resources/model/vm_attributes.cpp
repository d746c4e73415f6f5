#include "resources/model/vm_attributes.hpp"

#include <algorithm>
#include <iterator>

#include "resources/common/ipv4.hpp"
#include "resources/common/units.hpp"
#include "resources/model/spec.hpp"

namespace cierzo {
namespace {

std::string joined(const std::vector<std::string>& lines) {
  std::string text;
  for (const std::string& line : lines) text += (text.empty() ? "" : "\n") + line;
  return text;
}

std::vector<std::string> lines_of(std::string_view text) {
  std::vector<std::string> lines;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find('\n'), text.size());
    lines.emplace_back(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return lines;
}

NetworkBy network_of(std::string_view name) {
  for (const NetworkBy one : {NetworkBy::cloud_init, NetworkBy::image}) {
    if (network_name(one) == name) return one;
  }
  return NetworkBy::agent;
}

struct Field {
  std::string_view name;
  bool secret;
  std::string (*text)(const Resource&);
  void (*set)(Instance&, const std::string&);
};

// `channel` has none: without a user for ssh it is the guest agent.
constexpr Field kept[] = {
    {"vm_mem", false, [](const Resource& r) { return print_memory(r.memory_kib); },
     [](Instance& i, const std::string& t) {
       i.memory_kib = parse_memory_kib(t).value_or(i.memory_kib);
     }},
    {"vm_ncpu", false, [](const Resource& r) { return std::to_string(r.vcpus); },
     [](Instance& i, const std::string& t) {
       i.vcpus = static_cast<int>(parse_memory_kib(t).value_or(1));  // A number without a unit.
     }},
    {"vm_domain", false, [](const Resource& r) { return r.domain_template; },
     [](Instance& i, const std::string& t) { i.domain_template = t; }},
    {"pool", false, [](const Resource& r) { return joined(r.pool); },
     [](Instance& i, const std::string& t) { i.pool = lines_of(t); }},
    {"disk", false,
     [](const Resource& r) { return std::string(r.disk == Disk::shared ? "shared" : "local"); },
     [](Instance& i, const std::string& t) {
       i.disk = t == "shared" ? Disk::shared : Disk::local;
     }},
    {"on_isolation", false,
     [](const Resource& r) {
       return std::string(r.on_isolation == OnIsolation::ignore ? "ignore" : "pause");
     },
     [](Instance& i, const std::string& t) {
       i.on_isolation = t == "ignore" ? OnIsolation::ignore : OnIsolation::pause;
     }},
    {"network", false, [](const Resource& r) { return network_name(r.network); },
     [](Instance& i, const std::string& t) { i.network = network_of(t); }},
    {"user_data", true, [](const Resource& r) { return r.cloud_init.user_data; },
     [](Instance& i, const std::string& t) { i.cloud_init.user_data = t; }},
    {"ssh_authorized_keys", false, [](const Resource& r) { return joined(r.cloud_init.ssh_keys); },
     [](Instance& i, const std::string& t) { i.cloud_init.ssh_keys = lines_of(t); }},
    {"ssh_user", false, [](const Resource& r) { return r.ssh.user; },
     [](Instance& i, const std::string& t) { i.ssh.user = t; }},
    {"ssh_key", true, [](const Resource& r) { return r.ssh.key; },
     [](Instance& i, const std::string& t) { i.ssh.key = t; }}};

std::string key_of(const RoleName& role, const Field& field) {
  return role.value + "." + std::string(field.name);
}

// As the resource keeps it; nullptr: the role does not say it.
const std::string* find(const Resource& resource, const Type& type, const RoleName& role,
                        const Field& field) {
  const auto& all = field.secret ? resource.secrets : resource.attributes;
  const auto found = all.find(key_of(role, field));
  return found == all.end() || !is_of_vms(type, found->first) ? nullptr : &found->second;
}

}  // namespace

bool is_vm_field(std::string_view name) {
  return std::find(std::begin(vm_fields), std::end(vm_fields), name) != std::end(vm_fields);
}

bool is_of_vms(const Type& type, std::string_view attribute) {
  const std::size_t point = attribute.rfind('.');
  if (point == attribute.npos) return false;
  const std::string_view field = attribute.substr(point + 1);
  if (!is_vm_field(field) && field != stateful_field) return false;
  const RoleType* role = type.role(RoleName{std::string(attribute.substr(0, point))});
  return role && !role->attributes.contains(std::string(field));
}

bool is_stateful(const std::vector<RoleName>& declared, const std::vector<RoleName>& roles,
                 const Resource& resource, const Type& type) {
  const auto says = [&](const RoleName& role, const char* value) {
    const auto found = resource.attributes.find(role.value + "." + stateful_field);
    return found != resource.attributes.end() && is_of_vms(type, found->first) &&
           found->second == value;
  };
  const auto says_true = [&](const RoleName& role) { return says(role, "true"); };
  const auto says_false = [&](const RoleName& role) { return says(role, "false"); };
  if (std::any_of(declared.begin(), declared.end(), says_true)) return true;
  if (std::all_of(declared.begin(), declared.end(), says_false)) return false;
  return std::any_of(roles.begin(), roles.end(), [&](const RoleName& role) {
    return type.role(role)->stateful && !says_false(role);
  });
}

void keep_vms_of(const RoleName& role, const Resource& own, const std::set<std::string>& said,
                 Resource& to) {
  for (const Field& field : kept) {
    std::string text = field.text(own);
    if (!said.contains(std::string(field.name)) && text == field.text(to)) continue;
    (field.secret ? to.secrets : to.attributes)[key_of(role, field)] = std::move(text);
  }
}

void set_vms_of(const std::vector<RoleName>& roles, const Resource& resource, const Type& type,
                Instance& instance) {
  for (const RoleName& role : roles) {
    for (const Field& field : kept) {
      if (const std::string* text = find(resource, type, role, field)) field.set(instance, *text);
    }
  }
  // After a rollback there may be secrets that nobody asks for.
  if (instance.network != NetworkBy::cloud_init) instance.cloud_init = {};
  if (instance.ssh.user.empty()) instance.ssh = {};
}

void warn_of_images(const Resource& resource, const Type& type,
                    const std::map<RoleName, manifests::Position>& role_at,
                    const std::string& prefix, std::vector<manifests::Diagnostic>& diagnostics) {
  std::map<std::string, std::string> images;
  for (const RoleType& role : type.roles) {
    const auto slots = resource.slots.find(role.name);
    if (slots == resource.slots.end()) continue;
    for (const Slot& slot : slots->second) {
      const auto [known, added] = images.emplace(slot.address, slot.image);
      if (added || known->second == slot.image) continue;
      diagnostics.push_back(manifests::warning(role_at.at(role.name), prefix + role.name.value,
                                               slot.address + " has other roles with the image " +
                                                   known->second + ": " + slot.image + " is used"));
      known->second = slot.image;
    }
  }
}

void warn_of_vms(const Resource& resource, const Type& type,
                 const std::map<RoleName, manifests::Position>& role_at, const std::string& prefix,
                 std::vector<manifests::Diagnostic>& diagnostics) {
  for (const Field& field : kept) {
    std::map<std::string, std::pair<RoleName, std::string>> known;  // by address
    for (const RoleType& role : type.roles) {
      const auto slots = resource.slots.find(role.name);
      const std::string* text = find(resource, type, role.name, field);
      if (slots == resource.slots.end() || !text) continue;
      for (const Slot& slot : slots->second) {
        const std::pair said{role.name, *text};
        const auto [before, added] = known.emplace(slot.address, said);
        if (added || before->second.second == *text) continue;
        diagnostics.push_back(manifests::warning(
            role_at.at(role.name), prefix + role.name.value + "." + std::string(field.name),
            slot.address + " has the role " + before->second.first.value +
                ", too, which says otherwise: what " + role.name.value + " says is used"));
        before->second = said;
      }
    }
  }
}

}  // namespace cierzo
