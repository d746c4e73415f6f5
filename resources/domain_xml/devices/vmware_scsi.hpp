// Disks on the SCSI controllers of imported VMware guests: LSI Logic SAS and Paravirtual. Pure.
#pragma once
#include "resources/domain_xml/nodes.hpp"

namespace cierzo {

// Gives each such disk the address and the WWN that it needs and lacks.
void complete_vmware_disks(pugi::xml_node devices);

}  // namespace cierzo
