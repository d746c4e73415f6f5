#include "resources/domain_xml/backup.hpp"

#include <algorithm>
#include <pugixml.hpp>
#include <stdexcept>
#include <vector>

#include "resources/domain_xml/nodes.hpp"

namespace cierzo {
namespace {

pugi::xml_document parse_domain(const std::string& xml) {
  pugi::xml_document document;
  if (!document.load_buffer(xml.data(), xml.size()))
    throw std::invalid_argument("the VM's XML cannot be read");
  return document;
}

bool is_agent_channel(pugi::xml_node device) {
  return std::string_view(device.name()) == "channel" &&
         has_value(device.child("target"), "name", "org.qemu.guest_agent.0");
}

std::string path_of_layer(pugi::xml_node layer) {
  return value_of(layer.child("source"), has_value(layer, "type", "block") ? "dev" : "file");
}

// An external snapshot puts another file on top of the disk.
bool has_file(pugi::xml_node disk, const std::string& path) {
  for (pugi::xml_node layer = disk; layer; layer = layer.child("backingStore")) {
    if (path_of_layer(layer) == path) return true;
  }
  return false;
}

// The list names what is harmless, so that a kind of device that libvirt adds later is removed.
bool is_harmless(pugi::xml_node device, const Isolation& isolation) {
  const std::string_view kind = device.name(), type = device.attribute("type").value();
  if (kind == "disk") {
    return isolation.disks.contains(device.child("source").attribute("file").value()) ||
           (type == "file" && device.child("readonly"));
  }
  if (kind == "input") return type != "passthrough" && type != "evdev";
  const std::string_view backend = device.child("backend").attribute("type").value();
  if (kind == "tpm") return backend == "emulator";
  if (kind == "rng") return backend.empty();
  for (const char* name : {"emulator", "controller", "serial", "video", "memballoon", "iommu"}) {
    if (kind == name) return true;
  }
  return is_agent_channel(device);
}

void add_bare_tap(pugi::xml_node devices, pugi::xml_node original, const std::string& tap) {
  pugi::xml_node interface = add_child(devices, "interface", {{"type", "ethernet"}});
  // The guest names its interface by these.
  for (const char* name : {"mac", "model", "address", "rom"}) {
    if (original.child(name)) interface.append_copy(original.child(name));
  }
  add_child(interface, "target", {{"dev", tap}});
}

}  // namespace

BackupTargets backup_targets(const std::string& xml, const VmMetadata& metadata,
                             const std::string& root_path) {
  const pugi::xml_document document = parse_domain(xml);
  BackupTargets targets;
  for (const pugi::xml_node disk : document.document_element().child("devices").children("disk")) {
    const auto volume = std::ranges::find_if(metadata.volumes, [&](const auto& entry) {
      return is_volume_disk(disk, entry.first, entry.second);
    });
    const std::string name = disk.child("source").attribute("name").value();
    const BackupTarget target{disk.child("target").attribute("dev").value(),
                              disk.child("source").attribute("index").value(),
                              name.empty() ? path_of_layer(disk) : name};
    if (volume != metadata.volumes.end()) {
      targets[volume->first] = target;
    } else if (root_path.empty() ? name.contains("." + metadata.instance.value + ".")
                                 : has_file(disk, root_path)) {
      targets.emplace("", target);
    }
  }
  if (targets.size() != metadata.volumes.size() + 1)
    throw std::invalid_argument("a disk was detached from the VM; restart the VM");
  return targets;
}

std::string backup_job_xml(const BackupTargets& targets, const std::string& socket,
                           const std::string& scratch_directory) {
  pugi::xml_document document;
  pugi::xml_node job = add_child(document, "domainbackup", {{"mode", "pull"}});
  add_child(job, "server", {{"transport", "unix"}, {"socket", socket}});
  pugi::xml_node disks = job.append_child("disks");
  for (const auto& [volume, target] : targets) {
    pugi::xml_node disk = add_child(
        disks, "disk", {{"name", target.device}, {"type", "file"}, {"exportname", target.device}});
    add_child(disk, "scratch", {{"file", scratch_directory + scratch_file_suffix(target)}});
  }
  return printed(job);
}

std::string isolated_xml(const std::string& xml, const Isolation& isolation) {
  const pugi::xml_document document = parse_domain(xml);
  pugi::xml_node domain = document.document_element(), devices = domain.child("devices");
  set_text(domain, "name", isolation.name);
  std::vector<pugi::xml_node> unwanted;
  for (const pugi::xml_node node : domain.children()) {
    // An element with a prefix, such as qemu:commandline, can add any device.
    const std::string_view name = node.name();
    if (name == "metadata" || name.contains(':')) unwanted.push_back(node);
  }
  for (const pugi::xml_node device : devices.children()) {
    if (!is_harmless(device, isolation)) unwanted.push_back(device);
  }
  domain.child("memoryBacking").remove_child("hugepages");  // A failover may need them.
  pugi::xml_node primary = devices.child("interface");
  for (const pugi::xml_node interface : devices.children("interface")) {
    if (!isolation.mac.empty() && has_value(interface.child("mac"), "address", isolation.mac))
      primary = interface;
  }
  int further_taps = 0;  // An appliance waits for all of its interfaces.
  for (const pugi::xml_node node : unwanted) {
    if (std::string_view(node.name()) != "interface") continue;
    add_bare_tap(devices, node,
                 isolation.tap_prefix + std::to_string(node == primary ? 0 : ++further_taps));
  }
  for (pugi::xml_node node : unwanted) node.parent().remove_child(node);
  return printed(domain);
}

std::vector<std::string> isolated_taps(const std::string& xml) {
  const pugi::xml_document document = parse_domain(xml);
  std::vector<std::string> taps;
  for (const pugi::xml_node interface :
       document.document_element().child("devices").children("interface"))
    taps.emplace_back(value_of(interface.child("target"), "dev"));
  std::ranges::sort(taps);
  return taps;
}

}  // namespace cierzo
