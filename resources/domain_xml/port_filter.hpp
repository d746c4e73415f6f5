// The parts of a domain's XML that the packet filter needs. Only this directory uses them.
#pragma once
#include <optional>
#include <string>

#include "resources/domain_xml/nodes.hpp"
#include "resources/model/vm_metadata.hpp"

namespace cierzo {

// Names the VM's tap devices after tap_name(). Throws std::invalid_argument for an isolated seat
// unless it has only one interface and that is on `bridge`, because any other would bypass its
// rules.
void name_taps(pugi::xml_node devices, const Instance& instance, const std::string& bridge);

// These store the filter in attributes of Cierzo's metadata element.
void write_port_filter(pugi::xml_node metadata, const PortFilter& filter);
[[nodiscard]] std::optional<PortFilter> read_port_filter(pugi::xml_node metadata);

}  // namespace cierzo
