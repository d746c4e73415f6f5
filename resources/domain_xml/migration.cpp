#include "resources/domain_xml/migration.hpp"

#include <cstdlib>
#include <map>
#include <pugixml.hpp>
#include <stdexcept>
#include <string_view>

#include "resources/domain_xml/devices/tuning.hpp"
#include "resources/domain_xml/domain.hpp"
#include "resources/domain_xml/nodes.hpp"
#include "resources/filter/ruleset.hpp"

namespace cierzo {
namespace {

using pugi::xml_node;

pugi::xml_document load(const std::string& xml) {
  pugi::xml_document document;
  if (document.load_buffer(xml.data(), xml.size())) return document;
  throw std::invalid_argument("cannot parse the XML from libvirt");
}

std::string_view target_of(xml_node disk) { return disk.child("target").attribute("dev").value(); }

xml_node disk_of(xml_node devices, std::string_view target) {
  for (const xml_node disk : devices.children("disk"))
    if (target_of(disk) == target) return disk;
  return {};
}

// Replaces the children of that name with the first such child of `from`, if there is one.
void replace_child(xml_node node, xml_node from, const char* name) {
  remove_all(node, name);
  if (from.child(name)) node.prepend_copy(from.child(name));
}

// Only one of the two file systems may support it. The guest sees a write cache either way.
void copy_direct_io(xml_node driver, xml_node destination) {
  if (!destination.attribute("cache") && has_value(driver, "cache", "none"))
    driver.remove_attribute("cache");
  if (!driver.attribute("cache") && has_value(destination, "cache", "none"))
    set_attribute(driver, "cache", "none");
}

void copy_disk_sources(xml_node devices, xml_node destination) {
  for (xml_node disk : devices.children("disk")) {
    const xml_node other = disk_of(destination, target_of(disk));
    if (!other) {
      throw std::invalid_argument("the VM's disk " + std::string(target_of(disk)) +
                                  " is missing from its definition on the destination");
    }
    // A running guest neither gains nor loses the medium of a CD-ROM drive.
    const std::string medium = disk.child("source").attribute("file").value();
    if (has_value(disk, "device", "cdrom") && has_value(disk, "type", "file")) {
      if (medium.empty()) continue;
      if (!other.child("source")) {
        throw std::invalid_argument("the destination lacks the ISO image " + medium +
                                    "; import it again, or restart the VM");
      }
    }
    replace_child(disk, other, "source");
    set_attribute(disk, "type", other.attribute("type").value());
    replace_child(disk, other, "backingStore");
    // The disk may have grown since the VM's start.
    replace_child(disk.child("driver"), other.child("driver"), "metadata_cache");
    copy_direct_io(disk.child("driver"), other.child("driver"));
  }
}

void copy_interface_sources(xml_node devices, xml_node destination) {
  xml_node other = destination.child("interface");
  for (xml_node interface : devices.children("interface")) {
    if (!other)
      throw std::invalid_argument(
          "the VM has more network interfaces than its definition on the destination");
    replace_child(interface, other, "source");
    // Only the bridges of the two hosts may differ in kind.
    if (!other.child("virtualport")) remove_all(interface, "virtualport");
    if (!interface.child("virtualport")) replace_child(interface, other, "virtualport");
    set_attribute(interface, "type", other.attribute("type").value());
    if (has_value(other, "type", "ethernet")) remove_all(interface, "vlan");
    interface.remove_child("target");  // The destination names its own tap device.
    if (is_filtered_tap(target_of(other))) replace_child(interface, other, "target");
    other = other.next_sibling("interface");
  }
}

void copy_console_log(xml_node devices, xml_node destination) {
  const xml_node log = destination.child("serial").child("log");
  for (const char* name : {"serial", "console"}) {
    xml_node console = devices.child(name);
    if (!console) continue;
    console.remove_attribute("tty");
    console.remove_child("source");
    console.remove_child("log");
    if (log) console.append_copy(log);
  }
}

}  // namespace

std::string migrated_xml(const std::string& running, const std::string& destination,
                         const std::string& disk_id, const std::string& backup_mark) {
  const pugi::xml_document document = load(running), other = load(destination);
  xml_node domain = document.document_element();
  const xml_node destination_domain = other.document_element();
  const xml_node destination_os = destination_domain.child("os");
  for (const char* name : {"initrd", "kernel", "nvram"}) {
    xml_node os = domain.child("os");
    if (os.child(name) && destination_os.child(name)) {
      set_text(os, name, destination_os.child(name).child_value());
    }
  }
  xml_node devices = domain.child("devices");
  const xml_node destination_devices = destination_domain.child("devices");
  copy_disk_sources(devices, destination_devices);
  // The destination's QEMU may be too old for them.
  if (!destination_devices.select_node("*/driver[@iothread or iothreads]"))
    avoid_io_threads(devices);
  copy_interface_sources(devices, destination_devices);
  copy_console_log(devices, destination_devices);
  const std::string ours = std::string(metadata_prefix) + ":instance";
  // The history belongs to the guest, and not to its host.
  std::map<std::string, std::string> history;
  for (const char* key : {"booted", "resizes", "last_reset"})
    history[key] = domain.child("metadata").child(ours.c_str()).attribute(key).value();
  history["backup_mark"] = backup_mark;
  replace_child(domain, destination_domain, "metadata");
  for (const auto& [key, value] : history) {
    if (!value.empty())
      set_attribute(domain.child("metadata").child(ours.c_str()), key.c_str(), value);
  }
  set_attribute(domain.child("metadata").child(ours.c_str()), "disk_id", disk_id);
  domain.remove_child("seclabel");  // The label names the source's QEMU user.
  return printed(domain);
}

std::string migrated_disk_id(const std::string& metadata) {
  return load(metadata).document_element().attribute("disk_id").value();
}

std::string migrated_backup_mark(const std::string& metadata) {
  return load(metadata).document_element().attribute("backup_mark").value();
}

std::string disk_target(const std::string& xml, const std::string& path) {
  const pugi::xml_document document = load(xml);
  for (const xml_node disk : document.document_element().child("devices").children("disk")) {
    if (disk.child("source").attribute("file").value() == path) return std::string(target_of(disk));
  }
  return {};
}

std::string volume_target(const std::string& xml, const std::string& name, const Volume& volume) {
  const pugi::xml_document document = load(xml);
  for (const xml_node disk : document.document_element().child("devices").children("disk")) {
    if (is_volume_disk(disk, name, volume)) return std::string(target_of(disk));
  }
  return {};
}

bool uses_host_passthrough(const std::string& xml) {
  return has_value(load(xml).document_element().child("cpu"), "mode", "host-passthrough");
}

std::string read_host_uuid(const std::string& capabilities) {
  return load(capabilities).document_element().child("host").child_value("uuid");
}

QemuUser qemu_user(const std::string& capabilities) {
  const pugi::xml_document document = load(capabilities);

  for (const xml_node model : document.document_element().child("host").children("secmodel")) {
    if (std::string_view(model.child_value("model")) != "dac") continue;
    // "+64055:+64055"
    const std::string label = model.child_value("baselabel");
    const std::size_t colon = label.find(':');
    if (colon == std::string::npos) continue;
    return {static_cast<unsigned>(std::strtoul(label.c_str(), nullptr, 10)),
            static_cast<unsigned>(std::strtoul(label.c_str() + colon + 1, nullptr, 10))};
  }
  return {};
}

}  // namespace cierzo
