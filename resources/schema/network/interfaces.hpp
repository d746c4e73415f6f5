// Parses the `interfaces` of a role, and converts them back. Pure.
#pragma once
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "resources/schema/colocated_roles.hpp"

namespace cierzo {

struct PlacedText {
  std::string text;
  manifests::Position at;
};

// The interfaces of one VM.
struct MemberInterfaces {
  PlacedText address;          // Slot::address, and where it is written.
  std::vector<Interface> all;  // Slot::interfaces
  std::vector<PlacedText> further_addresses;
};

// Returns the canonical addresses in a value of `ip` or, with `several`, of `ips`, and reports the
// invalid ones.
using AddressReader =
    std::function<std::vector<PlacedText>(const manifests::Value& value, bool several)>;

// Returns the value of `interfaces` that the entry `ip: dhcp` stands for; null for another entry.
[[nodiscard]] manifests::Value expand_short_form(const manifests::Entry& ip);

// Reads a list of {ip or ips, ipv6, network, vlan, mac or macs}. Each list of addresses has one for
// each VM. Without any, there are `count` VMs. The result is empty after an error.
[[nodiscard]] std::vector<MemberInterfaces> read_interfaces(const manifests::Value& value,
                                                            std::size_t count,
                                                            const AddressReader& read_addresses,
                                                            const FieldReport& report);

// Reports a VM whose roles list different interfaces, and SSH to a VM without an address.
void check_interfaces(const ResourceContext& context);

// True if the slots differ only in their addresses, so that one value of `interfaces` has them all.
[[nodiscard]] bool have_alike_interfaces(const std::vector<Slot>& slots);
// Returns one value of `interfaces` for all the slots. They must satisfy have_alike_interfaces(),
// and must not have the short form.
[[nodiscard]] manifests::Value interfaces_value(const std::vector<Slot>& slots);

}  // namespace cierzo
