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

std::string too_many_addresses() {
  return "a cluster has at most " + std::to_string(cluster_addresses_max) +
         " addresses; use shorter ranges";
}

std::string find_too_many_addresses(const std::vector<const Resource*>& resources) {
  constexpr std::size_t lab_addresses_max = 65'536;
  std::size_t addresses = 0, lab_addresses = 0;
  for (const Resource* resource : resources) {
    for (const auto& [name, role] : resource->roles) addresses += role.slots.size();
    addresses += resource->leaving.size();
    // A lab claims its unused addresses too, and each later admission checks them for conflicts.
    for (const std::string& text :
         list_elements(is_lab(*resource) ? lab_attribute(*resource, "ips") : "")) {
      if (const auto range = parse_range(text)) lab_addresses += range->size();
      if (lab_addresses <= lab_addresses_max) continue;
      return "the labs may have at most " + std::to_string(lab_addresses_max) +
             " addresses in `ips` together; use shorter ranges";
    }
  }
  if (addresses <= cluster_addresses_max) return {};
  return "the resources would have " + std::to_string(addresses) + " addresses, and at most " +
         std::to_string(cluster_addresses_max) + " are supported; use shorter ranges";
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
    for (const std::string& cdrom : instance.cdroms) {
      if (!is_iso_name(cdrom)) found = json_string(cdrom.substr(0, 80)) + " is not valid in cdrom";
    }
    for (const std::string& allowed : instance.allowed_addresses) {
      if (allowed != any_address && !parse_mac(allowed) && !parse_prefix(allowed))
        found = json_string(allowed.substr(0, 80)) + " is not valid in allowed_addresses";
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
