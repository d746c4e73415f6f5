#include "resources/domain_xml/devices/display.hpp"

#include <algorithm>
#include <pugixml.hpp>
#include <set>
#include <vector>

namespace cierzo {
namespace {

using pugi::xml_node;

bool is_controller(xml_node device, const char* type) {
  return std::string_view(device.name()) == "controller" && has_value(device, "type", type);
}

template <class Predicate>
void remove_devices(xml_node devices, Predicate is_unwanted) {
  std::vector<xml_node> unwanted;
  for (const xml_node device : devices.children()) {
    if (is_unwanted(device)) unwanted.push_back(device);
  }
  for (const xml_node device : unwanted) devices.remove_child(device);
}

bool disables_usb(xml_node device) {
  return is_controller(device, "usb") && has_value(device, "model", "none");
}

}  // namespace

int next_controller_index(xml_node devices, const char* type) {
  int next = 0;
  for (const xml_node device : devices.children()) {
    if (!is_controller(device, type)) continue;
    const int index = device.attribute("index").as_int(next);
    next = std::max(next, std::min(index, controller_index_max) + 1);
  }
  return next;
}

int add_usb_controller(xml_node devices) {
  remove_devices(devices, disables_usb);
  const int index = next_controller_index(devices, "usb");
  add_child(devices, "controller",
            {{"type", "usb"},
             {"index", std::to_string(index)},
             {"model", "qemu-xhci"},
             {"ports", usb_ports}});
  return index;
}

void set_display(xml_node devices, Display display) {
  if (display == Display::none) return;
  // libvirt refuses the devices of SPICE without its server.
  remove_devices(devices, [](xml_node device) {
    return std::string_view(device.name()) == "graphics" ||
           value_of(device, "type").starts_with("spice") ||
           (std::string_view(device.name()) == "video" &&
            has_value(device.child("model"), "type", "none"));
  });
  for (const xml_node sound : devices.children("sound")) {
    if (!devices.child("audio")) remove_all(sound, "audio");
  }
  add_child(add_child(devices, "graphics", {{"type", "vnc"}}), "listen", {{"type", "socket"}});
  if (!devices.child("video")) add_child(devices.append_child("video"), "model", {{"type", "vga"}});
  // Without a tablet, the guest's pointer does not follow that of the viewer.
  if (devices.find_child_by_attribute("input", "type", "tablet")) return;
  remove_devices(devices, disables_usb);
  if (next_controller_index(devices, "usb") == 0) add_usb_controller(devices);
  add_child(devices, "input", {{"type", "tablet"}, {"bus", "usb"}});
}

// libvirt fills the slots from the front. A card at the back leaves the other devices at their
// addresses, by which a guest names its interfaces and finds their settings.
void add_video_card(xml_node domain) {
  constexpr unsigned last_free_slot = 0x19;  // The slots above are those of a Q35's own devices.
  const xml_node devices = domain.child("devices");
  // A GPU that is passed through must stay the primary card.
  const bool may_have_gpu = devices.find_child_by_attribute("hostdev", "type", "pci") ||
                            devices.find_child_by_attribute("hostdev", "type", "mdev");
  if (!is_pc(domain) || domain.child("os").child("kernel") || devices.child("video") ||
      devices.child("graphics") || may_have_gpu)
    return;
  std::set<unsigned> taken;
  for (const xml_node device : devices.children()) {
    const xml_node address = device.child("address");
    if (has_value(address, "type", "pci") && address.attribute("bus").as_uint() == 0)
      taken.insert(address.attribute("slot").as_uint());
  }
  unsigned slot = last_free_slot;
  while (slot > 0 && taken.contains(slot)) --slot;
  if (slot == 0) return;
  const xml_node video = add_child(devices, "video", {});
  add_child(video, "model", {{"type", "vga"}});
  add_child(video, "address", {{"type", "pci"}, {"bus", "0"}, {"slot", std::to_string(slot)}});
}

std::string find_vnc_socket(const std::string& xml) {
  const pugi::xml_document document = parse_xml(xml);
  const xml_node devices = document.document_element().child("devices");
  return value_of(devices.find_child_by_attribute("graphics", "type", "vnc").child("listen"),
                  "socket");
}

}  // namespace cierzo
