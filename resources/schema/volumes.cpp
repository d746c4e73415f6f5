#include "resources/schema/volumes.hpp"

#include <fmt/core.h>

#include <filesystem>
#include <set>

#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "resources/desired/expand.hpp"
#include "resources/desired/role_overrides.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/schema/attributes.hpp"

namespace cierzo {
namespace {

constexpr std::size_t volumes_max = 16;
constexpr std::size_t volume_name_max = 16;  // A virtio serial number has 20 characters.
constexpr std::size_t mount_point_max = 200;

bool is_volume_name(const std::string& name) {
  return manifests::consists_of(name, "abcdefghijklmnopqrstuvwxyz0123456789_-") &&
         name.size() <= volume_name_max && name[0] >= 'a';
}

// Volumes are mounted after the guest has booted, so they cannot replace what it boots from.
bool is_system_directory(const std::string& path) {
  for (const std::string tree : {"/dev/", "/proc/", "/run/", "/sys/"}) {
    if ((path + "/").starts_with(tree)) return true;
  }
  static const std::set<std::string> whole = {"/",     "/bin", "/boot", "/etc",    "/lib",
                                              "/sbin", "/usr", "/var",  "/var/lib"};
  return whole.contains(path);
}

ValueError parse_mount_point(const std::string& text, std::string& mount) {
  if (!text.starts_with('/')) return "must be an absolute path such as /var/lib/mysql";
  if (text.size() > mount_point_max || !manifests::is_alnum_or(text, "/._-")) {
    return fmt::format("must consist of at most {} letters, digits and the characters / . _ -",
                       mount_point_max);
  }
  std::string path = std::filesystem::path("/." + text).lexically_normal();
  if (path.size() > 1 && path.ends_with('/')) path.pop_back();
  if (is_system_directory(path)) {
    return "must be a data directory such as /var/lib/mysql, not a system directory";
  }
  mount = path;
  return {};
}

Volume read_volume(const manifests::Entry& entry, const FieldReport& report) {
  Volume volume;
  const auto* fields = entry.value.get<manifests::Hash>();
  if (!fields) {
    report.reject(entry.value, "must be {size: SIZE, mount: PATH}");
    return volume;
  }
  report.check_keys(*fields, {"size", "mount"});
  for (const std::string key : {"size", "mount"}) {
    const manifests::Value* value = manifests::find(*fields, key);
    if (!value) {
      report.error(entry.at, key, "required");
      continue;
    }
    const std::string text = scalar_text(*value).value_or("");
    const ValueError expected =
        key == "size" ? parse_disk_size(text, volume.bytes) : parse_mount_point(text, volume.mount);
    if (expected) report.reject(*value, key, *expected);
  }
  return volume;
}

// Returns the name of another volume with the same mount point, or nullptr.
const std::string* find_mount_rival(const Volumes& volumes, const std::string& name,
                                    const std::string& mount) {
  for (const auto& [other, volume] : volumes) {
    if (other != name && volume.mount == mount) return &other;
  }
  return nullptr;
}

// Returns what is wrong with the disks of a VM with these roles, and sets `field`.
std::string find_disk_error(const ResourceContext& context, const std::vector<RoleName>& roles,
                            std::string& field) {
  const VmSettings vm = vm_settings_of(roles, context.resource);
  field = vm.volumes.empty() ? ".disk_size" : ".volumes";
  if (!storage_traits(vm.disk).managed && declared_disk_bytes(vm) > 0) {
    return fmt::format(
        "cannot be combined with `disk: {}`, because Cierzo does not create that storage; size "
        "the disk yourself, and attach further disks with vm_domain",
        storage_traits(vm.disk).name);
  }
  if (vm.volumes.size() > volumes_max) {
    return fmt::format("a VM can have at most {} volumes, got {}", volumes_max, vm.volumes.size());
  }
  for (const RoleName& role : roles) {
    for (const auto& [name, volume] : context.resource.role(role).overrides.values.volumes) {
      if (vm.volumes.at(name) == volume && !find_mount_rival(vm.volumes, name, volume.mount)) {
        continue;
      }
      return "the roles " + manifests::join(roles, ", ", &RoleName::value) +
             " share a VM, and disagree about the volume " + name + " or about " + volume.mount;
    }
  }
  return {};
}

}  // namespace

Volumes read_volumes(const manifests::Value& value, const FieldReport& report) {
  Volumes volumes;
  const auto* entries = value.get<manifests::Hash>();
  if (!entries) {
    report.reject(value, "must be {NAME: {size: SIZE, mount: PATH}}");
    return volumes;
  }
  for (const manifests::Entry& entry : *entries) {
    if (!is_volume_name(entry.key)) {
      report.error(
          entry.at, entry.key,
          fmt::format("a name must start with a letter, and consist of at most {} lowercase "
                      "letters, digits, hyphens and underscores",
                      volume_name_max));
    }
    const Volume volume = read_volume(entry, report.child(entry.key));
    if (volume.bytes == 0 || volume.mount.empty()) continue;
    if (const std::string* rival = find_mount_rival(volumes, entry.key, volume.mount)) {
      report.error(entry.at, entry.key,
                   "the volume " + *rival + " is already mounted at " + volume.mount);
    }
    volumes[entry.key] = volume;
  }
  return volumes;
}

void check_disk_settings(const ResourceContext& context) {
  if (manifests::has_errors(context.diagnostics)) return;
  std::map<std::string, std::vector<RoleName>> by_vm;
  for (const RoleType& role : context.type.roles) {
    for (const Slot& slot : context.resource.role(role.name).slots)
      by_vm[vm_key(context.resource.name, role.name, slot)].push_back(role.name);
  }
  std::set<std::vector<RoleName>> checked;
  for (const auto& [key, roles] : by_vm) {
    if (!checked.insert(roles).second) continue;
    std::string field;
    const std::string error = find_disk_error(context, roles, field);
    if (!error.empty()) context.error(roles.back(), field, error);
  }
}

}  // namespace cierzo
