// The <metadata_cache> of each qcow2 file of a domain, and of the files below it.
#pragma once
#include <cstdint>
#include <map>
#include <string>

#include "resources/domain_xml/nodes.hpp"

namespace cierzo {

// `sizes` has the virtual sizes in bytes, by path. Other files keep what the template says.
void set_metadata_caches(pugi::xml_node devices, const std::map<std::string, std::uint64_t>& sizes);
void remove_metadata_caches(pugi::xml_node devices);

}  // namespace cierzo
