// Disks on the SCSI controllers of imported VMware guests: LSI Logic SAS and Paravirtual. Pure.
#pragma once
#include "resources/domain_xml/nodes.hpp"

namespace cierzo {

inline constexpr int vmware_targets_max = 7;  // Guests take the ID 7 for the controller's own.

// Gives each such disk the address and the WWN that it needs and lacks.
void complete_vmware_disks(pugi::xml_node devices);

}  // namespace cierzo
