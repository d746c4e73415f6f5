#include "resources/desired/bounds.hpp"

#include <algorithm>

#include "manifests/ascii.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/json.hpp"
#include "resources/desired/interfaces.hpp"
#include "resources/lab/seats.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/model/image.hpp"

namespace cierzo {
namespace {

constexpr std::uint64_t cluster_addresses_max = 10'000, expanded_mib_max = 64;

std::uint64_t bytes_of_settings(const VmSettings& vm) {
  std::uint64_t bytes =
      vm.domain_template.size() + vm.cloud_init.user_data.size() + vm.ssh.key.size();
  // An element of a list costs its string as well.
  for (const auto* list : {&vm.cloud_init.ssh_keys, &vm.pool, &vm.allowed_addresses, &vm.cdroms}) {
    for (const std::string& element : *list) bytes += element.size() + sizeof(std::string);
  }
  return bytes + vm.volumes.size() * 256;
}

}  // namespace

void ExpansionSize::add(const Resource& resource) {
  std::uint64_t common = bytes_of_settings(resource);
  // A lab claims each of its addresses, and each of its seats blocks all of their ranges.
  for (const std::string& text :
       list_elements(is_lab(resource) ? lab_attribute(resource, "ips") : "")) {
    if (bytes > expanded_mib_max << 20) return;
    if (const auto range = parse_range(text)) bytes += range->size() * 1024;
    common += text.size() + sizeof(std::string);
  }
  const auto add_slots = [&](const RoleSpec& role, std::size_t count) {
    addresses += count;
    bytes += (common + bytes_of_settings(role.overrides.values)) * count;
  };
  for (const auto& [name, role] : resource.roles) {
    add_slots(role, role.slots.size());
    for (const Slot& slot : role.slots) bytes += slot.interfaces.size() * 512;
  }
  for (const LeavingSlot& one : resource.leaving) add_slots(resource.role(one.role), 1);
}

std::string ExpansionSize::problem() const {
  if (addresses > cluster_addresses_max) {
    return "the resources would have " + std::to_string(addresses) + " addresses, and at most " +
           std::to_string(cluster_addresses_max) + " are supported; use shorter ranges";
  }
  if (bytes <= expanded_mib_max << 20) return {};
  return "the templates and settings of all instances would take " + std::to_string(bytes >> 20) +
         " MiB, and at most " + std::to_string(expanded_mib_max) +
         " MiB are supported; use fewer addresses, or a shorter vm_domain or user_data";
}

bool is_large_cluster(const ClusterState& cluster) {
  ExpansionSize size;
  for (const DesiredResource& desired : cluster.desired) size.add(*desired.resource);
  return size.is_large();
}

std::string find_unsafe_name(const DesiredResource& desired) {
  std::string found;
  const auto check = [&](const std::string& name) {
    if (!manifests::is_alnum_or(name, "-_") || name.front() == '-')
      found = json_string(name.substr(0, 80)) + " is not a valid name";
  };
  const auto check_instance = [&](const Instance& instance) {
    check(instance.name.value);
    for (const auto& [name, volume] : instance.volumes) check(name);
    for (const std::string& one : instance.cdroms) {
      if (!is_iso_name(one)) found = json_string(one.substr(0, 80)) + " is not valid in cdrom";
    }
    for (const std::string& one : instance.allowed_addresses) {
      if (one != any_address && !parse_mac(one) && !parse_prefix(one))
        found = json_string(one.substr(0, 80)) + " is not valid in allowed_addresses";
    }
  };
  check(desired.resource->name.value);
  // A VM is named after one of its slots, which must not differ from those checked for conflicts.
  std::map<std::string, std::string> seats;
  for (const auto& [role, spec] : desired.resource->roles) {
    for (const Slot& slot : spec.slots) {
      if (std::string malformed = find_malformed_interface(slot); !malformed.empty())
        found = std::move(malformed);
      if (seats.try_emplace(slot.address, slot.seat).first->second != slot.seat)
        found = "two seats have the address " + json_string(slot.address.substr(0, 80));
    }
  }
  std::ranges::for_each(desired.instances, check_instance);
  for (const auto& [name, instance] : desired.surplus) check_instance(instance);
  return found;
}

}  // namespace cierzo
