#include "resources/domain_xml/devices/live_changes.hpp"

#include <pugixml.hpp>
#include <stdexcept>

#include "resources/common/lookup.hpp"
#include "resources/domain_xml/devices/tuning.hpp"
#include "resources/domain_xml/nodes.hpp"

namespace cierzo {

std::string cdrom_alias(std::size_t drive) { return "ua-cierzo-cd" + std::to_string(drive); }

std::vector<std::string> drives_with_media(const std::string& running,
                                           const std::vector<std::string>& paths) {
  const pugi::xml_document document = parse_xml(running);
  std::vector<std::string> drives;
  for (std::size_t drive = 0;; ++drive) {
    pugi::xml_node disk =
        document.document_element().child("devices").find_child([&](pugi::xml_node device) {
          return has_value(device.child("alias"), "name", cdrom_alias(drive));
        });
    if (!disk && drive < paths.size())
      throw std::invalid_argument("the VM has no CD-ROM drive for " + paths[drive]);
    if (!disk) return drives;
    const std::string path = drive < paths.size() ? paths[drive] : "";
    if (value_of(disk.child("source"), "file") == path) continue;
    for (const char* name : {"source", "backingStore"}) remove_all(disk, name);
    disk.child("target").remove_attribute("tray");
    // libvirt forgets the format of an empty drive.
    set_attribute(child(disk, "driver"), "type", "raw");
    if (!path.empty()) add_child(disk, "source", {{"file", path}});
    drives.push_back(printed(disk));
  }
}

std::vector<std::string> interfaces_with_link(const std::string& running, bool is_down) {
  const pugi::xml_document document = parse_xml(running);
  std::vector<std::string> interfaces;
  for (const pugi::xml_node interface :
       document.document_element().child("devices").children("interface")) {
    if (has_value(interface, "type", "hostdev") ||
        value_of(interface.child("alias"), "name").starts_with(unplugged_alias_prefix)) {
      continue;
    }
    set_attribute(child(interface, "link"), "state", is_down ? "down" : "up");
    interfaces.push_back(printed(interface));
  }
  return interfaces;
}

std::vector<std::string> interfaces_with_limit(const std::string& running,
                                               const std::vector<BridgePort>& tagged,
                                               std::uint64_t bytes_per_second) {
  const pugi::xml_document document = parse_xml(running);
  std::vector<std::string> interfaces;
  for (const pugi::xml_node interface :
       document.document_element().child("devices").children("interface")) {
    // A running domain also shows an interface on a libvirt network as one on a bridge.
    const bool is_bridged =
        has_value(interface, "type", "bridge") && !interface.child("source").attribute("network");
    if (!is_bridged &&
        !find_by(tagged, &BridgePort::mac, value_of(interface.child("mac"), "address")))
      continue;
    limit_interface(interface, bytes_per_second);
    interfaces.push_back(printed(interface));
  }
  return interfaces;
}

std::vector<std::string> limited_disks(const std::string& running) {
  const pugi::xml_document document = parse_xml(running);
  std::vector<std::string> targets;
  for (const pugi::xml_node disk : document.document_element().child("devices").children("disk")) {
    if (is_tunable_disk(disk) && !is_volume_disk(disk, firmware_volume, {}))
      targets.push_back(value_of(disk.child("target"), "dev"));
  }
  return targets;
}

}  // namespace cierzo
