#include "resources/model/resource.hpp"

#include <algorithm>

namespace cierzo {

std::string volume_serial(const std::string& name) { return "vol-" + name; }

std::uint64_t declared_disk_bytes(const VmSettings& vm) {
  std::uint64_t bytes = vm.disk_bytes;
  for (const auto& [name, volume] : vm.volumes) bytes += volume.bytes;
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
