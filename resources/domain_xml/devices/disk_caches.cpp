#include "resources/domain_xml/devices/disk_caches.hpp"

#include <pugixml.hpp>
#include <vector>

#include "resources/common/lookup.hpp"
#include "resources/model/storage/metadata_cache.hpp"

namespace cierzo {
namespace {

// Returns the <driver> of each qcow2 disk, and the <format> of each qcow2 backing file.
std::vector<pugi::xml_node> find_qcow2_formats(pugi::xml_node devices) {
  std::vector<pugi::xml_node> found;
  for (const pugi::xml_node disk : devices.children("disk")) {
    for (pugi::xml_node layer = disk; layer; layer = layer.child("backingStore")) {
      const pugi::xml_node format = layer.child(layer == disk ? "driver" : "format");
      if (has_value(format, "type", "qcow2")) found.push_back(format);
    }
  }
  return found;
}

}  // namespace

void set_metadata_caches(pugi::xml_node devices,
                         const std::map<std::string, std::uint64_t>& sizes) {
  for (const pugi::xml_node format : find_qcow2_formats(devices)) {
    const pugi::xml_node source = format.parent().child("source");
    const std::string path = value_of(source, source.attribute("dev") ? "dev" : "file");
    const std::uint64_t bytes = metadata_cache_bytes(value_or(sizes, path));
    if (bytes == 0) continue;
    const pugi::xml_node cache = child(format, "metadata_cache");
    set_text(cache, "max_size", std::to_string(bytes));
    set_attribute(cache.child("max_size"), "unit", "bytes");
  }
}

void remove_metadata_caches(pugi::xml_node devices) {
  for (const pugi::xml_node format : find_qcow2_formats(devices))
    remove_all(format, "metadata_cache");
}

}  // namespace cierzo
