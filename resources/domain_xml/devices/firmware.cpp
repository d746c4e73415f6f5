#include "resources/domain_xml/devices/firmware.hpp"

#include <algorithm>
#include <pugixml.hpp>

#include "resources/domain_xml/devices/display.hpp"

namespace cierzo {
namespace {

using pugi::xml_node;

bool boots_with_uefi(xml_node os) {
  const xml_node loader = os.child("loader");
  return os.child("nvram") || has_value(os, "firmware", "efi") ||
         (has_value(loader, "type", "pflash") && has_value(loader, "readonly", "yes"));
}

bool has_variables(xml_node os) {
  return boots_with_uefi(os) && !has_value(os.child("loader"), "stateless", "yes");
}

xml_node find_tpm_emulator(xml_node domain) {
  for (const xml_node tpm : domain.child("devices").children("tpm")) {
    if (has_value(tpm.child("backend"), "type", "emulator")) return tpm.child("backend");
  }
  return {};
}

// Returns the first index of a SCSI controller that no device has or implies.
int next_scsi_index(xml_node devices) {
  int next = next_controller_index(devices, "scsi");
  for (const xml_node disk : devices.children("disk")) {
    const xml_node target = disk.child("target"), address = disk.child("address");
    const std::string name = value_of(target, "dev");
    const bool is_scsi =
        has_value(target, "bus", "scsi") || (!target.attribute("bus") && name.starts_with("sd"));
    if (!is_scsi || name.size() < 3) continue;
    int position = 0;  // sda is 1, and sdaa is 27.
    for (const char letter : name.substr(2, 3)) position = position * 26 + (letter - 'a' + 1);
    const int its = address ? address.attribute("controller").as_int() : (position - 1) / 7;
    next = std::max(next, std::min(its, controller_index_max) + 1);
  }
  return next;
}

// A guest can eject a PCI device that is hot-pluggable. On Q35, no device of the root bus is.
void prevent_ejection(xml_node domain, std::initializer_list<xml_node> controllers) {
  const xml_node devices = domain.child("devices"), type = domain.child("os").child("type");
  const std::string machine = value_of(type, "machine"), arch = value_of(type, "arch");
  if (!machine.contains("q35")) {
    if (!arch.empty() && arch != "x86_64" && arch != "i686") return;
    xml_node root = devices.find_child_by_attribute("controller", "model", "pci-root");
    if (!root)
      root = add_child(devices, "controller",
                       {{"type", "pci"}, {"index", "0"}, {"model", "pci-root"}});
    return set_attribute(child(root, "target"), "hotplug", "off");
  }
  int slot = 0x19;  // libvirt has uses for the slots above, and assigns the others from the first.
  const auto has_slot = [&](xml_node device) {
    const xml_node address = device.child("address");
    return has_value(address, "type", "pci") && address.attribute("bus").as_int() == 0 &&
           address.attribute("slot").as_int() == slot;
  };
  for (const xml_node controller : controllers) {
    while (slot > 1 && devices.find_child(has_slot)) --slot;
    add_child(controller, "address",
              {{"type", "pci"}, {"bus", "0"}, {"slot", std::to_string(slot)}});
  }
}

// Adds and returns what libvirt takes for a SCSI controller. QEMU gets a USB storage device in its
// place, on the USB controller with the index `usb`.
xml_node add_usb_storage(xml_node domain, const std::string& id, int usb) {
  const xml_node devices = domain.child("devices");
  const std::string scsi = std::to_string(next_scsi_index(devices));
  const xml_node bus = add_child(devices, "controller",
                                 {{"type", "scsi"}, {"index", scsi}, {"model", "virtio-scsi"}});
  add_child(bus, "alias", {{"name", id}});
  set_attribute(domain, "xmlns:qemu", "http://libvirt.org/schemas/domain/qemu/1.0");
  const xml_node frontend =
      add_child(child(domain, "qemu:override"), "qemu:device", {{"alias", id}})
          .append_child("qemu:frontend");
  const auto replace = [&](const char* name, const std::string& value) {
    add_child(frontend, "qemu:property", {{"name", name}, {"type", "string"}, {"value", value}});
  };
  replace("driver", "usb-bot");
  replace("bus", (usb == 0 ? "usb" : "usb" + std::to_string(usb)) + ".0");
  replace("port", usb_ports);  // libvirt assigns the ports from the first one on.
  add_child(frontend, "qemu:property", {{"name", "addr"}, {"type", "remove"}});
  return bus;
}

void connect_only_drive(xml_node disk, xml_node controller) {
  const std::string scsi = value_of(controller, "index");
  set_attribute(disk.child("target"), "bus", "scsi");
  remove_all(disk, "address");
  add_child(
      disk, "address",
      {{"type", "drive"}, {"controller", scsi}, {"bus", "0"}, {"target", "0"}, {"unit", "0"}});
}

}  // namespace

bool has_firmware_state(const Instance& instance) {
  if (instance.firmware != Firmware::bios || instance.tpm) return true;
  pugi::xml_document document;
  if (!load_template(instance, document)) return false;
  const xml_node domain = document.document_element();
  return has_variables(domain.child("os")) || find_tpm_emulator(domain);
}

void set_firmware(xml_node domain, const VmSettings& vm) {
  if (vm.tpm && !domain.child("devices").child("tpm")) {
    // SeaBIOS and old guests know only the TIS interface.
    const xml_node tpm = add_child(child(domain, "devices"), "tpm", {{"model", "tpm-tis"}});
    add_child(tpm, "backend", {{"type", "emulator"}, {"version", "2.0"}});
  }
  if (vm.firmware == Firmware::bios) return;
  const xml_node os = child(domain, "os");
  for (const char* name : {"firmware", "loader", "nvram"}) remove_all(os, name);
  set_attribute(os, "firmware", "efi");
  const xml_node features = child(os, "firmware");
  const bool is_secure = vm.firmware == Firmware::uefi_secure;
  for (const char* name : {"enrolled-keys", "secure-boot"})
    add_child(features, "feature", {{"enabled", is_secure ? "yes" : "no"}, {"name", name}});
  child(child(domain, "features"), "acpi");
  if (is_secure) set_attribute(child(domain.child("features"), "smm"), "state", "on");
}

void set_firmware_working_files(xml_node domain, const std::string& variables_file) {
  xml_node backend = find_tpm_emulator(domain);
  // The default differs between versions of libvirt, and each version has its own state.
  if (backend && !backend.attribute("version")) set_attribute(backend, "version", "2.0");
  backend.remove_attribute("persistent_state");
  remove_all(backend, "source");
  const xml_node os = domain.child("os");
  // The host replaces the file that this element names, so it must never be the template's.
  if (!has_variables(os)) return remove_all(os, "nvram");
  set_text(os, "nvram", variables_file);
  os.child("nvram").remove_attribute("type");  // The attribute described the removed <source>.
}

void move_boot_cdroms_to_usb(xml_node domain) {
  const xml_node os = domain.child("os"), devices = domain.child("devices");
  if (!boots_with_uefi(os)) return;
  const bool all_boot = os.find_child_by_attribute("boot", "dev", "cdrom");
  int moved = 0;
  for (const xml_node disk : devices.children("disk")) {
    const xml_node target = disk.child("target");
    const std::string name = value_of(target, "dev"), bus = value_of(target, "bus");
    const bool has_ide_name = name.size() == 3 && name.starts_with("hd");
    if (!has_ide_name && !name.starts_with("sd")) continue;
    const bool is_atapi = bus == "sata" || bus == "ide" || (bus.empty() && has_ide_name);
    if (!has_value(disk, "device", "cdrom") || !is_atapi || !(all_boot || disk.child("boot")))
      continue;
    // libvirt does not know that the drive takes a port, so each one gets its own controller.
    const int usb = add_usb_controller(devices);
    const std::string id = "ua-cierzo-cdrom-bus" + std::to_string(moved++);
    connect_only_drive(disk, add_usb_storage(domain, id, usb));
    // libvirt accepts only "sd" on SCSI. These names are far behind those of the disks.
    if (has_ide_name) set_attribute(target, "dev", "sdzy" + name.substr(2));
  }
}

// A USB storage device can be unplugged from the guest while it keeps its disk.
xml_node add_firmware_disk(xml_node domain, const std::string& monitor) {
  const xml_node devices = child(domain, "devices");
  const int usb = add_usb_controller(devices);
  const xml_node usb_controller = devices.last_child();
  const xml_node bus = add_usb_storage(domain, firmware_bus_id, usb);
  prevent_ejection(domain, {usb_controller, bus});
  const xml_node disk = add_child(devices, "disk", {});
  add_child(disk, "target", {{"dev", "sdzzz"}});
  set_text(disk, "serial", volume_serial(firmware_volume));
  add_child(disk, "alias", {{"name", firmware_disk_id}});
  connect_only_drive(disk, bus);
  add_qemu_arguments(domain, {"-qmp", "unix:" + monitor + ",server=on,wait=off"});
  return disk;
}

FirmwareDevices find_firmware_devices(const std::string& xml) {
  const pugi::xml_document document = parse_xml(xml);
  const xml_node domain = document.document_element(), nvram = domain.child("os").child("nvram");
  FirmwareDevices found{
      domain.child_value("uuid"), {}, nvram.child_value(), value_of(nvram, "template")};
  found.tpm_version = value_of(find_tpm_emulator(domain), "version");
  for (const xml_node disk : domain.child("devices").children("disk")) {
    if (!has_value(disk.child("alias"), "name", firmware_disk_id)) continue;
    const xml_node source = disk.child("source");
    found.volume = {firmware_volume, value_of(source, source.attribute("name") ? "name" : "file"),
                    value_of(disk.child("driver"), "type")};
  }
  return found;
}

}  // namespace cierzo
