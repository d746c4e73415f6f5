#include "resources/domain_xml/domain.hpp"

#include <algorithm>
#include <pugixml.hpp>
#include <set>
#include <stdexcept>

#include "resources/common/digest.hpp"
#include "resources/common/lookup.hpp"
#include "resources/domain_xml/ceph.hpp"
#include "resources/domain_xml/devices/disk_caches.hpp"
#include "resources/domain_xml/devices/display.hpp"
#include "resources/domain_xml/devices/firmware.hpp"
#include "resources/domain_xml/devices/live_changes.hpp"
#include "resources/domain_xml/devices/padding.hpp"
#include "resources/domain_xml/devices/platform.hpp"
#include "resources/domain_xml/devices/rescue.hpp"
#include "resources/domain_xml/devices/tuning.hpp"
#include "resources/domain_xml/devices/vmware_scsi.hpp"
#include "resources/domain_xml/devices/windows.hpp"
#include "resources/domain_xml/disks.hpp"
#include "resources/domain_xml/interfaces.hpp"
#include "resources/domain_xml/nodes.hpp"
#include "resources/domain_xml/port_filter.hpp"
#include "resources/domain_xml/sanitize.hpp"
#include "resources/domain_xml/template.hpp"

namespace cierzo {
namespace {

using pugi::xml_node;

// The default template. Q35 supports PCIe hotplug. There are no graphics, which would open a port.
// A VM that powers off or crashes is destroyed, and the leader restarts it.
constexpr const char* built_in_template = R"(<domain>
  <os><type arch="x86_64" machine="q35">hvm</type></os>
  <features><acpi/><apic/></features>
  <on_poweroff>destroy</on_poweroff>
  <on_reboot>restart</on_reboot>
  <on_crash>destroy</on_crash>
  <devices>
    <controller type="usb" model="none"/>
    <memballoon model="none"/>
    <rng model="virtio"><backend model="random">/dev/urandom</backend></rng>
  </devices>
</domain>)";

// The label is part of every UUID, and must not change.
std::string uuid_of(const DomainInput& input) {
  return uuid_from_digest(
      sha256_of({"cierzo instance", input.instance.name.value, input.identity}));
}

// Only the leader starts VMs (rule 13: self-fencing). A VM that powers off or crashes must
// disappear, or a stop would never finish.
void set_lifecycle(xml_node domain) {
  set_text(domain, "on_poweroff", "destroy");
  set_text(domain, "on_crash", "destroy");
}

void set_virtualization(xml_node domain, const std::string& virtualization) {
  const bool changed = domain.attribute("type").value() != virtualization;
  set_attribute(domain, "type", virtualization);
  if (!changed && domain.child("cpu")) return;
  // KVM and TCG differ in their CPU models and emulators (/usr/bin/kvm requires KVM). libvirt
  // chooses the right emulator if none is named.
  xml_node cpu = domain.child("cpu");
  cpu.remove_attributes();
  const auto is_of_model = [](xml_node node) {
    return std::string_view(node.name()) != "topology";
  };
  while (const xml_node node = cpu.find_child(is_of_model)) cpu.remove_child(node);
  if (changed) remove_all(domain.child("devices"), "emulator");
  if (virtualization != "kvm") remove_kvm_features(domain);
  if (virtualization == "kvm") remove_all(domain.child("features"), "tcg");
}

// Points a disk at a file. Its guest-visible and driver settings stay, and the settings of the
// template's medium are removed.
void set_medium(xml_node disk, const std::string& path, const std::string& format) {
  set_attribute(disk, "type", "file");
  set_attribute(disk, "device", "disk");
  for (const char* name : {"rawio", "sgio"}) disk.remove_attribute(name);
  for (const char* name : {"source", "auth", "encryption", "readonly", "shareable", "transient"}) {
    remove_all(disk, name);
  }
  set_attribute(disk.prepend_child("source"), "file", path);
  xml_node driver = child(disk, "driver");
  set_attribute(driver, "name", "qemu");
  set_attribute(driver, "type", format);
  if (format != "qcow2") remove_all(driver, "metadata_cache");
}

// Points the boot disk at the instance's disk. Other disks are unchanged.
void set_disk(xml_node devices, const DomainInput& input) {
  xml_node disk = find_boot_disk_element(devices);
  if (!disk) disk = devices.append_child("disk");
  set_medium(disk, input.disk_path, input.disk_format);
  if (input.is_block_device) convert_to_block_device(disk);
  input.ceph ? convert_to_rbd(disk, *input.ceph) : set_backing_chain(disk, input.backing);
  if (!disk.child("target")) add_child(disk, "target", {{"dev", "vda"}, {"bus", "virtio"}});
}

// Returns the bus of a disk. libvirt derives a missing one from the target name.
std::string disk_bus(xml_node disk) {
  const xml_node target = disk.child("target");
  const std::string_view name = target.attribute("dev").value();
  const char* implied = name.starts_with("vd") ? "virtio" : name.starts_with("sd") ? "scsi" : "ide";
  return target.attribute("bus").as_string(name.starts_with("fd") ? "fdc" : implied);
}

// True if a device has the drive address that libvirt gives the disk with this index on the bus.
bool is_drive_address_taken(xml_node devices, const std::string& bus, int index) {
  for (const xml_node device : devices.children()) {
    const xml_node address = device.child("address");
    if (!has_value(address, "type", "drive")) continue;
    if ((has_value(device, "type", "scsi") ? "scsi" : disk_bus(device)) != bus) continue;
    const int units = bus == "ide" ? 2 : bus == "sata" ? 6 : 7;
    const int group = address.attribute(bus == "ide" ? "bus" : "controller").as_int();
    if (group == index / units && address.attribute("unit").as_int() == index % units) return true;
  }
  return false;
}

// Returns a free target name on the bus, or "". It follows the other disks, so that the VM does not
// boot from it. IDE has only four slots, so a gap is used there if necessary.
std::string free_target(xml_node devices, const std::string& bus) {
  const std::string prefix = bus == "virtio" ? "vd" : bus == "ide" ? "hd" : "sd";
  std::set<int> used;
  for (const xml_node disk : devices.children("disk")) {
    std::string_view name = disk.child("target").attribute("dev").value();
    // The letter alone identifies a disk on its bus, so sda and vda on virtio would collide.
    if (!name.starts_with(prefix) && disk_bus(disk) != bus) continue;
    name = name.substr(0, name.find_first_of("0123456789"));
    if (name.size() == (name.starts_with("xvd") ? 4U : 3U)) used.insert(name.back() - 'a');
  }
  const int next = used.empty() ? 0 : std::max(0, *used.rbegin() + 1);
  for (int step = next; step < (bus == "ide" ? next + 4 : 26); ++step) {
    const int index = bus == "ide" ? step % 4 : step;
    if (!used.contains(index) && !is_drive_address_taken(devices, bus, index))
      return prefix + static_cast<char>('a' + index);
  }
  return {};
}

std::string next_target(xml_node devices, const std::string& bus, const std::string& purpose) {
  std::string target = free_target(devices, bus);
  if (!target.empty()) return target;
  throw std::invalid_argument("the domain template has no free disk target for " + purpose);
}

xml_node add_disk(xml_node devices, const char* device, const std::string& format,
                  const std::string& path, const std::string& target, const std::string& bus) {
  const xml_node disk = add_child(devices, "disk", {{"type", "file"}, {"device", device}});
  add_child(disk, "driver", {{"name", "qemu"}, {"type", format}});
  add_child(disk, "source", {{"file", path}});
  add_child(disk, "target", {{"dev", target}, {"bus", bus}});
  return disk;
}

void move_to_scsi(xml_node devices, xml_node disk) {
  if (disk_bus(disk) == "scsi") return;
  for (const char* name : {"target", "address"}) remove_all(disk, name);
  disk.remove_attribute("model");
  // libvirt accepts these only for virtio-blk.
  xml_node driver = disk.child("driver");
  for (const char* name : {"queues", "queue_size", "iothread", "ioeventfd", "event_idx", "iommu",
                           "ats", "packed", "page_per_vq"}) {
    driver.remove_attribute(name);
  }
  remove_all(driver, "iothreads");
  const std::string target = next_target(devices, "scsi", "the root disk");
  add_child(disk, "target", {{"dev", target}, {"bus", "scsi"}});
}

// libvirt puts seven disks on each controller, and would add a model that few guests support.
void add_scsi_controllers(xml_node devices) {
  for (const xml_node disk : devices.children("disk")) {
    const std::string target = value_of(disk.child("target"), "dev");
    if (disk_bus(disk) != "scsi" || disk.child("address") || target.size() != 3) continue;
    const int index = (target.back() - 'a') / 7;
    const auto is_its = [index](xml_node node) {
      return std::string_view(node.name()) == "controller" && has_value(node, "type", "scsi") &&
             node.attribute("index").as_int() == index;
    };
    if (devices.find_child(is_its)) continue;
    add_child(devices, "controller",
              {{"type", "scsi"}, {"index", std::to_string(index)}, {"model", "virtio-scsi"}});
  }
}

// True for a disk of the template that waits for the volume with its target.
bool is_vacant_disk(xml_node disk) {
  const std::string_view device = disk.attribute("device").as_string("disk");
  return (device == "disk" || device == "lun") && !disk.child("source").first_attribute();
}

// Returns the disk of the template that has the volume's target, or else a new one.
xml_node disk_at_target(xml_node devices, const std::string& name, const Volume& volume) {
  const std::string subject = "the volume " + name + " has the target " + volume.target;
  for (const xml_node disk : devices.children("disk")) {
    if (!has_value(disk.child("target"), "dev", volume.target)) continue;
    if (!is_vacant_disk(disk))
      throw std::invalid_argument(subject + ", which another disk of the VM has");
    if (!volume.bus.empty() && volume.bus != disk_bus(disk))
      throw std::invalid_argument(subject + ", which the template has on " + disk_bus(disk));
    return disk;
  }
  const xml_node disk = devices.append_child("disk");
  const xml_node target = add_child(disk, "target", {{"dev", volume.target}});
  const std::string bus = volume.bus.empty() ? disk_bus(disk) : volume.bus;
  if (!volume.target.starts_with(bus == "virtio" ? "vd" : bus == "ide" ? "hd" : "sd"))
    throw std::invalid_argument(subject + ", which is no name for a disk on " + bus);
  set_attribute(target, "bus", bus);
  set_text(disk, "serial", volume_serial(name));
  return disk;
}

// Attaches a volume. Its bus does not follow that of the boot disk, because the guest must be able
// to read its serial number without udev.
void add_volume(xml_node devices, const VolumeDisk& file, const DomainInput& input) {
  const Volume declared = value_or(input.instance.volumes, file.name);
  Volume placed = declared;
  if (placed.target.empty()) {
    const char* usual = input.instance.scsi_disks == ScsiDisks::none ? "virtio" : "scsi";
    if (placed.bus.empty()) placed.bus = usual;
    placed.target = next_target(devices, placed.bus, "the volume " + file.name);
  }
  const xml_node disk = disk_at_target(devices, file.name, placed);
  const std::string machine = value_of(devices.parent().child("os").child("type"), "machine");
  if (disk_bus(disk) == "ide" && machine.contains("q35"))
    throw std::invalid_argument("a Q35 machine has no IDE; put the volume " + file.name +
                                " on sata");
  set_medium(disk, file.path, file.format);
  if (const std::string serial = volume_serial(file.name, declared); !serial.empty())
    set_text(disk, "serial", serial);
  input.ceph ? convert_to_rbd(disk, *input.ceph) : set_backing_chain(disk, {});
}

void add_volumes(xml_node devices, const DomainInput& input) {
  const std::vector<std::string> order = attachment_order(input.instance.volumes);
  std::vector<VolumeDisk> files = input.volumes;
  std::erase_if(files, [](const VolumeDisk& file) { return file.name == firmware_volume; });
  std::ranges::stable_sort(files, {}, [&](const VolumeDisk& file) {
    return std::ranges::find(order, file.name) - order.begin();
  });
  for (const VolumeDisk& file : files) add_volume(devices, file, input);
  std::vector<xml_node> vacant;  // The volumes of these disks have been removed from the manifest.
  for (const xml_node disk : devices.children("disk")) {
    if (is_vacant_disk(disk)) vacant.push_back(disk);
  }
  for (const xml_node disk : vacant) devices.remove_child(disk);
  for (const auto& [name, volume] : input.instance.volumes) {
    int count = 0;
    for (const xml_node disk : devices.children("disk"))
      count += is_volume_disk(disk, name, volume) ? 1 : 0;
    if (count > 1)
      throw std::invalid_argument("another disk has the serial number of the volume " + name);
    if (volume.bus == "scsi" || volume.target.starts_with("sd")) add_scsi_controllers(devices);
  }
}

// Attaches the cloud-init seed on the boot disk's bus, because cloud kernels often support no
// other. IDE and SATA have no read-only disks, so it is a CD-ROM there.
void set_seed(xml_node devices, const std::string& path) {
  std::string bus = disk_bus(find_boot_disk_element(devices));
  if (bus == "ide" && free_target(devices, bus).empty()) bus = "sata";
  const std::string target = next_target(devices, bus, "the cloud-init seed");
  const bool can_be_disk = bus == "virtio" || bus == "scsi";
  add_disk(devices, can_be_disk ? "disk" : "cdrom", "raw", path, target, bus)
      .append_child("readonly");
}

// The root disk stays first in the boot order. The firmware skips it while it is blank, so an
// installer boots once, and the installed system from then on.
void add_cdroms(xml_node domain, const DomainInput& input) {
  std::vector<std::string> paths = input.cdroms;
  while (std::ssize(paths) < input.instance.spec.cdrom_drives) paths.emplace_back();
  if (paths.empty()) return;
  const xml_node devices = domain.child("devices"), root = find_boot_disk_element(devices);
  remove_all(domain.child("os"), "boot");  // libvirt refuses it beside the order of a device.
  unsigned last = 0;
  for (const xml_node device : devices.children())
    last = std::max(last, device.child("boot").attribute("order").as_uint());
  if (!root.child("boot")) add_child(root, "boot", {{"order", std::to_string(++last)}});
  const bool is_q35 =
      value_of(domain.child("os").child("type"), "machine").find("q35") != std::string::npos;
  for (std::size_t drive = 0; drive < paths.size(); ++drive) {
    const std::string& path = paths[drive];
    const std::string bus = is_q35 || free_target(devices, "ide").empty() ? "sata" : "ide";
    xml_node disk =
        add_disk(devices, "cdrom", "raw", path, next_target(devices, bus, "cdrom"), bus);
    if (path.empty()) disk.remove_child("source");
    disk.append_child("readonly");
    add_child(disk, "boot", {{"order", std::to_string(++last)}});
    add_child(disk, "alias", {{"name", cdrom_alias(drive)}});
  }
}

void attach_firmware_volume(xml_node domain, const DomainInput& input) {
  const VolumeDisk* file = find_by(input.volumes, &VolumeDisk::name, std::string(firmware_volume));
  if (file == nullptr) return;
  const xml_node disk = add_firmware_disk(domain, input.firmware_monitor);
  set_medium(disk, file->path, file->format);
  input.ceph ? convert_to_rbd(disk, *input.ceph) : set_backing_chain(disk, {});
  // The volume of a shared disk lies beside it. (use_direct_io())
  if (!storage_traits(input.instance.disk).managed)
    set_attribute(disk.child("driver"), "cache", "none");
}

// Returns the root disk and the volumes, if they are files.
std::vector<xml_node> find_own_files(xml_node devices, const DomainInput& input) {
  std::vector<xml_node> found;
  for (const xml_node disk : devices.children("disk")) {
    const std::string_view path = disk.child("source").attribute("file").value();
    const auto is_this = [&](const VolumeDisk& volume) { return volume.path == path; };
    if (path == input.disk_path || std::ranges::any_of(input.volumes, is_this))
      found.push_back(disk);
  }
  return found;
}

// Returns the ID that libvirt gives a SCSI disk at a fixed address, or "". A guest names a disk
// without a serial number by it, in /dev/disk/by-id.
std::string default_scsi_id(xml_node disk) {
  const xml_node address = disk.child("address");
  if (disk.child("serial") || !has_value(address, "type", "drive")) return {};
  if (disk.child("alias")) return "drive-" + value_of(disk.child("alias"), "name");
  const auto part = [&](const char* name) {
    return std::to_string(address.attribute(name).as_int());
  };
  const bool is_parallel = disk.parent().find_child([&](xml_node node) {
    return has_value(node, "type", "scsi") && has_value(node, "index", part("controller")) &&
           has_value(node, "model", "lsilogic");
  });
  return "drive-scsi" + part("controller") + "-" + part("bus") +
         (is_parallel ? "" : "-" + part("target")) + "-" + part("unit");
}

// The quorum of a replicated disk drops discards, but passes writes of zeros that may unmap. A
// guest trims with those (WRITE SAME) if its SCSI disk does not support UNMAP.
void disable_scsi_unmap(xml_node domain, xml_node disk) {
  const std::string alias = "ua-cierzo-" + value_of(disk.child("target"), "dev");
  const std::string id = default_scsi_id(disk);  // The alias would change it.
  set_attribute(child(disk, "alias"), "name", alias);
  set_attribute(domain, "xmlns:qemu", "http://libvirt.org/schemas/domain/qemu/1.0");
  xml_node device = add_child(child(domain, "qemu:override"), "qemu:device", {{"alias", alias}});
  const xml_node frontend = device.append_child("qemu:frontend");
  add_child(frontend, "qemu:property",
            {{"name", "max_unmap_size"}, {"type", "unsigned"}, {"value", "0"}});
  if (id.empty()) return;
  add_child(frontend, "qemu:property", {{"name", "device_id"}, {"type", "string"}, {"value", id}});
}

// Lets a trim free space. A replica's server always unmaps, so a template cannot turn that off for
// a replicated disk: its copies could differ after a trim during a full copy.
void enable_discard(xml_node domain, const DomainInput& input) {
  const StorageTraits traits = storage_traits(input.instance.disk);
  if (!traits.managed || traits.pooled) return;
  for (const xml_node disk : find_own_files(domain.child("devices"), input)) {
    const xml_node driver = disk.child("driver");
    if (traits.replicated || !driver.attribute("discard"))
      set_attribute(driver, "discard", "unmap");
    if (!traits.replicated) continue;
    set_attribute(driver, "detect_zeroes", "unmap");
    if (disk_bus(disk) == "scsi") disable_scsi_unmap(domain, disk);
  }
}

// Prepares the root disk and the volumes for a replica. A write that fails on either host must
// pause the VM, and no flush may be dropped.
void prepare_for_replica(xml_node devices, const DomainInput& input) {
  for (const xml_node disk : find_own_files(devices, input)) {
    xml_node driver = disk.child("driver");
    set_attribute(driver, "error_policy", "stop");
    driver.remove_attribute("copy_on_read");
    if (has_value(driver, "cache", "unsafe")) driver.remove_attribute("cache");
  }
}

void set_guest_agent(xml_node devices) {
  constexpr const char* name = "org.qemu.guest_agent.0";
  for (xml_node channel : devices.children("channel")) {
    xml_node target = channel.child("target");
    if (has_value(target, "name", name)) {
      target.remove_attribute("state");
      return;
    }
  }
  xml_node channel = add_child(devices, "channel", {{"type", "unix"}});
  add_child(channel, "target", {{"type", "virtio"}, {"name", name}});
}

// A guest with the pvpanic driver reports its kernel panic, which ends the VM at once. The device
// is on the ISA bus, which only the PC machine types have.
void add_panic_device(xml_node domain, xml_node devices) {
  const auto is_pvpanic = [](xml_node node) {
    return std::string_view(node.name()) == "panic" && !has_value(node, "model", "hyperv");
  };
  if (!is_pc(domain) || devices.find_child(is_pvpanic)) return;
  add_child(devices, "panic", {{"model", "isa"}});
}

// The leader would resume a VM that its watchdog has paused, so that action would repair nothing.
void set_watchdog(xml_node devices, bool is_wanted) {
  if (is_wanted && !devices.child("watchdog"))
    add_child(devices, "watchdog", {{"model", "i6300esb"}});
  for (xml_node watchdog : devices.children("watchdog")) {
    if (has_value(watchdog, "action", "pause")) set_attribute(watchdog, "action", "reset");
  }
}

void set_console(xml_node devices, const std::string& log) {
  if (log.empty()) return;
  remove_all(devices, "console");  // libvirt recreates it for the serial port.
  remove_all(devices, "serial");
  // The pty serves interactive sessions, and the log file records all output.
  xml_node serial = add_child(devices, "serial", {{"type", "pty"}});
  add_child(serial, "log", {{"file", log}, {"append", "off"}});
  add_child(serial, "target", {{"port", "0"}});
}

void set_kernel(xml_node domain, const DirectKernel& kernel) {
  xml_node os = child(domain, "os");
  os.remove_attribute("firmware");
  for (const char* name : {"kernel", "initrd", "cmdline", "boot", "firmware", "loader", "nvram"}) {
    remove_all(os, name);
  }
  set_text(os, "kernel", kernel.kernel);
  if (!kernel.initrd.empty()) set_text(os, "initrd", kernel.initrd);
  if (!kernel.cmdline.empty()) set_text(os, "cmdline", kernel.cmdline);
}

// Writes the metadata into an element. The caller sets the element's name and namespace.
// The attribute names are a stored format: running VMs keep them across an upgrade.
void fill_metadata(xml_node node, const VmMetadata& metadata, const std::string& prefix) {
  set_attribute(node, "name", metadata.instance.value);
  set_attribute(node, "resource", metadata.resource.value);
  set_attribute(node, "term", std::to_string(metadata.incarnation.term.counter));
  set_attribute(node, "owner", std::to_string(metadata.incarnation.term.owner.value));
  set_attribute(node, "sequence", std::to_string(metadata.incarnation.sequence));
  set_attribute(node, "image", metadata.spec.image);
  set_attribute(node, "memory_kib", std::to_string(metadata.spec.memory_kib));
  set_attribute(node, "vcpus", std::to_string(metadata.spec.vcpus));
  if (metadata.spec.access == GuestAccess::ssh) set_attribute(node, "ssh", "yes");
  if (metadata.spec.access == GuestAccess::none) set_attribute(node, "commands", "no");
  if (!metadata.spec.rescue_cd.empty()) set_attribute(node, "rescue_cd", metadata.spec.rescue_cd);
  if (metadata.standby) set_attribute(node, "standby", "yes");
  if (metadata.booted) set_attribute(node, "booted", "yes");
  set_attribute(node, "on_isolation",
                metadata.on_isolation == OnIsolation::pause ? "pause" : "ignore");
  set_attribute(node, "disk", std::string(storage_traits(metadata.disk).name));
  set_attribute(node, "new_disk", metadata.new_disk ? "yes" : "no");
  if (metadata.external_disks) set_attribute(node, "external_disks", "yes");
  if (metadata.spec.memory_max_kib > 0)
    set_attribute(node, "memory_max_kib", std::to_string(metadata.spec.memory_max_kib));
  if (metadata.spec.vcpus_max > 0)
    set_attribute(node, "vcpus_max", std::to_string(metadata.spec.vcpus_max));
  if (metadata.spec.cdrom_drives > 0)
    set_attribute(node, "cdrom_drives", std::to_string(metadata.spec.cdrom_drives));
  if (metadata.resizes > 0) set_attribute(node, "resizes", std::to_string(metadata.resizes));
  if (!metadata.last_reset.empty()) set_attribute(node, "last_reset", metadata.last_reset);
  if (metadata.disk_bytes > 0)
    set_attribute(node, "disk_bytes", std::to_string(metadata.disk_bytes));
  if (!metadata.address.empty()) set_attribute(node, "address", metadata.address);
  if (metadata.port_filter) write_port_filter(node, *metadata.port_filter);
  write_interfaces(node, metadata, prefix);
  for (const auto& [name, volume] : metadata.volumes) {
    const xml_node entry = add_child(
        node, (prefix + "volume").c_str(),
        {{"name", name}, {"bytes", std::to_string(volume.bytes)}, {"mount", volume.mount}});
    if (!volume.target.empty()) set_attribute(entry, "target", volume.target);
    if (!volume.serial.empty()) set_attribute(entry, "serial", volume.serial);
  }
  for (const auto& [key, value] : metadata.spec.settings) {
    add_child(node, (prefix + "setting").c_str(), {{"key", key}, {"value", value}});
  }
  for (const RoleName& role : metadata.roles) {
    node.append_child((prefix + "role").c_str()).text().set(role.value.c_str());
  }
}

void set_metadata(xml_node domain, const DomainInput& input) {
  xml_node metadata = child(domain, "metadata");
  const std::string prefix = std::string(metadata_prefix) + ":";
  remove_all(metadata, (prefix + "instance").c_str());
  const Instance& instance = input.instance;
  xml_node node = metadata.append_child((prefix + "instance").c_str());
  set_attribute(node, ("xmlns:" + std::string(metadata_prefix)).c_str(), metadata_uri);
  fill_metadata(node,
                {instance.name, instance.resource, instance.roles, input.incarnation, instance.spec,
                 instance.on_isolation, instance.disk, input.new_disk,
                 fails_over_with_external_disks(instance), instance.disk_bytes, instance.volumes,
                 choose_address(interfaces_of(instance)), port_filter_of(instance),
                 declared_interfaces(instance), tagged_ports(input)},
                prefix);
}

std::string_view local_name(const xml_node& node) {
  const std::string_view name = node.name();
  return name.substr(name.find(':') + 1);  // The whole name if there is no prefix.
}

}  // namespace

