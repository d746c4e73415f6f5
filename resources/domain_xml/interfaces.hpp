// Connects the network interfaces of a domain. Only this directory uses this.
#pragma once
#include <string>

#include "resources/domain_xml/domain.hpp"

namespace pugi {
class xml_node;
}

namespace cierzo {

// Gives the instance's MAC address to the first interface on the bridge of its network. If there is
// none, the first interface is moved to that bridge, or one is added. The other interfaces get MAC
// addresses that are derived from `uuid`, unless theirs are marked type='static'. Throws
// std::invalid_argument if there is neither a bridge nor an interface.
void set_interfaces(pugi::xml_node devices, const DomainInput& input, const std::string& uuid);

// Returns the warning for the <vlan> of an interface. Only a host knows whether it is removed.
[[nodiscard]] std::string describe_vlan_removal(pugi::xml_node vlan);

}  // namespace cierzo
