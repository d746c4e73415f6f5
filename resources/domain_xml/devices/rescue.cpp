#include "resources/domain_xml/devices/rescue.hpp"

#include <pugixml.hpp>
#include <stdexcept>

namespace cierzo {

// The disks stay in the boot order, because UEFI deletes the boot entries of all other devices.
void boot_once_from_cd(pugi::xml_node domain, const std::string& path) {
  pugi::xml_node devices = domain.child("devices"), first;
  for (const pugi::xml_node device : devices.children()) {
    const pugi::xml_node boot = device.child("boot");
    if (!boot) continue;
    set_attribute(boot, "order", std::to_string(boot.attribute("order").as_ullong() + 1));
    if (!path.empty() && has_value(device.child("source"), "file", path)) first = boot;
  }
  if (!first) throw std::invalid_argument("the host does not have the rescue CD");
  set_attribute(first, "order", "1");
  for (const char* name : {"kernel", "initrd", "cmdline"}) remove_all(domain.child("os"), name);
  set_text(domain, "on_reboot", "destroy");
  devices.remove_child(devices.find_child([](pugi::xml_node device) {
    return has_value(device.child("target"), "name", "org.qemu.guest_agent.0");
  }));
}

}  // namespace cierzo
