#include "resources/backup/rename.hpp"

#include <algorithm>
#include <set>

#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/desired/expand.hpp"
#include "resources/lab/seats.hpp"

namespace cierzo {
namespace {

std::string change_addresses(Resource& resource, const Renaming& renaming) {
  std::set<std::uint32_t> declared;
  for (const auto& [role, spec] : resource.roles) {
    for (const Slot& slot : spec.slots) declared.insert(parse_ipv4(slot.address).value_or(0));
  }
  std::map<std::string, std::string> changed = renaming.addresses;
  for (const auto& [from, to] : changed) {
    if (!declared.contains(parse_ipv4(from).value_or(0))) {
      return "the backup has no address " + from + "; it has " +
             manifests::join(declared, ", ", print_ipv4);
    }
  }
  std::optional<std::uint32_t> next = parse_ipv4(renaming.first_address);
  if (!next && !renaming.first_address.empty())
    return "'" + renaming.first_address + "' is not an IPv4 address";
  std::set<std::string> used;
  for (const std::uint32_t number : declared) {
    const auto [entry, is_new] = changed.emplace(print_ipv4(number), print_ipv4(number));
    if (is_new && next) entry->second = print_ipv4((*next)++);
    const auto parsed = parse_ipv4(entry->second);
    if (!parsed || !unusable_address(*parsed).empty())
      return "'" + entry->second + "' is not a usable IPv4 address";
    if (!used.insert(entry->second).second)
      return "two VMs would have the address " + entry->second;
  }
  for (auto& [role, spec] : resource.roles) {
    for (Slot& slot : spec.slots) slot.address = changed[slot.address];
  }
  const bool moves = !renaming.addresses.empty() || !renaming.first_address.empty();
  if (moves && is_lab(resource)) resource.attributes["ips"] = manifests::join(used, "\n");
  for (auto& [role, spec] : resource.roles) {
    std::set<std::string> spared;
    for (const std::string& address : spec.spared) spared.insert(changed[address]);
    spec.spared = std::move(spared);
  }
  return {};
}

}  // namespace

std::string rename_resource(Resource& resource, const Type& type, const Renaming& renaming) {
  resource.leaving.clear();
  const std::vector<Instance> before = expand(resource, type);
  if (std::string error = change_addresses(resource, renaming); !error.empty()) return error;
  const std::vector<Instance> moved = expand(resource, type);
  for (std::size_t i = 0; i < moved.size(); ++i) {
    if (moved[i].network != NetworkBy::image || moved[i].address == before[i].address) continue;
    return before[i].name.value +
           " has `network: image`, so its guest would still use the address " + before[i].address;
  }
  const std::string& name = renaming.name;
  if (name.empty() || name == resource.name.value) return {};
  if (name.size() > 40 || name[0] == '-' || !manifests::is_alnum_or(name, "-"))
    return "a name must consist of at most 40 letters, digits and hyphens, got '" + name + "'";
  resource.name = {name};
  resource.first_mac.clear();
  resource.backup.reset();
  // With another address, the copy of an imported VM may run beside that VM's original.
  if (!moved.empty() && moved[0].address != before[0].address) resource.imported_from.clear();
  for (const Instance& instance : expand(resource, type)) {
    if (storage_traits(instance.disk).managed) continue;
    const std::size_t file = instance.image.rfind('/') + 1;  // 0 without a directory.
    for (auto& [role, spec] : resource.roles) {
      for (Slot& slot : spec.slots) {
        if (slot.address != instance.address) continue;
        slot.image = instance.image.substr(0, file) + name + "-" + instance.image.substr(file);
      }
    }
  }
  return {};
}

InstanceName renamed_instance(const std::string& instance, const std::string& from,
                              const std::string& to) {
  return {to + instance.substr(std::min(from.size(), instance.size()))};
}

}  // namespace cierzo
