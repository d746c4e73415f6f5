#include "resources/domain_xml/import/original.hpp"

#include <pugixml.hpp>

#include "resources/common/lookup.hpp"
#include "resources/domain_xml/domain.hpp"
#include "resources/domain_xml/interfaces.hpp"
#include "resources/domain_xml/nodes.hpp"

namespace cierzo {
namespace {

using pugi::xml_node;

std::string source_path(xml_node disk) {
  const xml_node source = disk.child("source");
  return source.attribute("file").as_string(source.attribute("dev").value());
}

// libvirt has other names than QEMU for two formats.
std::string qemu_format(xml_node driver) {
  const std::string format = driver.attribute("type").as_string("raw");
  return format == "iso" ? "raw" : format == "vhd" ? "vpc" : format;
}

std::vector<BackingFile> declared_backing(xml_node disk) {
  std::vector<BackingFile> chain;
  for (xml_node layer = disk; (layer = layer.child("backingStore"));) {
    // Below any other kind of storage, the headers decide.
    if (layer.child("source") && source_path(layer).empty()) break;
    chain.push_back({source_path(layer), qemu_format(layer.child("format"))});
  }
  return chain;
}

bool is_only_read(xml_node disk) {
  return disk.child("readonly") || has_value(disk, "device", "cdrom");
}

bool is_copied_disk(xml_node disk) {
  return disk == find_boot_disk_element(disk.parent()) ||
         (!is_only_read(disk) && !disk.child("shareable") && !has_value(disk, "device", "floppy"));
}

void read_original_disk(xml_node node, OriginalDomain& original) {
  const xml_node source = node.child("source");
  const OriginalDisk disk{value_of(node.child("target"), "dev"),
                          qemu_format(node.child("driver")),
                          source_path(node),
                          value_of(source, "pool"),
                          value_of(source, "volume"),
                          declared_backing(node)};
  const std::string subject = "its disk " + disk.target;
  const bool is_copied = is_copied_disk(node),
             boots = node == find_boot_disk_element(node.parent());
  const bool is_local = !disk.path.empty() || !disk.volume.empty();
  if (!is_copied && !source) return;
  if (!is_copied && is_only_read(node)) {
    if (disk.path.empty()) return;
    original.warnings.push_back(disk.path + " is read-only and is not copied. Put it on every " +
                                "host, or remove " + disk.target + " from the template");
  } else if (!is_copied && node.child("shareable")) {
    original.warnings.push_back(
        subject + " is shareable, and stays external: the copy writes to " +
        (disk.path.empty() ? "the same storage" : disk.path) +
        ". It is not replicated or backed up, and the VM runs only on hosts that share it");
  } else if (source.child("slices") || has_value(node, "device", "floppy")) {
    original.obstacles.push_back(subject + " is a floppy or a slice of a file. Detach it");
  } else if (has_value(node, "type", "dir") || (!is_local && !original.uuid.empty())) {
    original.obstacles.push_back(subject +
                                 " is neither a file nor a block device. Copy it to a "
                                 "file with qemu-img convert, and attach that instead");
  } else if (node.child("encryption") || source.child("encryption")) {
    original.obstacles.push_back(subject + " is encrypted by libvirt. Attach a decrypted copy");
  } else if (node.child("shareable")) {
    original.obstacles.push_back("it boots from " + disk.target +
                                 ", which is shareable. Remove that flag for the import");
  } else {
    original.disks.insert(boots ? original.disks.begin() : original.disks.end(), disk);
  }
}

// Returns the tag if a manifest can have it instead of the template, and otherwise 0.
int single_vlan_tag(xml_node interface) {
  const xml_node vlan = interface.child("vlan"), tag = vlan.child("tag");
  const bool is_simple = !interface.child("virtualport") && !has_value(vlan, "trunk", "yes") &&
                         !tag.next_sibling("tag");
  return is_simple ? tag.attribute("id").as_int() : 0;
}

void read_original_interface(xml_node node, OriginalDomain& original) {
  const xml_node source = node.child("source");
  original.interfaces.push_back({value_of(node.child("mac"), "address"), value_of(source, "bridge"),
                                 value_of(source, "network"), single_vlan_tag(node)});
  if (node.child("vlan") && single_vlan_tag(node) == 0)
    original.warnings.push_back(describe_vlan_removal(node.child("vlan")));
}

void read_original_firmware(xml_node domain, OriginalDomain& original) {
  const xml_node os = domain.child("os"), nvram = os.child("nvram");
  original.variables_file = nvram.child("source") ? source_path(nvram) : nvram.child_value();
  if (nvram.child("source") && original.variables_file.empty())
    original.obstacles.push_back("its UEFI variables are not in a file. Copy them to one");
  const bool has_variables = (nvram || has_value(os, "firmware", "efi")) &&
                             !os.child("loader").attribute("stateless").as_bool();
  // Before version 9.2, libvirt names the file only while the domain runs.
  if (has_variables && original.variables_file.empty())
    original.variables_file = "/var/lib/libvirt/qemu/nvram/" + original.name + "_VARS.fd";
  const xml_node backend = domain.child("devices").child("tpm").child("backend");
  original.has_tpm = has_value(backend, "type", "emulator");
  if (!original.has_tpm) {
    if (backend) original.warnings.push_back("its TPM belongs to this host, and does not move");
    return;
  }
  if (backend.child("source"))
    original.obstacles.push_back("the state of its TPM is not in libvirt's own directory");
  if (backend.child("encryption"))
    original.warnings.push_back("its TPM is encrypted. Define its libvirt secret on every host");
  original.warnings.push_back(
      "the copy has its TPM, but a new UUID. Have the recovery key of an encrypted disk at hand");
}

// See remove_original_settings() and set_size().
void warn_of_removed_settings(xml_node domain, OriginalDomain& original) {
  const xml_node tuning = domain.child("cputune"), devices = domain.child("devices");
  const xml_node serial = devices.child("serial"), vcpu = domain.child("vcpu");
  const auto warn_if = [&](bool has_it, const std::string& what) {
    if (has_it) original.warnings.push_back("the copy does not keep " + what);
  };
  warn_if(tuning.child("vcpupin") || tuning.child("emulatorpin") || tuning.child("iothreadpin") ||
              tuning.child("vcpusched") || vcpu.attribute("cpuset"),
          "its CPU pinning and scheduling");
  warn_if(domain.child("numatune") || domain.child("cpu").child("numa"), "its NUMA layout");
  warn_if(domain.child("memtune"), "its memory limits");
  warn_if(domain.child("maxMemory"), "its memory slots and modules; see `vm_mem_max`");
  warn_if(vcpu.text().as_int() > original.vcpus,
          "its spare vCPUs and its topology; see `vm_ncpu_max`");
  warn_if(serial.next_sibling("serial") || has_value(serial, "type", "dev") ||
              has_value(serial, "type", "tcp"),
          "its serial ports, and gets one serial console");
  warn_if(devices.find_child_by_attribute("graphics", "type", "spice"),
          "SPICE and its devices, and gets VNC");
  warn_if(domain.child("genid") && !original.is_windows, "its generation ID; see `os: windows`");
}

// The devices that only work with a SPICE or OpenGL display go with it.
void remove_displays(xml_node devices) {
  remove_all(devices, "graphics");
  const auto needs_spice = [](xml_node node) {
    return has_value(node, "type", "spicevmc") || has_value(node, "type", "spiceport");
  };
  while (devices.remove_child(devices.find_child(needs_spice))) {
  }
  for (xml_node audio : devices.children("audio")) {
    if (!has_value(audio, "type", "spice")) continue;
    set_attribute(audio, "type", "none");
    audio.remove_children();
  }
  for (const xml_node video : devices.children("video"))
    remove_all(video.child("model"), "acceleration");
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
      vcpu.attribute("current").as_int(vcpu.text().as_int(1))};
  const xml_node ours =
      domain.child("metadata").child((std::string(metadata_prefix) + ":instance").c_str());
  if (has_value(ours, "name", original.name))
    original.obstacles.push_back("Cierzo already manages it");
  if (!find_boot_disk_element(devices)) original.obstacles.push_back("it has no disk");
  for (const xml_node disk : devices.children("disk")) read_original_disk(disk, original);
  for (const xml_node interface : devices.children("interface"))
    read_original_interface(interface, original);
  const xml_node agent = devices.find_node(
      [](xml_node node) { return has_value(node, "name", "org.qemu.guest_agent.0"); });
  original.has_agent = agent && !has_value(agent, "state", "disconnected");
  original.has_display = devices.child("graphics");
  read_original_firmware(domain, original);
  const auto names_windows = [](xml_node node) {  // As virt-install records it.
    return value_of(node, "id").starts_with("http://microsoft.com/win");
  };
  original.is_windows =
      domain.child("features").child("hyperv") || domain.child("metadata").find_node(names_windows);
  warn_of_removed_settings(domain, original);
  if (devices.child("hostdev") || devices.child("filesystem")) {
    original.warnings.push_back(
        "the copy uses the same host devices and directories as the original. Set "
        "`pool` to the hosts that have them");
  }
  return original;
}

std::string template_of_original(const std::string& xml, const std::vector<Interface>& declared) {
  const pugi::xml_document document = parse_xml(xml);
  const xml_node domain = document.document_element(), devices = domain.child("devices");
  remove_all(domain, "uuid");
  for (xml_node disk : devices.children("disk")) {
    if (!is_copied_disk(disk)) continue;
    for (const char* name : {"source", "backingStore", "transient"}) remove_all(disk, name);
    for (const char* name : {"rawio", "sgio"}) disk.remove_attribute(name);
    set_attribute(disk, "type", "file");
    set_attribute(disk, "device", "disk");
    set_attribute(child(disk, "driver"), "type", "qcow2");
  }
  for (xml_node interface : devices.children("interface")) {
    const xml_node mac = interface.child("mac");
    if (mac && !find_by(declared, &Interface::mac, value_of(mac, "address"))) {
      set_attribute(mac, "type", "static");
    } else if (single_vlan_tag(interface) != 0) {
      remove_all(interface, "vlan");
    }
  }
  remove_displays(devices);
  return printed(domain);
}

}  // namespace cierzo
