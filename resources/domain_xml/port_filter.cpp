#include "resources/domain_xml/port_filter.hpp"

#include <iterator>
#include <pugixml.hpp>
#include <sstream>
#include <stdexcept>

#include "manifests/join.hpp"
#include "resources/lab/isolation.hpp"

namespace cierzo {

void name_seat_port(pugi::xml_node devices, const InstanceName& instance,
                    const std::string& bridge) {
  pugi::xml_node interface = devices.child("interface");
  const bool is_on_bridge = std::string_view(interface.attribute("type").value()) == "bridge" &&
                            interface.child("source").attribute("bridge").value() == bridge &&
                            !interface.child("virtualport");
  if (!is_on_bridge || interface.next_sibling("interface")) {
    throw std::invalid_argument(
        "an isolated seat must have exactly one interface, on the Linux bridge of its network; "
        "change vm_domain, or set isolate_seats: false");
  }
  remove_all(interface, "target");
  set_attribute(interface.append_child("target"), "dev", seat_port(instance));
}

void write_port_filter(pugi::xml_node metadata, const PortFilter& filter) {
  set_attribute(metadata, "filter_mac", filter.mac);
  set_attribute(metadata, "filter_address", filter.address);
  set_attribute(metadata, "filter_allowed", manifests::join(filter.isolation.allowed, " "));
  set_attribute(metadata, "filter_blocked", manifests::join(filter.isolation.blocked, " "));
}

std::optional<PortFilter> read_port_filter(pugi::xml_node metadata) {
  if (!metadata.attribute("filter_mac")) return std::nullopt;
  const auto words = [&](const char* name) {
    std::istringstream in(metadata.attribute(name).value());
    return std::vector<std::string>{std::istream_iterator<std::string>(in), {}};
  };
  return PortFilter{metadata.attribute("filter_mac").value(),
                    metadata.attribute("filter_address").value(),
                    {words("filter_allowed"), words("filter_blocked")}};
}

}  // namespace cierzo
