// Disks on the SCSI controllers of imported VMware guests: LSI Logic SAS and Paravirtual. Pure.
#pragma once
#include "resources/domain_xml/nodes.hpp"

namespace cierzo {

inline constexpr int vmware_targets_max = 7;  // Guests take the ID 7 for the controller's own.

// Gives each disk on such a controller a SCSI address and a WWN, if it needs them and has none.
void complete_vmware_disks(pugi::xml_node devices);

}  // namespace cierzo
