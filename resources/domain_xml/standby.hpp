// Derives the XML of a standby, and that of the devices that its takeover adds or changes. Pure.
// `whole` is the domain_xml() of the VM that the standby will become. (docs/design/STANDBY.md)
#pragma once
#include <string>
#include <vector>

#include "resources/model/resource.hpp"

namespace cierzo {

// Returns the domain with all links down, and with free slots in place of its volumes.
[[nodiscard]] std::string standby_xml(const std::string& whole, const Volumes& volumes);

// Names a device of a domain template by which a standby could reach other systems although its
// links are down, such as "<hostdev>". Returns an empty string if there is none.
[[nodiscard]] std::string find_unisolated_device(const std::string& domain_template);

// Returns the disks that standby_xml() has left out.
[[nodiscard]] std::vector<std::string> volume_devices(const std::string& whole,
                                                      const Volumes& volumes);

// Returns the interfaces of the `running` standby with their links up. One whose link is down in
// `whole` is left out.
[[nodiscard]] std::vector<std::string> connected_interfaces(const std::string& whole,
                                                            const std::string& running);

}  // namespace cierzo
