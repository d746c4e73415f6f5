#include "resources/domain_xml/disks.hpp"

#include <pugixml.hpp>
#include <sstream>
#include <string_view>

#include "resources/common/socket_address.hpp"
#include "resources/domain_xml/nodes.hpp"

namespace cierzo {
namespace {

using pugi::xml_node;

// Marks a source that is not an absolute path as local to its host.
std::string host_path(const std::string& path) {
  return path.empty() || path.starts_with('/') ? path : "path:/" + path;
}

// Names a host device by the attributes of its source element and of that element's children.
std::string describe_device(const std::string& kind, xml_node source) {
  std::string text = kind + ":";
  const auto add = [&](xml_node node) {
    for (const pugi::xml_attribute attribute : node.attributes())
      text += std::string("/") + attribute.value();
  };
  add(source);
  for (const xml_node part : source.children()) add(part);
  return text.ends_with(':') ? "" : text;
}

// Names a network disk. A server on a Unix socket or on loopback may differ from host to host.
std::string network_source(xml_node source) {
  std::string servers;
  bool local = false;
  for (const xml_node server : source.children("host")) {
    const std::string name = value_of(server, "name"), port = value_of(server, "port");
    local = local || name.empty() || is_local_destination(name);
    servers += (servers.empty() ? "" : ",") + name + value_of(server, "socket") +
               (port.empty() ? "" : ":" + port);
  }
  return (local ? "loopback:" : "network:") + value_of(source, "protocol") + "://" + servers + "/" +
         value_of(source, "name");
}

std::string source_of(const std::string& kind, xml_node source) {
  if (source.attribute("protocol")) return network_source(source);
  if (source.attribute("volume")) {
    return "volume:" + value_of(source, "pool") + "/" + value_of(source, "volume");
  }
  for (const char* name : {"file", "dev", "dir"}) {
    if (source.attribute(name)) return host_path(value_of(source, name));
  }
  return describe_device(kind, source);
}

bool is_writable_device(xml_node device) {
  return !device.child("readonly") && !device.child("transient") &&
         !has_value(device, "device", "cdrom");
}

void add_devices(xml_node devices, std::vector<ExternalDisk>& disks) {
  const xml_node own = find_boot_disk_element(devices);
  for (const xml_node device : devices.children()) {
    if (device == own || !is_writable_device(device)) continue;
    const std::string_view name = device.name();
    const std::string type = value_of(device, "type");
    ExternalDisk disk{{}, static_cast<bool>(device.child("shareable"))};
    if (name == "disk" || (name == "hostdev" && type.starts_with("scsi"))) {
      disk.source = source_of(type, device.child("source"));
    } else if (name == "filesystem" && type != "ram") {
      // The host's file system serializes the writes of several guests to one directory.
      const bool is_image = type == "file" || type == "block";
      disk = {source_of("filesystem", device.child("source")), !is_image};
    } else if (name == "memory") {
      disk.source = host_path(device.child("source").child_value("path"));
    }
    if (!disk.source.empty()) disks.push_back(std::move(disk));
  }
}

// Reads the value of -drive or -blockdev, in the form key=value,key=value.
ExternalDisk read_drive(const std::string& options) {
  ExternalDisk disk;
  std::istringstream list(options);
  for (std::string option; std::getline(list, option, ',');) {
    if (option == "readonly=on" || option == "read-only=on" || option == "media=cdrom" ||
        option == "snapshot=on") {
      return {};
    }
    const std::string key = option.substr(0, option.find('='));
    const bool names_file = key == "file" || key.ends_with("filename");
    if (names_file && option.find('/', key.size()) != std::string::npos) {
      disk.source = host_path(option.substr(key.size() + 1));
    }
  }
  return disk;
}

void add_command_line(xml_node domain, std::vector<ExternalDisk>& disks) {
  std::string option;
  for (const xml_node argument : domain.child("qemu:commandline").children("qemu:arg")) {
    const std::string value = value_of(argument, "value");
    ExternalDisk disk;
    if (option == "-drive" || option == "-blockdev") disk = read_drive(value);
    if (option.size() == 4 && option.starts_with("-hd")) disk.source = host_path(value);
    if (!disk.source.empty()) disks.push_back(std::move(disk));
    option = value;
  }
}

}  // namespace

std::vector<ExternalDisk> find_external_disks(const Instance& instance) {
  std::vector<ExternalDisk> disks;
  const bool shared = !storage_traits(instance.disk).managed;
  if (shared) disks.push_back({instance.image, false});
  if (storage_traits(instance.disk).pooled) disks.push_back({pool_source, true});
  pugi::xml_document document;
  if (!load_template(instance, document)) return disks;
  add_devices(document.document_element().child("devices"), disks);
  add_command_line(document.document_element(), disks);
  return disks;
}

void use_direct_io(xml_node domain, Disk root_kind) {
  const xml_node devices = domain.child("devices"), own = find_boot_disk_element(devices);
  for (const xml_node disk : devices.children("disk")) {
    if (disk == own && storage_traits(root_kind).managed) continue;
    // Another process opens the medium of a vhost-user disk, so libvirt refuses a cache mode.
    if (!is_writable_device(disk) || !disk.child("source").first_attribute() ||
        has_value(disk, "type", "vhostuser")) {
      continue;
    }
    const xml_node driver = child(disk, "driver");
    const std::string mode = value_of(driver, "cache");
    // A guest that sees no write cache sends no flushes.
    const bool is_synchronous = mode == "writethrough" || mode == "directsync";
    set_attribute(driver, "cache", is_synchronous ? "directsync" : "none");
  }
  for (const xml_node argument : domain.child("qemu:commandline").children("qemu:arg")) {
    const std::string option = value_of(argument.previous_sibling("qemu:arg"), "value");
    const std::string value = value_of(argument, "value");
    if ((option == "-drive" || option == "-blockdev") && !read_drive(value).source.empty())
      set_attribute(argument, "value", value + ",cache.direct=on");
  }
}

std::string with_native_aio(const std::string& xml,
                            const std::function<bool(const std::string& path)>& is_on_nfs4) {
  const pugi::xml_document document = parse_xml(xml);
  bool changed = false;
  for (const xml_node disk : document.document_element().child("devices").children("disk")) {
    const xml_node driver = disk.child("driver");
    const std::string mode = value_of(driver, "cache");
    if (!is_writable_device(disk) || (mode != "none" && mode != "directsync")) continue;
    if (!is_on_nfs4(value_of(disk.child("source"), "file"))) continue;
    set_attribute(driver, "io", "native");
    changed = true;
  }
  return changed ? printed(document.document_element()) : xml;
}

}  // namespace cierzo
