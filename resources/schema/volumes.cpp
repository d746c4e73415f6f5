#include "resources/schema/volumes.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <filesystem>
#include <set>

#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "manifests/number.hpp"
#include "manifests/scalar.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/text.hpp"
#include "resources/common/units.hpp"
#include "resources/desired/expand.hpp"
#include "resources/desired/role_overrides.hpp"
#include "resources/domain_xml/domain.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/schema/attributes.hpp"
#include "resources/schema/export/field_names.hpp"

namespace cierzo {
namespace {

constexpr std::size_t volumes_max = 16;
constexpr std::size_t volume_name_max = 16;  // A virtio serial number has 20 characters.
constexpr std::size_t mount_point_max = 200;
constexpr std::size_t serial_max = 20;  // On virtio and ATA.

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

// An imported disk must keep its exact size, because RAID and GPT store data at its end.
ValueError parse_plain_size(const std::string& text, std::uint64_t& bytes) {
  constexpr std::uint64_t sector = 512, most = std::uint64_t{64} << 40;
  const std::string_view digits = trimmed(std::string_view(text).substr(0, text.size() - 1));
  const auto exact = manifests::parse_number<std::uint64_t>(digits);
  if (text.ends_with('B') && exact) {
    bytes = *exact;
  } else if (text.find_first_of("KMGT") != text.npos) {
    bytes = parse_memory_kib(text).value_or(0) * 1024;
  }
  if (bytes > 0 && bytes % sector == 0 && bytes <= most) return {};
  bytes = 0;
  return "must be a size with the unit B, K, M, G or T, such as 20G, a multiple of 512 "
         "bytes, and at most 64T";
}

ValueError check_attachment(const std::string& key, const std::string& text) {
  if (key == "bus" && text != "virtio" && text != "scsi" && text != "sata" && text != "ide")
    return "must be virtio, scsi, sata or ide";
  if (key == "serial" && (text.size() > serial_max || !manifests::is_alnum_or(text, "-_.+")))
    return fmt::format("must consist of at most {} letters, digits and - _ . +", serial_max);
  const bool has_prefix =
      text.starts_with("vd") || text.starts_with("sd") || text.starts_with("hd");
  if (key == "target" && (!has_prefix || text.size() < 3 || text.size() > 4 ||
                          !std::ranges::all_of(text, manifests::is_lower))) {
    return "must be a name such as vdb, sdb or hdb";
  }
  return {};
}

constexpr std::pair<const char*, std::string Volume::*> attachment_fields[] = {
    {"target", &Volume::target}, {"bus", &Volume::bus}, {"serial", &Volume::serial}};

// The volume has no size if it is invalid.
Volume read_volume(const manifests::Entry& entry, const FieldReport& report) {
  Volume volume;
  const auto* fields = entry.value.get<manifests::Hash>();
  if (!fields) {
    report.reject(entry.value, "must be {size: SIZE, mount: PATH}");
    return volume;
  }
  const std::size_t before = report.reported();
  report.check_keys(*fields, volume_fields);
  const auto read = [&](const std::string& key, const auto& parse) {
    const manifests::Value* value = manifests::find(*fields, key);
    const ValueError expected = value ? parse(scalar_text(*value).value_or("")) : ValueError{};
    if (expected) report.reject(*value, key, *expected);
    return value != nullptr;
  };
  const bool is_plain = manifests::find(*fields, "mount") == nullptr;
  const auto parse_size = [&](const std::string& text) {
    return is_plain ? parse_plain_size(text, volume.bytes) : parse_disk_size(text, volume.bytes);
  };
  if (!read("size", parse_size)) report.error(entry.at, "size", "required");
  read("mount", [&](const std::string& text) { return parse_mount_point(text, volume.mount); });
  read("thin", [&](const std::string& text) {
    const auto flag = manifests::parse_boolean(text);
    volume.thin = flag.value_or(false);
    return flag ? ValueError{} : ValueError{"must be true or false"};
  });
  for (const auto& field : attachment_fields) {
    read(field.first, [&](const std::string& text) {
      volume.*field.second = text;
      return is_plain ? check_attachment(field.first, text)
                      : ValueError{"is only for a volume without `mount`"};
    });
  }
  return report.reported() == before ? volume : Volume{};
}

// Returns the name of another volume with the same mount point, or nullptr.
const std::string* find_mount_rival(const Volumes& volumes, const std::string& name,
                                    const std::string& mount) {
  for (const auto& [other, volume] : volumes) {
    if (other != name && !mount.empty() && volume.mount == mount) return &other;
  }
  return nullptr;
}

// Returns what is wrong with the disks of a VM with these roles, and sets `field`.
std::string find_disk_error(const ResourceContext& context, const std::vector<RoleName>& roles,
                            std::string& field) {
  const VmSettings vm = vm_settings_of(roles, context.resource);
  field = vm.volumes.empty() ? ".disk_size" : ".volumes";
  if (!storage_traits(vm.disk).managed && (vm.disk_bytes > 0 || !vm.volumes.empty())) {
    return fmt::format(
        "cannot be combined with `disk_mode: {}`, because Cierzo does not create that storage; "
        "size "
        "the disk yourself, and attach further disks with vm_domain",
        storage_traits(vm.disk).name);
  }
  if (!vm.storage_class.empty() && storage_traits(vm.disk).survives_host_loss) {
    field = ".storage_class";
    return fmt::format("cannot be combined with `disk_mode: {}`, which is not stored on the hosts",
                       storage_traits(vm.disk).name);
  }
  if (vm.volumes.size() > volumes_max) {
    return fmt::format("a VM can have at most {} volumes, got {}", volumes_max, vm.volumes.size());
  }
  for (const RoleName& role : roles) {
    for (const auto& [name, volume] : context.resource.role(role).overrides.values.volumes) {
      Volume used = vm.volumes.at(name);
      used.order = volume.order;
      if (used == volume && !find_mount_rival(vm.volumes, name, volume.mount)) continue;
      return "the roles " + manifests::join(roles, ", ", &RoleName::value) +
             " share a VM, and disagree about the volume " + name +
             (volume.mount.empty() ? "" : " or about " + volume.mount);
    }
  }
  return mounted_volumes(vm.volumes).size() == vm.volumes.size() ? "" : find_attachment_error(vm);
}

}  // namespace

Volumes read_volumes(const manifests::Value& value, const FieldReport& report) {
  Volumes volumes;
  const auto* entries = value.get<manifests::Hash>();
  if (!entries) {
    report.reject(value, "must be {NAME: {size: SIZE, mount: PATH}}");
    return volumes;
  }
  int order = 0;
  for (const manifests::Entry& entry : *entries) {
    if (!is_volume_name(entry.key)) {
      report.error(
          entry.at, entry.key,
          fmt::format("a name must start with a letter, and consist of at most {} lowercase "
                      "letters, digits, hyphens and underscores",
                      volume_name_max));
    }
    if (entry.key == firmware_volume) {
      report.error(entry.at, entry.key,
                   "this name is reserved for the UEFI variables and the TPM state");
    }
    Volume volume = read_volume(entry, report.child(entry.key));
    if (volume.bytes == 0) continue;
    if (volume.mount.empty() && volume.target.empty()) volume.order = ++order;
    if (const std::string* rival = find_mount_rival(volumes, entry.key, volume.mount)) {
      report.error(entry.at, entry.key,
                   "the volume " + *rival + " is already mounted at " + volume.mount);
    }
    volumes[entry.key] = volume;
  }
  return volumes;
}

manifests::Value volumes_value(const Volumes& volumes) {
  manifests::Hash all;
  for (const std::string& name : attachment_order(volumes)) {
    const Volume& volume = volumes.at(name);
    manifests::Hash fields = {{"size", {print_disk_size(volume.bytes)}}};
    if (!volume.mount.empty()) fields.push_back({"mount", {volume.mount}});
    for (const auto& [key, member] : attachment_fields) {
      if (!(volume.*member).empty()) fields.push_back({key, {volume.*member}});
    }
    if (volume.thin) fields.push_back({"thin", {true}});
    all.push_back({name, {std::move(fields)}});
  }
  return {std::move(all)};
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
