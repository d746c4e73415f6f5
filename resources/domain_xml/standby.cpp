#include "resources/domain_xml/standby.hpp"

#include <algorithm>
#include <pugixml.hpp>
#include <set>

#include "resources/domain_xml/domain.hpp"
#include "resources/domain_xml/nodes.hpp"
#include "resources/domain_xml/template.hpp"

namespace cierzo {
namespace {

using pugi::xml_node;

std::vector<xml_node> find_volume_disks(xml_node devices, const Volumes& volumes) {
  std::vector<xml_node> found;
  for (const xml_node disk : devices.children("disk")) {
    const auto is_it = [&](const auto& entry) {
      return is_volume_disk(disk, entry.first, entry.second);
    };
    if (std::ranges::any_of(volumes, is_it)) found.push_back(disk);
  }
  return found;
}

// A PCIe device can be plugged only into a free root port. libvirt fills the declared ports with
// the other devices first, so each device that may need one gets one.
void add_root_ports(xml_node devices) {
  static const std::set<std::string_view> on_pci = {"controller", "crypto",     "disk",    "input",
                                                    "interface",  "memballoon", "rng",     "sound",
                                                    "video",      "vsock",      "watchdog"};
  constexpr int added_by_libvirt = 3;  // The serial and USB controllers, and the balloon.
  int ports = added_by_libvirt;
  for (const xml_node device : devices.children()) {
    if (has_value(device, "model", "none")) {
      --ports;
    } else if (on_pci.contains(device.name()) && !device.child("address")) {
      ++ports;
    }
  }
  if (!devices.find_child_by_attribute("controller", "model", "pcie-root"))
    add_child(devices, "controller", {{"type", "pci"}, {"index", "0"}, {"model", "pcie-root"}});
  while (ports-- > 0)
    add_child(devices, "controller", {{"type", "pci"}, {"model", "pcie-root-port"}});
}

// libvirt overrides no property of a device that is plugged in later. See disable_scsi_unmap().
void disable_scsi_unmap_by_default(xml_node domain) {
  add_qemu_arguments(domain, {"-global", "scsi-hd.max_unmap_size=0"});
}

}  // namespace

std::string standby_xml(const std::string& whole, const Volumes& volumes) {
  const pugi::xml_document document = parse_xml(whole);
  const xml_node domain = document.document_element();
  xml_node devices = domain.child("devices");
  const std::vector<xml_node> disks = find_volume_disks(devices, volumes);
  const auto is_scsi = [](xml_node disk) { return has_value(disk.child("target"), "bus", "scsi"); };
  const std::string machine = value_of(domain.child("os").child("type"), "machine");
  if (machine.contains("q35") && !std::ranges::all_of(disks, is_scsi)) add_root_ports(devices);
  if (domain.child("qemu:override") && std::ranges::any_of(disks, is_scsi))
    disable_scsi_unmap_by_default(domain);
  for (const xml_node disk : disks) devices.remove_child(disk);
  for (const xml_node interface : devices.children("interface"))
    set_attribute(child(interface, "link"), "state", "down");
  const std::string ours = std::string(metadata_prefix) + ":instance";
  set_attribute(domain.child("metadata").child(ours.c_str()), "standby", "yes");
  return printed(domain);
}

std::string find_unisolated_device(const std::string& domain_template) {
  pugi::xml_document document;
  if (!parse_template(domain_template, placeholder_values({}, {}, {}), document).empty()) return {};
  const xml_node domain = document.document_element(), devices = domain.child("devices");
  for (const xml_node device : devices.children()) {
    const std::string name = device.name(), type = value_of(device, "type");
    if (name == "hostdev" || name == "shmem") return "<" + name + ">";
    // The first interface is put on a bridge. A libvirt network may hand out host devices.
    const bool stays_up = name == "interface" && device != devices.child("interface") &&
                          type != "bridge" && type != "direct" && type != "ethernet";
    if (stays_up || type == "tcp" || type == "udp" || type == "dev")
      return "<" + name + " type='" + type + "'>";
  }
  for (const xml_node argument : domain.child("qemu:commandline").children("qemu:arg")) {
    const std::string word = value_of(argument, "value");
    for (const char* option : {"-net", "-netdev", "-nic", "-chardev", "-device"}) {
      if (word.starts_with('-') && word.ends_with(option)) return "the QEMU option " + word;
    }
  }
  return {};
}

std::vector<std::string> volume_devices(const std::string& whole, const Volumes& volumes) {
  const pugi::xml_document document = parse_xml(whole);
  std::vector<std::string> disks;
  for (xml_node disk : find_volume_disks(document.document_element().child("devices"), volumes)) {
    // libvirt may have given the template's slot to another device.
    if (has_value(disk.child("address"), "type", "pci")) disk.remove_child("address");
    disks.push_back(printed(disk));
  }
  return disks;
}

std::vector<std::string> connected_interfaces(const std::string& whole,
                                              const std::string& running) {
  const pugi::xml_document wanted = parse_xml(whole), live = parse_xml(running);
  std::vector<std::string> interfaces;
  for (const xml_node interface : live.document_element().child("devices").children("interface")) {
    const xml_node declared = find_interface(wanted.document_element().child("devices"),
                                             value_of(interface.child("mac"), "address"));
    if (has_value(declared.child("link"), "state", "down")) continue;
    set_attribute(child(interface, "link"), "state", "up");
    interfaces.push_back(printed(interface));
  }
  return interfaces;
}

}  // namespace cierzo
