#include "resources/model/resource.hpp"

#include <algorithm>
#include <tuple>

#include "resources/common/digest.hpp"

namespace cierzo {

std::string volume_serial(const std::string& name, const Volume& volume) {
  return volume.serial.empty() && volume.target.empty() ? "vol-" + name : volume.serial;
}

Volumes declared_volumes(Volumes volumes) {
  volumes.erase(firmware_volume);
  return volumes;
}

Volumes mounted_volumes(Volumes volumes) {
  std::erase_if(volumes, [](const auto& volume) { return volume.second.mount.empty(); });
  return volumes;
}

std::vector<std::string> attachment_order(const Volumes& volumes) {
  std::vector<std::string> names;
  for (const auto& [name, volume] : volumes) names.push_back(name);
  std::ranges::stable_sort(names, {}, [&](const std::string& name) {
    const Volume& volume = volumes.at(name);
    return std::tuple(!volume.mount.empty(), volume.order, volume.target);
  });
  return names;
}

void keep_volume_order(const Resource& stored, Resource& declared) {
  const auto keep = [](const Volumes& before, Volumes& volumes) {
    int last = 0;
    for (const auto& [name, volume] : before) last = std::max(last, volume.order);
    for (const std::string& name : attachment_order(volumes)) {
      int& order = volumes.at(name).order;
      const int known = before.contains(name) ? before.at(name).order : 0;
      if (order != 0) order = known != 0 ? known : ++last;
    }
  };
  Volumes anywhere = stored.volumes;  // A volume may move between the resource and a role.
  for (const auto& [name, role] : stored.roles)
    anywhere.merge(Volumes(role.overrides.values.volumes));
  keep(stored.volumes.empty() ? anywhere : stored.volumes, declared.volumes);
  for (auto& [name, role] : declared.roles) {
    const Volumes& own = stored.role(name).overrides.values.volumes;
    keep(own.empty() ? anywhere : own, role.overrides.values.volumes);
  }
}

bool has_original_vm(const Resource& resource) {
  return !resource.imported_from.empty() && !resource.imported_from.starts_with('/');
}

std::string imported_disk_id(const Resource& resource, const std::string& image) {
  return sha256_of({"cierzo import", resource.imported_from, image}).substr(0, 8);
}

std::uint64_t declared_disk_bytes(const VmSettings& vm) {
  std::uint64_t bytes = vm.disk_bytes;
  for (const auto& [name, volume] : vm.volumes) bytes += volume.thin ? 0 : volume.bytes;
  return bytes;
}

const RoleSpec& Resource::role(const RoleName& role_name) const {
  static const RoleSpec undeclared;
  const auto found = roles.find(role_name);
  return found == roles.end() ? undeclared : found->second;
}

Resource with_all_slots(Resource resource) {
  for (auto& [name, role] : resource.roles) {
    role.count = role.scaled = std::nullopt;
    role.spared.clear();
  }
  return resource;
}

std::map<RoleName, std::vector<Slot>> all_slots(const Resource& resource) {
  std::map<RoleName, std::vector<Slot>> slots;
  for (const auto& [name, role] : resource.roles) slots[name] = role.slots;
  for (const auto& [role, slot] : resource.leaving) slots[role].push_back(slot);
  return slots;
}

int wanted_count(const Resource& resource, const RoleName& role) {
  const RoleSpec& spec = resource.role(role);
  return spec.scaled.value_or(spec.count.value_or(static_cast<int>(spec.slots.size())));
}

std::set<int> wanted_positions(const Resource& resource, const RoleName& role) {
  const RoleSpec& spec = resource.role(role);
  const auto is_spared = [&](const Slot& slot) { return spec.spared.contains(slot.position); };
  std::vector<Slot> all = spec.slots;
  std::stable_partition(all.begin(), all.end(), [&](const Slot& slot) { return !is_spared(slot); });
  const auto wanted = static_cast<std::size_t>(std::max(wanted_count(resource, role), 0));
  std::set<int> positions;
  for (std::size_t i = 0; i < std::min(wanted, all.size()); ++i) positions.insert(all[i].position);
  return positions;
}

}  // namespace cierzo
