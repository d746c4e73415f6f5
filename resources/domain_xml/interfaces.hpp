// Connects the network interfaces of a domain. Only this directory uses this.
#pragma once
#include <string>
#include <vector>

#include "resources/domain_xml/domain.hpp"

namespace pugi {
class xml_node;
}

namespace cierzo {

// Returns the element of the template for each of the interfaces: the one with its MAC address,
// else the next unused one, else a null node.
[[nodiscard]] std::vector<pugi::xml_node> match_interfaces(pugi::xml_node devices,
                                                           const std::vector<Interface>& declared);

// Puts the interfaces that the manifest lists on their bridges, as match_interfaces() finds them.
//
// The one interface of the short form is the element that has its MAC address already, else the
// first on its bridge, else the first, else a new one. Throws std::invalid_argument if there is
// neither a bridge nor an element.
//
// The other elements get MAC addresses that are derived from `uuid`, unless theirs are marked
// type='static'. `link: down` applies to all elements.
void set_interfaces(pugi::xml_node devices, const DomainInput& input, const std::string& uuid);

// Returns the warning for the <vlan> of an interface. Only a host knows whether it is removed.
[[nodiscard]] std::string describe_vlan_removal(pugi::xml_node vlan);

}  // namespace cierzo
