// Connects the network interfaces of a domain. Only this directory uses this.
#pragma once
#include <string>

#include "resources/domain_xml/domain.hpp"

namespace pugi {
class xml_node;
}

namespace cierzo {

// Puts the main interface on the bridge of the instance's network, with the instance's MAC address.
// It is the one that has this address already, else the first on that bridge, else the first, else
// a new one. The other interfaces get MAC addresses that are derived from `uuid`, unless theirs are
// marked type='static'. Throws std::invalid_argument if there is neither a bridge nor an interface.
void set_interfaces(pugi::xml_node devices, const DomainInput& input, const std::string& uuid);

// Returns the warning for the <vlan> of an interface. Only a host knows whether it is removed.
[[nodiscard]] std::string describe_vlan_removal(pugi::xml_node vlan);

}  // namespace cierzo
