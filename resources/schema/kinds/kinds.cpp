#include "resources/schema/kinds/kinds.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <sstream>

#include "manifests/ascii.hpp"
#include "resources/common/digest.hpp"
#include "resources/desired/role_overrides.hpp"
#include "resources/desired/secrets.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/schema/cloud_init.hpp"
#include "resources/schema/volumes.hpp"

namespace cierzo {
namespace {

// A guest gets the text twice in one command: in the environment, and in resource.json.
constexpr std::size_t compound_bytes_max = 32 * 1024;
// Lower UIDs belong to the system, and higher ones are negative in some programs.
constexpr std::int64_t uid_min = 1000, uid_max = 0x7ffd'ffff;

// A UID follows from the name alone, so it outlasts the removal of the user, a restore, and the
// resource itself. The range is one that systemd leaves unused. (https://systemd.io/UIDS-GIDS)
std::int64_t derive_uid(const std::string& name) {
  constexpr std::int64_t first = 0x7000'0000;
  return first + std::stoll(sha256(name).substr(0, 12), nullptr, 16) % (uid_max - first);
}

struct DeclaredUser {
  std::string uid;
  std::vector<std::string> keys{};
};

DeclaredUser read_user(const manifests::Entry& entry, const FileReader& read_file,
                       const FieldReport& report) {
  if (!is_user_name(entry.key) || entry.key == "root") {
    report.error(entry.at,
                 "a user name has at most 32 lowercase letters, digits, hyphens and underscores, "
                 "starts with a letter, and is not root");
  }
  DeclaredUser user{std::to_string(derive_uid(entry.key))};
  const manifests::Value* keys = &entry.value;
  if (const auto* fields = entry.value.get<manifests::Hash>()) {
    report.check_keys(*fields, {"ssh_keys", "uid"});
    keys = manifests::find(*fields, "ssh_keys");
    if (const manifests::Value* uid = manifests::find(*fields, "uid")) {
      const AttributeType number{AttributeKind::integer, uid_min, uid_max};
      const auto text = attribute_text(*uid, number);
      if (!text) report.error(uid->at, "uid", invalid_value(*uid, number));
      user.uid = text.value_or(user.uid);
    }
  }
  if (keys && !keys->is_null()) user.keys = read_ssh_keys(*keys, read_file, report);
  return user;
}

std::string read_users(manifests::Hash users, const FileReader& read_file,
                       const FieldReport& report) {
  std::ranges::sort(users, {}, &manifests::Entry::key);
  std::map<std::string, std::string> names_by_uid;
  std::string text;
  for (const manifests::Entry& entry : users) {
    const DeclaredUser user = read_user(entry, read_file, report.child(entry.key));
    if (const auto [owner, is_new] = names_by_uid.emplace(user.uid, entry.key); !is_new)
      report.error(entry.at, entry.key,
                   "has the same UID as " + owner->second + "; set another uid");
    const std::string account = entry.key + " " + user.uid;
    if (user.keys.empty()) text += account + "\n";
    for (const std::string& key : user.keys) text += account + " " + key + "\n";
  }
  return text;
}

bool is_export(const std::string& text) {
  return text.contains(":/") && manifests::is_alnum_or(text, "/:._-[]") &&
         text.find_first_of("-:/") != 0;
}

// True if the resource serves the share itself.
bool has_share_volume(const Resource& resource, const std::string& name,
                      const AttributeType& attribute) {
  const std::string text = value_or(resource.attributes, name);
  return resource.roles.contains(attribute.served_by) && !text.empty() && !text.contains(':');
}

}  // namespace

bool is_user_name(std::string_view text) {
  return manifests::consists_of(text, "abcdefghijklmnopqrstuvwxyz_0123456789-") &&
         text.size() <= 32 && !manifests::is_digit(text[0]) && text[0] != '-';
}

std::string read_compound(const manifests::Value& value, const AttributeType& attribute,
                          const FileReader& read_file, const FieldReport& report) {
  std::optional<std::string> text = scalar_text(value);
  if (text == "" || (attribute.secret && text == stored_secret)) return *text;
  if (attribute.kind == AttributeKind::users) {
    const auto* users = value.get<manifests::Hash>();
    text = users ? std::optional(read_users(*users, read_file, report)) : std::nullopt;
  } else if (attribute.kind == AttributeKind::share) {
    std::uint64_t bytes = 0;
    const bool is_size = text && manifests::is_digit(text->front()) && !text->contains(':');
    if (const ValueError error = is_size ? parse_disk_size(*text, bytes) : std::nullopt) {
      report.error(value.at, *error);
    } else if (text && !is_size && !is_export(*text)) {
      text.reset();
    }
  } else if (text && !text->contains('\n')) {  // Otherwise the value is the content.
    text = report.read_text(*text, value.at, read_file).value_or("");
    if (!text->ends_with('\n')) *text += '\n';
  }
  if (!text) report.error(value.at, invalid_value(value, attribute));
  if (text && text->size() > compound_bytes_max)
    report.error(value.at, fmt::format("must have at most {} KiB", compound_bytes_max / 1024));
  return text.value_or("");
}

manifests::Value users_value(const std::string& text) {
  std::map<std::pair<std::string, std::int64_t>, manifests::Array> keys_by_account;
  for (const std::string& line : list_elements(text)) {
    std::istringstream words(line);
    std::string name, key;
    std::int64_t uid = 0;
    if (!(words >> name >> uid)) continue;
    manifests::Array& keys = keys_by_account[{name, uid}];
    if (std::getline(words >> std::ws, key)) keys.push_back({key});
  }
  manifests::Hash users;
  for (const auto& [account, keys] : keys_by_account) {
    const auto& [name, uid] = account;
    manifests::Hash fields{{"ssh_keys", {keys}}};
    if (uid != derive_uid(name)) fields.push_back({"uid", {uid}});
    users.push_back({name, {std::move(fields)}});
  }
  return {std::move(users)};
}

void add_share_volumes(const ResourceContext& context, Resource& resource) {
  if (manifests::has_errors(context.diagnostics)) return;
  for (const auto& [name, attribute] : context.type.attributes) {
    if (attribute.kind != AttributeKind::share || value_or(resource.attributes, name).empty())
      continue;
    const std::string mount = "/" + name;
    for (const auto& [role, spec] : resource.roles) {
      const VmSettings vm = vm_settings_of({role}, resource);
      for (const auto& [other, volume] : vm.volumes) {
        if (other != name && volume.mount != mount) continue;
        context.error(role, ".volumes." + other,
                      "conflicts with the attribute " + name + ", which provides " + mount);
      }
      if (mount == "/home" && vm.access == GuestAccess::ssh && vm.ssh.user != "root")
        context.error(role, ".ssh_user", "must be root, because `home` hides other users' keys");
    }
    if (!has_share_volume(resource, name, attribute)) continue;
    const manifests::Position& at = context.role_at.at(attribute.served_by);
    const manifests::Hash fields{{"size", {resource.attributes.at(name), at}},
                                 {"mount", {mount, at}}};
    VmSettings server = vm_settings_of({attribute.served_by}, resource);
    server.volumes.merge(
        read_volumes({manifests::Hash{{name, {fields}, at}}}, context.report(name)));
    set_override(resource.roles.at(attribute.served_by).overrides, *find_built_in("volumes"),
                 &server);
  }
}

Resource without_share_volumes(Resource resource, const Type& type) {
  for (const auto& [name, attribute] : type.attributes) {
    if (!has_share_volume(resource, name, attribute)) continue;
    VmOverrides& overrides = resource.roles.at(attribute.served_by).overrides;
    overrides.values.volumes.erase(name);
    if (overrides.values.volumes == resource.volumes)
      set_override(overrides, *find_built_in("volumes"), nullptr);
  }
  return resource;
}

std::optional<std::string> default_value(const AttributeType& attribute, const Resource& resource) {
  const std::string& size = attribute.default_from;
  if (size.empty()) return attribute.fallback;
  const VmSettings vm = vm_settings_of({RoleName{size.substr(0, size.find('.'))}}, resource);
  return size.ends_with(".vm_ncpu") ? std::to_string(vm.vcpus)
                                    : std::to_string(vm.memory_kib / 1024);
}

}  // namespace cierzo