std::string domain_xml(const DomainInput& input) {
  pugi::xml_document document;
  const std::string uuid = uuid_of(input);
  const std::string& text = input.instance.domain_template;
  const std::string error =
      parse_template(text.empty() ? built_in_template : text,
                     placeholder_values(input.instance, uuid, input.disk_path), document);
  if (!error.empty()) throw std::invalid_argument(error);
  xml_node domain = document.document_element();
  remove_original_settings(domain);
  set_text(domain, "name", input.instance.name.value);
  set_text(domain, "uuid", uuid);
  set_size(domain, input.instance);
  set_lifecycle(domain);
  set_machine_type(domain, input.instance, input.machine_types);
  set_virtualization(domain, input.virtualization);
  set_cpu_model(domain, input.instance);
  allow_memory_and_cpu_hotplug(domain, input.instance);
  set_cpu_topology(domain, input);
  set_memory_padding(domain, input.instance.memory_kib, input.qemu_version);
  if (input.kernel) set_kernel(domain, *input.kernel);
  set_firmware(domain, input.instance);
  set_firmware_working_files(domain, input.nvram_path);
  adapt_to_windows(domain, input);
  xml_node devices = child(domain, "devices");
  set_disk(devices, input);
  use_direct_io(domain, input.instance.disk);
  if (input.instance.scsi_disks == ScsiDisks::all)
    move_to_scsi(devices, find_boot_disk_element(devices));
  add_volumes(devices, input);
  if (storage_traits(input.instance.disk).replicated) prepare_for_replica(devices, input);
  enable_discard(domain, input);
  if (!input.seed_path.empty()) set_seed(devices, input.seed_path);
  add_cdroms(domain, input);
  if (input.instance.scsi_disks != ScsiDisks::none) add_scsi_controllers(devices);
  complete_vmware_disks(devices);
  set_display(devices, input.instance.display);
  tune_disks(domain, input);
  move_boot_cdroms_to_usb(domain);
  attach_firmware_volume(domain, input);
  set_metadata_caches(devices, input.qcow2_sizes);
  set_interfaces(devices, input, uuid);
  tune_interfaces(devices, input.instance);
  name_taps(devices, input);
  leave_tagged_ports_detached(devices, input);
  set_guest_agent(devices);
  if (!input.instance.spec.rescue_cd.empty())
    boot_once_from_cd(domain, input.cdroms.empty() ? "" : input.cdroms.back());
  add_video_card(domain);
  if (input.instance.timeouts.hang != Duration::zero()) add_panic_device(domain, devices);
  set_watchdog(devices, input.instance.watchdog);
  set_console(devices, input.console_log);
  set_metadata(domain, input);
  return printed(domain);
}

