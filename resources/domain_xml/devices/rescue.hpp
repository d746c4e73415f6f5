// The domain of a VM that boots once from a rescue CD. (docs/design/INSTANCES.md, "Rescue")
#pragma once
#include <string>

#include "resources/domain_xml/nodes.hpp"

namespace cierzo {

// Puts the drive with this file first in the boot order, makes a reboot end the VM, and removes the
// guest agent's channel. The drive must have a boot order. Throws std::invalid_argument without it.
void boot_once_from_cd(pugi::xml_node domain, const std::string& path);

}  // namespace cierzo
