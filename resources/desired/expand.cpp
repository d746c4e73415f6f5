#include "resources/desired/expand.hpp"

#include <algorithm>
#include <set>

#include "resources/common/ipv4.hpp"
#include "resources/desired/implied_roles.hpp"
#include "resources/desired/interfaces.hpp"
#include "resources/desired/role_overrides.hpp"
#include "resources/domain_xml/devices/firmware.hpp"
#include "resources/domain_xml/disks.hpp"
#include "resources/domain_xml/requirements.hpp"
#include "resources/lab/seats.hpp"
#include "resources/model/instance.hpp"
#include "resources/model/network/interface.hpp"
#include "resources/model/spec.hpp"

namespace cierzo {
namespace {

// Everything that is declared for one VM.
struct DeclaredVm {
  const Slot* first = nullptr;  // The VM's slot in the first of its roles, which has its identity.
  const Slot* connected = nullptr;  // A slot that lists its interfaces, or else the first.
  InstanceName name;
  std::string image;
  std::map<RoleName, int> positions;  // Only the roles that currently want this VM.
  int slot = 0;                       // Index among all declared VMs.
  std::vector<RoleName> roles;        // Also the roles for which it is surplus.
  std::string seat;
};

// Groups the declared slots by vm_key(). `order` receives the keys in the order of the type's
// roles.
std::map<std::string, DeclaredVm> vms_of(const Resource& resource, const Type& type,
                                         std::vector<std::string>& order) {
  std::map<std::string, DeclaredVm> vms;
  for (const RoleType& role : type.roles) {
    const std::set<int> wanted = wanted_positions(resource, role.name);
    for (const Slot& slot : resource.role(role.name).slots) {
      const auto [found, added] = vms.try_emplace(vm_key(resource.name, role.name, slot));
      DeclaredVm& vm = found->second;
      if (added) {
        vm.slot = static_cast<int>(order.size());
        vm.first = &slot;
        order.push_back(found->first);
      }
      if (added || !slot.vm.value.empty()) vm.name = instance_name(resource.name, role.name, slot);
      if (added || !slot.interfaces.empty()) vm.connected = &slot;
      vm.image = slot.image;  // The last role's image wins.
      vm.roles.push_back(role.name);
      vm.seat = slot.seat;
      if (wanted.contains(slot.position)) vm.positions[role.name] = slot.position;
    }
  }
  return vms;
}

}  // namespace

std::string mac_of(const Resource& resource, const Slot& slot, const InstanceName& name,
                   int index) {
  if (!slot.mac.empty()) return slot.mac;
  constexpr std::uint64_t all = 0xffffffffffffULL;
  if (const auto first = parse_mac(resource.first_mac)) {
    return print_mac((*first + static_cast<std::uint64_t>(index)) & all);
  }
  constexpr std::uint64_t qemu = 0x525400000000ULL;  // QEMU's MAC prefix.
  const auto address = parse_ipv4(slot.address);
  return address ? print_mac(qemu | (*address & 0xffffffU)) : derive_mac(name.value);
}

std::string role_as_hostname_part(const RoleName& role) {
  std::string text = role.value;
  std::replace(text.begin(), text.end(), '_', '-');
  return text;
}

InstanceName instance_name(const ResourceName& resource, const RoleName& role, int position) {
  return {resource.value + "-" + role_as_hostname_part(role) + "-" + std::to_string(position)};
}

InstanceName instance_name(const ResourceName& resource, const RoleName& role, const Slot& slot) {
  if (!slot.vm.value.empty()) return slot.vm;
  if (slot.seat.empty()) return instance_name(resource, role, slot.position);
  return {resource.value + "-" + role_as_hostname_part(role) + "-" +
          seat_as_hostname_part(slot.seat)};
}

std::string vm_key(const ResourceName& resource, const RoleName& role, const Slot& slot) {
  return slot.address.empty() ? instance_name(resource, role, slot).value : slot.address;
}

std::vector<const Instance*> vms_of_role(const Resource& resource, const RoleName& role,
                                         const std::vector<Instance>& all) {
  std::set<std::string> keys;
  for (const Slot& slot : resource.role(role).slots) keys.insert(vm_key(resource.name, role, slot));
  std::vector<const Instance*> vms;
  for (const Instance& instance : all) {
    if (keys.contains(instance.address) || keys.contains(instance.name.value))
      vms.push_back(&instance);
  }
  return vms;
}

std::vector<Instance> expand(const Resource& resource, const Type& type) {
  std::vector<std::string> order;
  const std::map<std::string, DeclaredVm> vms = vms_of(resource, type, order);
  const std::set<RoleName> present = with_implied_roles(resource.roles, type, nullptr);
  std::map<RoleName, int> last_position;  // Implied roles are numbered after these.
  for (const auto& [key, vm] : vms) {
    for (const auto& [role, position] : vm.positions) {
      last_position[role] = std::max(last_position[role], position);
    }
  }
  // A lab is planned seat by seat, so that a lack of capacity leaves whole seats running.
  if (is_lab(resource)) {
    std::ranges::stable_sort(order, {}, [&](const std::string& key) {
      const auto& positions = vms.at(key).positions;
      return positions.empty() ? 0 : positions.begin()->second;
    });
  }
  const std::vector<std::string> blocked = isolated_ranges(resource);
  std::map<std::string, std::vector<std::string>> seat_addresses;
  for (const auto& [key, vm] : vms) {
    if (!blocked.empty()) seat_addresses[vm.seat].push_back(vm.first->address);
  }
  std::vector<Instance> instances;
  for (const std::string& key : order) {
    const DeclaredVm& vm = vms.at(key);
    if (vm.positions.empty()) continue;
    Instance instance;
    const std::set<RoleName> roles = with_implied_roles(vm.positions, type, &present);
    for (const RoleType& role : type.roles) {
      if (roles.count(role.name) == 0) continue;
      const auto declared = vm.positions.find(role.name);
      const bool is_declared = declared != vm.positions.end();
      instance.roles.push_back(role.name);
      instance.positions.push_back(is_declared ? declared->second : ++last_position[role.name]);
    }
    instance.resource = resource.name;
    instance.grants = resource.grants;
    instance.pinned_machine_version = resource.pinned_machine_version;
    instance.name = vm.name;
    instance.since = vm.first->since;
    instance.seat = vm.seat;
    // Each seat has one VM of the role, whatever its place in the roster is.
    if (!vm.seat.empty()) instance.positions.assign(instance.roles.size(), 1);
    if (!blocked.empty()) instance.isolation = {seat_addresses.at(vm.seat), blocked};
    instance.address = vm.first->address;
    instance.mac = mac_of(resource, *vm.first, vm.name, vm.slot);
    assign_interfaces(instance, vm.connected->interfaces, resource.leases);
    instance.image = vm.image;
    static_cast<VmSettings&>(instance) = vm_settings_of(vm.roles, resource);
    instance.volumes.erase(firmware_volume);  // A request need not come from the parser.
    const bool has_data = !instance.volumes.empty() || instance.image == blank_image;
    if (has_firmware_state(instance))
      instance.volumes[firmware_volume] = {.bytes = firmware_volume_bytes, .thin = true};
    if (instance.link_down && instance.access == GuestAccess::ssh)
      instance.access = GuestAccess::none;
    instance.spec = spec_of(instance);
    if (has_original_vm(resource) && instance.allowed_addresses.empty())
      instance.allowed_addresses = {any_address};
    instance.stateful = storage_traits(instance.disk).replicated ||
                        is_stateful(vm.roles, instance.roles, resource, type, has_data);
    instance.external_disks = find_external_disks(instance);
    instance.requirements = find_requirements(instance);
    instances.push_back(std::move(instance));
  }
  return instances;
}

}  // namespace cierzo
