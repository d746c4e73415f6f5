#include "resources/desired/expand.hpp"

#include <algorithm>
#include <set>

#include "resources/common/ipv4.hpp"
#include "resources/desired/role_overrides.hpp"
#include "resources/domain_xml/disks.hpp"
#include "resources/domain_xml/requirements.hpp"
#include "resources/lab/seats.hpp"
#include "resources/model/instance.hpp"
#include "resources/model/spec.hpp"

namespace cierzo {
namespace {

// Everything that is declared for one address.
struct DeclaredVm {
  std::string image;
  std::map<RoleName, int> positions;  // Only the roles that currently want this VM.
  int slot = 0;                       // Index among all declared addresses.
  std::vector<RoleName> roles;        // Also the roles for which it is surplus.
  std::string seat;
};

// Groups the declared slots by address. `order` receives the addresses in the order of the type's
// roles. Surplus slots keep their index, so that scaling does not change any MAC address.
std::map<std::string, DeclaredVm> vms_of(const Resource& resource, const Type& type,
                                         std::vector<std::string>& order) {
  std::map<std::string, DeclaredVm> vms;
  for (const RoleType& role : type.roles) {
    const std::set<int> wanted = wanted_positions(resource, role.name);
    for (const Slot& slot : resource.role(role.name).slots) {
      const auto [found, added] = vms.try_emplace(slot.address);
      DeclaredVm& vm = found->second;
      if (added) {
        vm.slot = static_cast<int>(order.size());
        order.push_back(slot.address);
      }
      vm.image = slot.image;  // The last role's image wins.
      vm.roles.push_back(role.name);
      vm.seat = slot.seat;
      if (wanted.contains(slot.position)) vm.positions[role.name] = slot.position;
    }
  }
  return vms;
}

// Returns the keys of `declared` and, transitively, the roles that they imply: the parts of
// composites and, with `present`, fallbacks for the roles that the resource has nowhere.
std::set<RoleName> with_implied_roles(const auto& declared, const Type& type,
                                      const std::set<RoleName>* present) {
  std::set<RoleName> roles;
  std::vector<RoleName> open;
  for (const auto& entry : declared) open.push_back(entry.first);
  while (!open.empty()) {
    const RoleName name = open.back();
    open.pop_back();
    if (!roles.insert(name).second) continue;
    if (const RoleType* role = type.role(name)) {
      open.insert(open.end(), role->composed_of.begin(), role->composed_of.end());
    }
    for (const RoleType& role : type.roles) {
      if (present && role.fallback_role == name && !present->contains(role.name))
        open.push_back(role.name);
    }
  }
  return roles;
}

}  // namespace

std::string mac_of(const Resource& resource, const std::string& address, int slot) {
  constexpr std::uint64_t all = 0xffffffffffffULL;
  if (const auto first = parse_mac(resource.first_mac)) {
    return print_mac((*first + static_cast<std::uint64_t>(slot)) & all);
  }
  constexpr std::uint64_t qemu = 0x525400000000ULL;  // QEMU's MAC prefix.
  return print_mac(qemu | (parse_ipv4(address).value_or(0) & 0xffffffU));
}

std::string host_part(const RoleName& role) {
  std::string text = role.value;
  std::replace(text.begin(), text.end(), '_', '-');
  return text;
}

InstanceName instance_name(const ResourceName& resource, const RoleName& role, int position) {
  return {resource.value + "-" + host_part(role) + "-" + std::to_string(position)};
}

InstanceName instance_name(const ResourceName& resource, const RoleName& role, const Slot& slot) {
  if (slot.seat.empty()) return instance_name(resource, role, slot.position);
  return {resource.value + "-" + host_part(role) + "-" + slot.seat};
}

std::vector<Instance> expand(const Resource& resource, const Type& type) {
  std::vector<std::string> order;
  const std::map<std::string, DeclaredVm> vms = vms_of(resource, type, order);
  const std::set<RoleName> present = with_implied_roles(resource.roles, type, nullptr);
  std::map<RoleName, int> last_position;  // Implied roles are numbered after these.
  for (const auto& [address, vm] : vms) {
    for (const auto& [role, position] : vm.positions) {
      last_position[role] = std::max(last_position[role], position);
    }
  }
  // A lab is planned seat by seat, so that a lack of capacity leaves whole seats running.
  if (is_lab(resource)) {
    std::ranges::stable_sort(order, {}, [&](const std::string& address) {
      const auto& positions = vms.at(address).positions;
      return positions.empty() ? 0 : positions.begin()->second;
    });
  }
  const std::vector<std::string> blocked = isolated_ranges(resource);
  std::map<std::string, std::vector<std::string>> seat_addresses;
  for (const auto& [address, vm] : vms) {
    if (!blocked.empty()) seat_addresses[vm.seat].push_back(address);
  }
  std::vector<Instance> instances;
  for (const std::string& address : order) {
    const DeclaredVm& vm = vms.at(address);
    if (vm.positions.empty()) continue;
    Instance instance;
    const std::set<RoleName> roles = with_implied_roles(vm.positions, type, &present);
    const RoleName* first = nullptr;  // The first declared role names the instance.
    for (const RoleType& role : type.roles) {
      if (roles.count(role.name) == 0) continue;
      const auto declared = vm.positions.find(role.name);
      const bool is_declared = declared != vm.positions.end();
      if (is_declared && !first) first = &role.name;
      instance.roles.push_back(role.name);
      instance.positions.push_back(is_declared ? declared->second : ++last_position[role.name]);
    }
    instance.resource = resource.name;
    instance.name =
        instance_name(resource.name, *first, Slot{{}, {}, vm.positions.at(*first), vm.seat});
    instance.seat = vm.seat;
    // Each seat has one VM of the role, whatever its place in the roster is.
    if (!vm.seat.empty()) instance.positions.assign(instance.roles.size(), 1);
    if (!blocked.empty()) instance.isolation = {seat_addresses.at(vm.seat), blocked};
    instance.address = address;
    instance.mac = mac_of(resource, address, vm.slot);
    instance.image = vm.image;
    static_cast<VmSettings&>(instance) = vm_settings_of(vm.roles, resource);
    instance.spec = spec_of(instance);
    if (!resource.imported_from.empty() && instance.allowed_addresses.empty())
      instance.allowed_addresses = {any_address};
    instance.stateful =
        storage_traits(instance.disk).replicated ||
        is_stateful(vm.roles, instance.roles, resource, type, !instance.volumes.empty());
    instance.external_disks = find_external_disks(instance);
    instance.requirements = find_requirements(instance);
    instances.push_back(std::move(instance));
  }
  return instances;
}

}  // namespace cierzo
