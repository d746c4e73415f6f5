#include "resources/domain_xml/port_filter.hpp"

#include <iterator>
#include <pugixml.hpp>
#include <sstream>
#include <stdexcept>

#include "manifests/join.hpp"
#include "resources/filter/ruleset.hpp"

namespace cierzo {

void name_taps(pugi::xml_node devices, const Instance& instance, const std::string& bridge) {
  constexpr int interfaces_max = 100;
  const pugi::xml_node first = devices.child("interface");
  const bool is_seat = !instance.isolation.allowed.empty();
  if (is_seat &&
      (!has_value(first, "type", "bridge") || first.child("virtualport") ||
       !has_value(first.child("source"), "bridge", bridge) || first.next_sibling("interface"))) {
    throw std::invalid_argument(
        "an isolated seat must have exactly one interface, on the Linux bridge of its network; "
        "change vm_domain, or set isolate_seats: false");
  }
  const pugi::xml_node main = find_interface(devices, instance.mac);
  int number = 0;
  for (pugi::xml_node interface : devices.children("interface")) {
    if (!has_value(interface, "type", "bridge") && !has_value(interface, "type", "network"))
      continue;
    if (interface != main && ++number == interfaces_max)
      throw std::invalid_argument("the domain template has too many network interfaces");
    remove_all(interface, "target");
    add_child(interface, "target",
              {{"dev", tap_name(instance.name, interface == main ? 0 : number, is_seat)}});
  }
}

void write_port_filter(pugi::xml_node metadata, const PortFilter& filter) {
  set_attribute(metadata, "filter_mac", filter.mac);
  set_attribute(metadata, "filter_address", filter.address);
  if (!filter.further.empty())
    set_attribute(metadata, "filter_further", manifests::join(filter.further, " "));
  if (!filter.isolates()) return;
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
                    {words("filter_allowed"), words("filter_blocked")},
                    words("filter_further")};
}

}  // namespace cierzo
