// Completes and checks the interfaces of an instance. Pure. (docs/design/NETWORKS.md)
#pragma once
#include <string>
#include <vector>

#include "resources/model/instance.hpp"

namespace cierzo {

// Sets `interfaces`, `mac` and `address` of an instance that has its default MAC address. The main
// interface gets that one, and the others one that is derived from it and from their position. A
// declared MAC address takes precedence. It does nothing for the short form.
void assign_interfaces(Instance& instance, const std::vector<Interface>& declared,
                       const Leases& leases);

// Returns all static addresses of a slot, the main one first.
[[nodiscard]] std::vector<std::string> static_addresses(const Slot& slot);

// Returns the key in Places::addresses of an interface: its first static address, or else its text.
[[nodiscard]] std::string interface_place_key(Interface interface);

// Returns the recorded leases of the instance's interfaces.
[[nodiscard]] Leases recorded_leases(const Resource& resource, const Instance& instance);

// Returns what is malformed about a slot's interfaces that no parser has checked; usually empty.
[[nodiscard]] std::string find_malformed_interface(const Slot& slot);

}  // namespace cierzo
