// The parts of a domain's XML that the isolation of seats needs. Only this directory uses them.
#pragma once
#include <optional>
#include <string>

#include "resources/domain_xml/nodes.hpp"
#include "resources/model/vm_metadata.hpp"

namespace cierzo {

// Names the VM's tap device after seat_port(). Throws std::invalid_argument unless the VM has only
// one interface and that is on `bridge`, because any other would bypass the packet filter.
void name_seat_port(pugi::xml_node devices, const InstanceName& instance,
                    const std::string& bridge);

// These store the filter in attributes of Cierzo's metadata element.
void write_port_filter(pugi::xml_node metadata, const PortFilter& filter);
[[nodiscard]] std::optional<PortFilter> read_port_filter(pugi::xml_node metadata);

}  // namespace cierzo
