#include "resources/domain_xml/inspect.hpp"

#include <pugixml.hpp>
#include <string_view>

#include "resources/filter/ruleset.hpp"

namespace cierzo {

std::vector<BridgePort> bridge_ports(const std::string& xml) {
  std::vector<BridgePort> plugs;
  pugi::xml_document document;
  if (!document.load_buffer(xml.data(), xml.size())) return plugs;
  for (const pugi::xml_node one :
       document.document_element().child("devices").children("interface")) {
    const std::string name = one.child("target").attribute("dev").value();
    const std::string bridge = one.child("source").attribute("bridge").value();
    // Open vSwitch ports and ports with a VLAN tag are not attached like plain bridge ports.
    if (!name.empty() && !bridge.empty() && !one.child("virtualport") && !one.child("vlan"))
      plugs.push_back({name, bridge, one.child("mac").attribute("address").value()});
  }
  return plugs;
}

bool has_unfiltered_interface(const std::string& xml) {
  pugi::xml_document document;
  document.load_buffer(xml.data(), xml.size());
  for (const pugi::xml_node one :
       document.document_element().child("devices").children("interface")) {
    if (!is_filtered_tap(one.child("target").attribute("dev").value()) ||
        !one.child("source").attribute("bridge") || one.child("virtualport")) {
      return true;
    }
  }
  return false;
}

bool guest_agent_connected(const std::string& xml) {
  pugi::xml_document document;
  if (!document.load_buffer(xml.data(), xml.size())) return true;
  const pugi::xml_node devices = document.document_element().child("devices");
  for (const pugi::xml_node channel : devices.children("channel")) {
    const pugi::xml_node target = channel.child("target");
    if (std::string_view(target.attribute("name").value()) == "org.qemu.guest_agent.0") {
      return std::string_view(target.attribute("state").value()) != "disconnected";
    }
  }
  return true;
}

}  // namespace cierzo
