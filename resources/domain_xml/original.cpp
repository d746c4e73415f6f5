#include "resources/domain_xml/original.hpp"

#include <pugixml.hpp>

#include "resources/domain_xml/domain.hpp"
#include "resources/domain_xml/interfaces.hpp"
#include "resources/domain_xml/nodes.hpp"

namespace cierzo {
namespace {

using pugi::xml_node;

// Returns the interface that is most likely on a network of the cluster.
xml_node main_interface(xml_node devices) {
  const xml_node bridged = devices.find_child_by_attribute("interface", "type", "bridge");
  return bridged ? bridged : devices.child("interface");
}

void read_original_disk(xml_node node, bool boots, OriginalDomain& original) {
  const xml_node source = node.child("source");
  const OriginalDisk disk{node.child("target").attribute("dev").value(),
                          node.child("driver").attribute("type").as_string("raw"),
                          source.attribute("file").as_string(source.attribute("dev").value()),
                          source.attribute("pool").value(), source.attribute("volume").value()};
  const std::string subject = "its disk " + disk.target;
  if (!boots && (node.child("readonly") || has_value(node, "device", "cdrom") || !source)) {
    if (disk.path.empty()) return;
    original.warnings.push_back(disk.path +
                                " is read-only and is not copied. Put it on every "
                                "host, or remove " +
                                disk.target + " from the template");
  } else if (disk.path.empty() && disk.volume.empty()) {
    original.obstacles.push_back(subject +
                                 " is neither a file nor a block device. Copy it to a "
                                 "file with qemu-img convert, and attach that instead");
  } else if (node.child("encryption") || source.child("encryption")) {
    original.obstacles.push_back(subject + " is encrypted by libvirt. Attach a decrypted copy");
  } else if (source.child("slices") || has_value(node, "device", "floppy")) {
    original.obstacles.push_back(subject + " is a floppy or a slice of a file. Detach it");
  } else if (node.child("shareable")) {
    original.obstacles.push_back(subject + " is shared with other VMs. Detach it for the import");
  } else {
    original.disks.insert(boots ? original.disks.begin() : original.disks.end(), disk);
  }
}

void warn_of_host_state(xml_node domain, std::vector<std::string>& warnings) {
  const xml_node devices = domain.child("devices"), os = domain.child("os");
  if (os.child("nvram") || has_value(os, "firmware", "efi")) {
    warnings.push_back(
        "the UEFI variables are not copied, so the guest needs a fallback boot "
        "loader. On Debian, run in it: grub-install --force-extra-removable");
  }
  if (has_value(main_interface(devices).child("source"), "network", "default")) {
    warnings.push_back(
        "it is on libvirt's network default, which exists only within this host. Give it an "
        "address in a network of the cluster with --ip");
  }
  for (const xml_node interface : devices.children("interface")) {
    if (const xml_node vlan = interface.child("vlan"))
      warnings.push_back(describe_vlan_removal(vlan));
  }
  if (devices.child("tpm"))
    warnings.push_back(
        "the TPM's content is not copied, and an emulated TPM is new at each start. Turn off disk "
        "encryption that depends on it first");
  if (devices.child("hostdev") || devices.child("filesystem")) {
    warnings.push_back(
        "the copy uses the same host devices and directories as the original. Set "
        "`pool` to the hosts that have them");
  }
  if (!devices.find_node(
          [](xml_node node) { return has_value(node, "name", "org.qemu.guest_agent.0"); })) {
    warnings.push_back(
        "it has no channel for the QEMU guest agent. Cierzo adds one, but install "
        "qemu-guest-agent in the guest first");
  }
}

}  // namespace

OriginalDomain read_original(const std::string& xml) {
  const pugi::xml_document document = parse_xml(xml);
  if (!document.document_element()) return {.obstacles = {"its XML is not valid"}};
  const xml_node domain = document.document_element(), devices = domain.child("devices");
  const xml_node vcpu = domain.child("vcpu");
  OriginalDomain original{
      domain.child_value("name"), domain.child_value("uuid"),
      domain.child("currentMemory").text().as_ullong(domain.child("memory").text().as_ullong()),
      vcpu.attribute("current").as_int(vcpu.text().as_int(1)),
      main_interface(devices).child("mac").attribute("address").value()};
  const xml_node ours =
      domain.child("metadata").child((std::string(metadata_prefix) + ":instance").c_str());
  if (has_value(ours, "name", original.name))
    original.obstacles.push_back("Cierzo already manages it");
  const xml_node boot = own_disk(devices);
  if (!boot) original.obstacles.push_back("it has no disk");
  for (const xml_node disk : devices.children("disk"))
    read_original_disk(disk, disk == boot, original);
  for (const xml_node interface : devices.children("interface")) {
    original.macs.emplace_back(interface.child("mac").attribute("address").value());
    if (const auto bridge = interface.child("source").attribute("bridge"))
      original.macs_by_bridge.emplace(bridge.value(), original.macs.back());
  }
  warn_of_host_state(domain, original.warnings);
  return original;
}

std::string template_of_original(const std::string& xml,
                                 const std::map<std::string, std::string>& copies,
                                 const std::string& main_mac) {
  const pugi::xml_document document = parse_xml(xml);
  const xml_node domain = document.document_element(), devices = domain.child("devices");
  remove_all(domain, "uuid");
  const xml_node boot = own_disk(devices);
  for (xml_node disk : devices.children("disk")) {
    const auto copy = copies.find(disk.child("target").attribute("dev").value());
    if (disk != boot && copy == copies.end()) continue;
    for (const char* name : {"source", "backingStore"}) remove_all(disk, name);
    for (const char* name : {"rawio", "sgio"}) disk.remove_attribute(name);
    set_attribute(disk, "type", "file");
    set_attribute(disk, "device", "disk");
    set_attribute(child(disk, "driver"), "type", "qcow2");
    if (disk != boot) set_attribute(disk.append_child("source"), "file", copy->second);
  }
  for (xml_node interface : devices.children("interface")) {
    if (!has_value(interface.child("mac"), "address", main_mac))
      set_attribute(interface.child("mac"), "type", "static");
  }
  // libvirt leaves the password out of the XML, so the screen must not stay open to the network.
  for (xml_node graphics : devices.children("graphics")) {
    const xml_node listen = graphics.child("listen");
    if (!has_value(listen, "type", "address") && !has_value(listen, "type", "network")) continue;
    remove_all(graphics, "listen");
    set_attribute(graphics, "listen", "127.0.0.1");
  }
  return printed(domain);
}

}  // namespace cierzo
