#include "resources/model/resource.hpp"

#include <algorithm>

namespace cierzo {

std::string volume_serial(const std::string& name) { return "vol-" + name; }

std::uint64_t declared_disk_bytes(const VmSettings& vm) {
  std::uint64_t bytes = vm.disk_bytes;
  for (const auto& [name, volume] : vm.volumes) bytes += volume.bytes;
  return bytes;
}

int wanted_count(const Resource& resource, const RoleName& role) {
  for (const auto* counts : {&resource.scaled, &resource.count}) {
    if (const auto found = counts->find(role); found != counts->end()) return found->second;
  }
  const auto slots = resource.slots.find(role);
  return slots == resource.slots.end() ? 0 : static_cast<int>(slots->second.size());
}

std::set<int> wanted_positions(const Resource& resource, const RoleName& role) {
  const auto slots = resource.slots.find(role);
  if (slots == resource.slots.end()) return {};
  const auto spared = resource.spared.find(role);
  const auto is_spared = [&](const Slot& slot) {
    return spared != resource.spared.end() && spared->second.contains(slot.address);
  };
  std::vector<Slot> all = slots->second;
  std::stable_partition(all.begin(), all.end(), [&](const Slot& slot) { return !is_spared(slot); });
  const auto wanted = static_cast<std::size_t>(std::max(wanted_count(resource, role), 0));
  std::set<int> positions;
  for (std::size_t i = 0; i < std::min(wanted, all.size()); ++i) positions.insert(all[i].position);
  return positions;
}

}  // namespace cierzo