std::string find_attachment_error(const VmSettings& vm) {
  DomainInput input;
  static_cast<VmSettings&>(input.instance) = vm;
  if (vm.domain_template.empty()) input.instance.domain_template = built_in_template;
  for (const auto& [name, volume] : vm.volumes) input.volumes.push_back({name, name, "qcow2"});
  pugi::xml_document document;
  if (!load_template(input.instance, document)) return {};
  const xml_node devices = child(document.document_element(), "devices");
  try {
    set_disk(devices, input);
    if (vm.scsi_disks == ScsiDisks::all) move_to_scsi(devices, find_boot_disk_element(devices));
    add_volumes(devices, input);
  } catch (const std::invalid_argument& error) {
    return error.what();
  }
  return {};
}

bool has_undeclared_interfaces(const Instance& instance) {
  pugi::xml_document document;
  if (!load_template(instance, document)) return false;
  const auto all = document.document_element().child("devices").children("interface");
  return std::distance(all.begin(), all.end()) > std::ssize(interfaces_of(instance));
}

std::string metadata_xml(const VmMetadata& metadata) {
  pugi::xml_document document;
  fill_metadata(document.append_child("instance"), metadata, "");
  return printed(document.document_element());
}

std::optional<VmMetadata> read_metadata(const std::string& xml) {
  const pugi::xml_document document = parse_xml(xml);
  const xml_node node = document.document_element();
  if (local_name(node) != "instance") return std::nullopt;
  VmMetadata metadata;
  metadata.instance.value = node.attribute("name").value();
  metadata.resource.value = node.attribute("resource").value();
  metadata.incarnation.term.counter = node.attribute("term").as_ullong();
  metadata.incarnation.term.owner.value = node.attribute("owner").as_uint();
  metadata.incarnation.sequence = node.attribute("sequence").as_ullong();
  metadata.on_isolation =
      has_value(node, "on_isolation", "ignore") ? OnIsolation::ignore : OnIsolation::pause;
  for (const Disk kind : disk_kinds) {
    if (has_value(node, "disk", storage_traits(kind).name)) metadata.disk = kind;
  }
  metadata.spec = {node.attribute("image").value(), node.attribute("memory_kib").as_ullong(),
                   node.attribute("vcpus").as_int(), metadata.disk};
  if (has_value(node, "ssh", "yes")) metadata.spec.access = GuestAccess::ssh;
  if (has_value(node, "commands", "no")) metadata.spec.access = GuestAccess::none;
  metadata.spec.rescue_cd = value_of(node, "rescue_cd");
  metadata.standby = has_value(node, "standby", "yes");
  metadata.booted = has_value(node, "booted", "yes");
  metadata.new_disk = has_value(node, "new_disk", "yes");
  metadata.external_disks = has_value(node, "external_disks", "yes");
  metadata.disk_bytes = node.attribute("disk_bytes").as_ullong();
  metadata.address = node.attribute("address").value();
  metadata.port_filter = read_port_filter(node);
  read_interfaces(node, metadata);
  for (const xml_node& entry : node.children()) {
    if (local_name(entry) == "role") metadata.roles.push_back(RoleName{entry.child_value()});
    if (local_name(entry) == "setting")
      metadata.spec.settings[entry.attribute("key").value()] = entry.attribute("value").value();
    if (local_name(entry) != "volume") continue;
    metadata.volumes[entry.attribute("name").value()] = {
        .bytes = entry.attribute("bytes").as_ullong(),
        .mount = value_of(entry, "mount"),
        .target = value_of(entry, "target"),
        .serial = value_of(entry, "serial")};
  }
  metadata.spec.memory_max_kib = node.attribute("memory_max_kib").as_ullong();
  metadata.spec.vcpus_max = node.attribute("vcpus_max").as_int();
  if (metadata.disk_bytes > 0) metadata.spec.disk_sizes[""] = metadata.disk_bytes;
  for (const auto& [name, volume] : metadata.volumes) metadata.spec.disk_sizes[name] = volume.bytes;
  metadata.spec.cdrom_drives = node.attribute("cdrom_drives").as_int();
  metadata.resizes = node.attribute("resizes").as_int();
  metadata.last_reset = node.attribute("last_reset").value();
  if (metadata.instance.value.empty()) return std::nullopt;
  return metadata;
}

std::string memory_module_xml(std::uint64_t kib) {
  pugi::xml_document document;
  xml_node memory = document.append_child("memory");
  set_attribute(memory, "model", "dimm");
  const xml_node target = memory.append_child("target");
  set_text(target, "size", std::to_string(kib));
  set_attribute(target.child("size"), "unit", "KiB");
  set_text(target, "node", "0");
  return printed(memory);
}

std::string console_device(const std::string& xml) {
  const pugi::xml_document document = parse_xml(xml);
  const xml_node serial = document.document_element().child("devices").child("serial");
  if (!has_value(serial, "type", "pty")) return {};
  return serial.child("source").attribute("path").value();
}

}  // namespace cierzo
