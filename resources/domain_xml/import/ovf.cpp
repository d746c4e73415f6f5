#include "resources/domain_xml/import/ovf.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <iterator>
#include <pugixml.hpp>
#include <set>
#include <sstream>
#include <string_view>
#include <tuple>

#include "manifests/ascii.hpp"
#include "manifests/number.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"
#include "resources/domain_xml/devices/vmware_scsi.hpp"
#include "resources/domain_xml/nodes.hpp"

namespace cierzo {
namespace {

using pugi::xml_node;

// The values of ResourceType, from DMTF's CIM_ResourceAllocationSettingData.
enum OvfDevice {
  ovf_cpu = 3,
  ovf_memory = 4,
  ovf_ide = 5,
  ovf_scsi = 6,
  ovf_ethernet = 10,
  ovf_floppy = 14,
  ovf_cd = 15,
  ovf_dvd = 16,
  ovf_disk = 17,
  ovf_other_storage = 20,
  ovf_serial = 21,
  ovf_parallel = 22,
  ovf_usb = 23,
  ovf_graphics = 24,
  ovf_logical_disk = 31,
  ovf_sound = 35,
};
constexpr std::size_t appliance_disks_max = 17;  // The root disk and 16 volumes.
constexpr std::size_t appliance_cdroms_max = 3;  // As for `cdrom`.
constexpr std::uint64_t diskless_root_bytes = 16 << 20;

struct OvfError {
  std::ptrdiff_t offset;
  std::string text;
};

[[noreturn]] void reject_ovf(xml_node at, std::string text) {
  throw OvfError{at.offset_debug() - 1, std::move(text)};
}

// Exporters choose their own prefixes, so these functions ignore them.
bool is_ovf_name(std::string_view name, std::string_view wanted) {
  return name.substr(name.find(':') + 1) == wanted;
}

std::vector<xml_node> ovf_children(xml_node parent, std::string_view name) {
  std::vector<xml_node> found;
  for (const xml_node node : parent.children()) {
    if (is_ovf_name(node.name(), name)) found.push_back(node);
  }
  return found;
}

xml_node ovf_child(xml_node parent, std::string_view name) {
  return parent.find_child([&](xml_node node) { return is_ovf_name(node.name(), name); });
}

std::string ovf_attribute(xml_node node, std::string_view name) {
  return node
      .find_attribute(
          [&](pugi::xml_attribute attribute) { return is_ovf_name(attribute.name(), name); })
      .value();
}

std::string ovf_text(xml_node parent, std::string_view name) {
  return std::string(trimmed(ovf_child(parent, name).text().get(), " \t\r\n"));
}

xml_node find_ovf(xml_node parent, std::string_view element, std::string_view key,
                  const std::string& value) {
  for (const xml_node node : ovf_children(parent, element)) {
    if (ovf_attribute(node, key) == value) return node;
  }
  return {};
}

std::string plain_ovf_name(std::string name) {
  name.resize(std::min<std::size_t>(name.size(), 63));
  std::ranges::replace_if(
      name, [](char c) { return !manifests::is_alnum(c) && c != '_' && c != '.'; }, '-');
  return name;
}

// Converts a quantity with a unit such as "byte * 2^20" or "MegaBytes".
std::uint64_t ovf_bytes(xml_node at, const std::string& quantity, std::string unit) {
  static const std::map<std::string, std::uint64_t> named = {
      {"byte", 1},     {"bytes", 1},           {"kb", 1 << 10}, {"kilobytes", 1 << 10},
      {"mb", 1 << 20}, {"megabytes", 1 << 20}, {"gb", 1 << 30}, {"gigabytes", 1 << 30}};
  unit = manifests::to_lowercase(std::move(unit));
  std::erase(unit, ' ');
  std::uint64_t factor = value_or(named, unit);
  if (unit.starts_with("byte*2^")) {
    const unsigned power = manifests::parse_number<unsigned>(unit.substr(7)).value_or(64);
    factor = power <= 40 ? std::uint64_t{1} << power : 0;
  }
  const std::uint64_t count = manifests::parse_number<std::uint64_t>(quantity).value_or(0);
  if (factor == 0 || count == 0 || count > appliance_disk_bytes_max / factor)
    reject_ovf(at, "expected a size of at most 64 TiB, with a unit such as byte * 2^20");
  return count * factor;
}

// vCloud Director puts even a single VM into a collection.
xml_node find_only_system(xml_node envelope) {
  std::vector<xml_node> parents{envelope}, systems;
  for (std::size_t i = 0; i < parents.size(); ++i) {
    std::ranges::copy(ovf_children(parents[i], "VirtualSystem"), std::back_inserter(systems));
    std::ranges::copy(ovf_children(parents[i], "VirtualSystemCollection"),
                      std::back_inserter(parents));
  }
  if (systems.size() > 1) reject_ovf(envelope, "it describes several VMs; export one VM at a time");
  return systems.empty() ? xml_node() : systems.front();
}

// A subtype may list alternatives. Returns libvirt's name of the first that `models` has, or "".
std::string first_ovf_model(std::string subtype, const std::map<std::string, std::string>& models) {
  std::ranges::replace(subtype, ',', ' ');
  std::istringstream words(subtype);
  for (std::string word; words >> word;) {
    if (word.contains("virtio")) word = "virtio";
    if (models.contains(word)) return models.at(word);
  }
  return {};
}

class OvfReader {
 public:
  explicit OvfReader(xml_node envelope)
      : envelope_(envelope),
        system_(find_only_system(envelope)),
        hardware_(ovf_child(system_, "VirtualHardwareSection")),
        virtualbox_(ovf_child(ovf_child(system_, "Machine"), "Hardware")),
        domain_(made_.append_child("domain")) {}

  Appliance read() {
    if (!hardware_) reject_ovf(envelope_, "it has no VirtualSystem with a VirtualHardwareSection");
    collect_items();
    const std::string name = ovf_text(system_, "Name");
    set_text(domain_, "name", plain_ovf_name(name.empty() ? ovf_attribute(system_, "id") : name));
    read_sizes();
    read_firmware();
    read_guest_os();
    read_disks();
    read_media();
    read_interfaces();
    warn_of_other_devices();
    warn_of_other_settings();
    add_child(devices(), "graphics", {{"type", "vnc"}});
    add_child(devices().append_child("video"), "model", {{"type", "vga"}});
    add_child(devices(), "memballoon", {{"model", "none"}});
    if (!properties().empty())
      warn("its OVF properties are not passed to the guest; set them up on its console");
    appliance_.xml = printed(domain_);
    return appliance_;
  }

 private:
  xml_node devices() { return child(domain_, "devices"); }
  void warn(const std::string& text) {
    if (std::ranges::count(appliance_.warnings, text) == 0) appliance_.warnings.push_back(text);
  }
  static int type_of(xml_node item) { return ovf_child(item, "ResourceType").text().as_int(); }
  static std::string subtype_of(xml_node item) {
    return manifests::to_lowercase(ovf_text(item, "ResourceSubType"));
  }
  std::vector<xml_node> items_of(std::initializer_list<int> types) const {
    std::vector<xml_node> found = items_;
    std::erase_if(found,
                  [&](xml_node item) { return std::ranges::count(types, type_of(item)) == 0; });
    return found;
  }
  static bool is_disconnected(xml_node item) {
    return !ovf_child(item, "AutomaticAllocation").text().as_bool(true);
  }
  // Returns the value in lowercase, or "".
  std::string vmware_setting(const std::string& key) const {
    const xml_node usual = find_ovf(hardware_, "Config", "key", key);
    return manifests::to_lowercase(
        ovf_attribute(usual ? usual : find_ovf(hardware_, "ExtraConfig", "key", key), "value"));
  }

  std::vector<xml_node> properties() const {
    std::vector<xml_node> found;
    for (xml_node owner = system_; owner; owner = owner.parent()) {
      for (const xml_node section : ovf_children(owner, "ProductSection"))
        std::ranges::copy(ovf_children(section, "Property"), std::back_inserter(found));
    }
    return found;
  }
  // Replaces "${KEY}" by the default value of that property.
  std::string expanded(const std::string& text) const {
    for (const xml_node property : properties()) {
      if (text == "${" + ovf_attribute(property, "key") + "}")
        return ovf_attribute(property, "value");
    }
    return text;
  }

  // Takes the devices of the default configuration, such as "small".
  void collect_items() {
    const xml_node options = ovf_child(envelope_, "DeploymentOptionSection");
    const xml_node marked = find_ovf(options, "Configuration", "default", "true");
    const std::string chosen =
        " " + ovf_attribute(marked ? marked : ovf_child(options, "Configuration"), "id") + " ";
    for (const xml_node item : hardware_.children()) {
      const std::string only = ovf_attribute(item, "configuration");
      const std::string bound = ovf_attribute(item, "bound");
      if (type_of(item) != 0 && bound != "min" && bound != "max" &&
          (only.empty() || (" " + only + " ").contains(chosen))) {
        items_.push_back(item);
      }
    }
  }

  void read_sizes() {
    const std::vector<xml_node> cpus = items_of({ovf_cpu}), memory = items_of({ovf_memory});
    if (memory.empty()) reject_ovf(hardware_, "it does not say how much memory the VM has");
    const std::string unit = ovf_text(memory.back(), "AllocationUnits");
    const std::uint64_t bytes = ovf_bytes(memory.back(), ovf_text(memory.back(), "VirtualQuantity"),
                                          unit.empty() ? "MB" : unit);
    if (bytes < 16 << 20) reject_ovf(memory.back(), "a VM needs at least 16 MiB of memory");
    set_text(domain_, "memory", std::to_string(bytes / 1024));
    const std::string text = cpus.empty() ? "1" : ovf_text(cpus.back(), "VirtualQuantity");
    const int count = manifests::parse_number<int>(text).value_or(0);
    if (count < 1 || count > 512) reject_ovf(cpus.back(), "expected from 1 to 512 CPUs");
    set_text(domain_, "vcpu", std::to_string(count));
    if (!cpus.empty()) read_topology(cpus.back(), count);
  }

  void read_topology(xml_node item, int cpus) {
    std::string text = ovf_text(item, "CoresPerSocket");
    if (text.empty()) text = vmware_setting("cpuid.coresPerSocket");
    if (text.empty()) return;
    const int cores = manifests::parse_number<int>(text).value_or(0);
    if (cores < 1 || cpus % cores != 0)
      return warn("its CoresPerSocket does not divide its CPUs, so the VM gets one socket");
    add_child(child(domain_, "cpu"), "topology",
              {{"sockets", std::to_string(cpus / cores)},
               {"cores", std::to_string(cores)},
               {"threads", "1"}});
  }

  void read_guest_os() {
    const xml_node os = ovf_child(system_, "OperatingSystemSection");
    for (const std::string& name :
         {ovf_attribute(os, "osType"), ovf_text(os, "OSType"), ovf_text(os, "Description")}) {
      const std::string lower = manifests::to_lowercase(name);
      for (const char* start :
           {"windows", "winxp", "winnet", "winvista", "winlonghorn", "microsoft windows"})
        appliance_.is_windows = appliance_.is_windows || lower.starts_with(start);
    }
    if (const xml_node rtc = ovf_child(virtualbox_, "RTC"))
      add_child(domain_, "clock",
                {{"offset", has_value(rtc, "localOrUTC", "UTC") ? "utc" : "localtime"}});
  }

  void read_firmware() {
    is_uefi_ = vmware_setting("firmware") == "efi" ||
               ovf_attribute(ovf_child(virtualbox_, "Firmware"), "type").starts_with("EFI");
    const xml_node os = domain_.append_child("os");
    set_text(os, "type", "hvm");
    set_attribute(os.child("type"), "arch", "x86_64");
    set_attribute(os.child("type"), "machine", "q35");
    for (const char* name : {"acpi", "apic"}) child(domain_, "features").append_child(name);
    if (is_uefi_) {
      set_attribute(os, "firmware", "efi");
      appliance_.has_secure_boot = vmware_setting("bootOptions.efiSecureBootEnabled") == "true" ||
                                   vmware_setting("uefi.secureBoot.enabled") == "true";
      if (virtualbox_) warn("if it had Secure Boot in VirtualBox, set `firmware: uefi-secure`");
      warn(
          "an OVA has no UEFI variables that QEMU can use, so the guest needs the boot loader "
          "EFI/BOOT/BOOTX64.EFI");
    }
    const auto is_tpm = [](xml_node item) { return subtype_of(item) == "vmware.vtpm"; };
    if (std::ranges::any_of(items_, is_tpm) ||
        ovf_attribute(ovf_child(virtualbox_, "TrustedPlatformModule"), "type").starts_with('v')) {
      add_child(devices().append_child("tpm"), "backend",
                {{"type", "emulator"}, {"version", "2.0"}});
      warn("an OVA does not have the content of its TPM, so the guest gets a new TPM 2.0");
    }
  }

  ApplianceDisk read_disk_source(xml_node item) {
    const std::string resource = ovf_text(item, "HostResource");
    const std::string id = resource.substr(resource.rfind('/') + 1);
    const bool is_file = resource.contains("/file/");
    const xml_node disk = find_ovf(ovf_child(envelope_, "DiskSection"), "Disk", "diskId", id);
    attached_.insert(id);
    if (!disk && !is_file) reject_ovf(item, "its HostResource is not in the DiskSection");
    if (!ovf_attribute(disk, "parentRef").empty())
      reject_ovf(disk, "the disk is a snapshot of another one; export the VM without snapshots");
    const std::string reference = is_file ? id : ovf_attribute(disk, "fileRef");
    if (reference.empty()) {
      const std::string unit = ovf_attribute(disk, "capacityAllocationUnits");
      const std::uint64_t bytes =
          ovf_bytes(disk, expanded(ovf_attribute(disk, "capacity")), unit.empty() ? "byte" : unit);
      return {{}, (bytes + 511) / 512 * 512};
    }
    const xml_node file = find_ovf(ovf_child(envelope_, "References"), "File", "id", reference);
    if (!file) reject_ovf(is_file ? item : disk, "its file is not among the References");
    std::string name = ovf_attribute(file, "href");
    if (name.starts_with("./")) name.erase(0, 2);
    if (name.empty() || name.starts_with('.') || name.starts_with('/') || name.contains("/.") ||
        name.find_first_of("\\:") != name.npos || name != strip_control_characters(name) ||
        std::ranges::any_of(name, manifests::is_control))
      reject_ovf(file,
                 "href must be the name of a file in the archive, and no URL or path outside it");
    if (!files_.insert(name).second) reject_ovf(item, "two disks have the same file");
    appliance_.file_bytes[name] =
        manifests::parse_number<std::uint64_t>(ovf_attribute(file, "size")).value_or(0);
    return {name};
  }

  // Returns libvirt's model of a SCSI controller that QEMU emulates and the firmware boots from.
  std::string find_scsi_model(xml_node controller) const {
    std::map<std::string, std::string> models = {{"virtio", "virtio-scsi"}};
    if (!is_uefi_) {
      models["virtualscsi"] = "vmpvscsi";
      models["lsilogicsas"] = "lsisas1068";
    }
    return first_ovf_model(subtype_of(controller), models);
  }

  // Sets the target and the address. SATA replaces all other controllers, because every system has
  // a driver for it.
  std::string connect_disk(xml_node disk, xml_node controller) {
    const std::string model = find_scsi_model(controller), subtype = subtype_of(controller);
    const bool is_ide = type_of(controller) == ovf_ide && !is_uefi_ && ide_disks_ < 4;
    const std::string target = is_ide ? std::string("hd") + static_cast<char>('a' + ide_disks_++)
                                      : std::string("sd") + static_cast<char>('a' + sd_disks_++);
    add_child(disk, "target",
              {{"dev", target},
               {"bus", is_ide          ? "ide"
                       : model.empty() ? "sata"
                                       : "scsi"}});
    if (is_ide) {
      set_attribute(domain_.child("os").child("type"), "machine", "pc");
    } else if (!model.empty()) {
      // QEMU gives VMware's controllers at most nine targets, and one or two units on each.
      if (std::ranges::count(scsi_controllers_, controller) == 0 ||
          (model != "virtio-scsi" && scsi_units_ == vmware_targets_max)) {
        add_child(devices(), "controller",
                  {{"type", "scsi"},
                   {"index", std::to_string(scsi_controllers_.size())},
                   {"model", model}});
        scsi_controllers_.push_back(controller);
        scsi_units_ = 0;
      }
      add_child(disk, "address",
                {{"type", "drive"},
                 {"controller", std::to_string(scsi_controllers_.size() - 1)},
                 {model == "virtio-scsi" ? "unit" : "target", std::to_string(scsi_units_++)}});
    } else if (!subtype.contains("ahci")) {
      warn("its disk controller " + plain_ovf_name(subtype) +
           " is replaced by SATA. If the guest has no driver for that, change the template");
    }
    return target;
  }

  // Every VM has a root disk, even if it runs from its CD.
  void add_blank_root_disk() {
    const xml_node disk = add_child(devices(), "disk", {{"type", "file"}, {"device", "disk"}});
    add_child(disk, "target", {{"dev", "sda"}, {"bus", "sata"}});
    appliance_.disks["sda"] = {{}, diskless_root_bytes};
    blank_boot_disk_ = hardware_;
    warn("it has no disk, and gets a small blank one");
  }

  void read_disks() {
    std::vector<xml_node> disks = items_of({ovf_disk, ovf_logical_disk});
    if (disks.empty()) return add_blank_root_disk();
    if (disks.size() > appliance_disks_max)
      reject_ovf(hardware_, fmt::format("expected at most {} disks", appliance_disks_max));
    const auto controller_of = [&](xml_node disk) {
      const std::string id = ovf_text(disk, "Parent");
      return std::ranges::find_if(
          items_, [&](xml_node candidate) { return ovf_text(candidate, "InstanceID") == id; });
    };
    xml_node boot = disks.front();
    const std::string boot_id =
        ovf_attribute(find_ovf(system_, "BootOrderSection", "type", "disk"), "instanceId");
    for (const xml_node item : disks) {
      if (!boot_id.empty() && ovf_text(item, "InstanceID") == boot_id) boot = item;
    }
    // VMware lists the controllers of one type from the highest bus number to the lowest.
    std::map<xml_node, std::tuple<std::ptrdiff_t, int, std::ptrdiff_t, int>> places;
    for (const xml_node item : disks) {
      const auto controller = controller_of(item);
      const xml_node parent = controller == items_.end() ? xml_node() : *controller;
      places[item] = {std::ranges::find(items_, type_of(parent), type_of) - items_.begin(),
                      ovf_child(parent, "Address").text().as_int(), controller - items_.begin(),
                      ovf_child(item, "AddressOnParent").text().as_int()};
    }
    std::ranges::stable_sort(disks, {}, [&](xml_node item) { return places.at(item); });
    for (const xml_node item : disks) {
      const ApplianceDisk source = read_disk_source(item);
      if (item == boot && source.file.empty()) blank_boot_disk_ = item;
      const xml_node disk = add_child(devices(), "disk", {{"type", "file"}, {"device", "disk"}});
      const auto controller = controller_of(item);
      const xml_node parent = controller == items_.end() ? xml_node() : *controller;
      appliance_.disks[connect_disk(disk, parent)] = source;
      if (item == boot) add_child(disk, "boot", {{"order", "1"}});
    }
  }

  void read_cdrom(xml_node item) {
    if (type_of(item) == ovf_floppy) reject_ovf(item, "floppy drives are not supported");
    if (is_disconnected(item)) reject_ovf(item, "the drive is disconnected");
    if (appliance_.cdroms.size() == appliance_cdroms_max)
      reject_ovf(item, "it has too many drives");
    const std::string file = read_disk_source(item).file;
    if (file.empty()) reject_ovf(item, "it has no file");
    appliance_.cdroms.push_back(file);
    for (const xml_node ide : items_of({ovf_ide})) {
      if (!is_uefi_ && ovf_text(ide, "InstanceID") == ovf_text(item, "Parent"))
        set_attribute(domain_.child("os").child("type"), "machine", "pc");  // Q35 has no IDE.
    }
  }

  // Most media were merely left in the drive, so an unusable one does not prevent the import.
  void read_media() {
    for (const xml_node item : items_of({ovf_floppy, ovf_cd, ovf_dvd})) {
      try {
        if (!ovf_text(item, "HostResource").empty()) read_cdrom(item);
      } catch (const OvfError& error) {
        warn("the medium in its CD or floppy drive is not imported: " + error.text);
      }
    }
    if (blank_boot_disk_ && appliance_.cdroms.empty())
      reject_ovf(blank_boot_disk_, "the boot disk is blank or missing, and there is no CD to boot");
  }

  void read_interfaces() {
    static const std::map<std::string, std::string> models = {
        {"e1000", "e1000"},   {"e1000e", "e1000e"}, {"vmxnet3", "vmxnet3"},
        {"pcnet32", "pcnet"}, {"virtio", "virtio"}, {"rtl8139", "rtl8139"}};
    std::vector<xml_node> adapters = ovf_children(ovf_child(virtualbox_, "Network"), "Adapter");
    std::erase_if(adapters, [](xml_node node) { return !has_value(node, "enabled", "true"); });
    const std::vector<xml_node> items = items_of({ovf_ethernet});
    if (items.size() > interfaces_max)
      reject_ovf(hardware_, fmt::format("expected at most {} interfaces", interfaces_max));
    for (std::size_t i = 0; i < items.size(); ++i) {
      const xml_node adapter = i < adapters.size() ? adapters[i] : xml_node();
      const xml_node made = add_child(devices(), "interface", {{"type", "network"}});
      add_child(made, "source", {{"network", plain_ovf_name(ovf_text(items[i], "Connection"))}});
      std::string mac = ovf_text(items[i], "Address");
      if (mac.empty()) mac = value_of(adapter, "MACAddress");
      if (mac.size() == 12) {  // VirtualBox writes no colons.
        for (std::size_t at = 10; at > 0; at -= 2) mac.insert(at, ":");
      }
      if (const std::uint64_t number = parse_mac(mac).value_or(0); number != 0)
        add_child(made, "mac", {{"address", print_mac(number)}});
      const std::string model =
          has_value(adapter, "type", "virtio") ? "virtio" : subtype_of(items[i]);
      const std::string chosen = first_ovf_model(model, models);
      if (chosen.empty() && !model.empty())
        warn("its network adapter " + plain_ovf_name(model) + " is replaced by e1000");
      if (is_disconnected(items[i]))
        warn(fmt::format("its interface {} was disconnected, and will be connected", i + 1));
      add_child(made, "model", {{"type", chosen.empty() ? "e1000" : chosen}});
      add_child(made, "rom", {{"enabled", "no"}});
    }
  }

  void warn_of_other_devices() {
    static const std::set<int> translated = {
        ovf_cpu, ovf_memory, ovf_ide,           ovf_scsi,   ovf_ethernet, ovf_floppy,      ovf_cd,
        ovf_dvd, ovf_disk,   ovf_other_storage, ovf_serial, ovf_graphics, ovf_logical_disk};
    static const std::map<int, std::string> names = {
        {ovf_parallel, "parallel port"}, {ovf_usb, "USB controller"}, {ovf_sound, "sound card"}};
    for (const xml_node item : items_) {
      const int type = type_of(item);
      const std::string subtype = subtype_of(item);
      if (ovf_child(item, "Reservation").text().as_llong() > 0 ||
          ovf_child(item, "Limit").text().as_llong() > 0)
        warn("its reservations and limits are not imported");
      // Every VM of VMware has VMCI, which only talks to that hypervisor.
      if (translated.contains(type) || subtype == "vmware.vtpm" || subtype == "vmware.vmci")
        continue;
      const std::string other =
          subtype.empty() ? fmt::format("of type {}", type) : plain_ovf_name(subtype);
      warn("its " + value_or(names, type, "device " + other) +
           " is not imported. If the guest needs it, add one to the template");
    }
    if (items_of({ovf_serial}).size() > 1)
      warn("its serial ports are replaced by one serial console");
    for (const xml_node disk : ovf_children(ovf_child(envelope_, "DiskSection"), "Disk")) {
      if (const std::string id = ovf_attribute(disk, "diskId"); !attached_.contains(id))
        warn("its disk " + plain_ovf_name(id) + " is not attached to the VM, and is not imported");
    }
  }

  void warn_of_other_settings() {
    static const std::map<std::string, std::string> advice = {
        {"cpuHotAddEnabled", "set `vm_ncpu_max`"},
        {"memoryHotAddEnabled", "set `vm_mem_max`"},
        {"nestedHVEnabled", "set `cpu_model: host`"},
        {"flags.vbsEnabled", "set `cpu_model: host`"},
        {"flags.vvtdEnabled", "add an <iommu> to the template"}};
    for (const auto& [key, step] : advice) {
      if (vmware_setting(key) == "true")
        warn("its setting " + key + " is not imported. If the guest needs it, " + step);
    }
    if (ovf_children(ovf_child(envelope_, "DeploymentOptionSection"), "Configuration").size() > 1)
      warn("it has several configurations, and only the default one is imported");
    if (ovf_children(system_, "VirtualHardwareSection").size() > 1)
      warn("it has several hardware sections, and only the first one is imported");
    if (const xml_node first = ovf_child(system_, "BootOrderSection");
        first && ovf_attribute(first, "type") != "disk")
      warn("its boot order is not imported: the VM tries its disk first, and then its CD drives");
  }

  const xml_node envelope_, system_, hardware_, virtualbox_;
  std::vector<xml_node> items_, scsi_controllers_;
  std::set<std::string> files_;
  std::set<std::string> attached_;  // The IDs of disks.
  pugi::xml_document made_;
  xml_node domain_, blank_boot_disk_;
  Appliance appliance_;
  bool is_uefi_ = false;
  int ide_disks_ = 0, sd_disks_ = 0, scsi_units_ = 0;
};

}  // namespace

Appliance read_ovf(const std::string& text, const std::string& file) {
  pugi::xml_document document;
  try {
    const pugi::xml_parse_result parsed =
        document.load_buffer(text.data(), text.size(), pugi::parse_default | pugi::parse_doctype);
    if (!parsed)
      throw OvfError{parsed.offset, std::string("it is not valid XML: ") + parsed.description()};
    // pugixml expands no entity, so a text that has one would be misread.
    for (const xml_node node : document.children()) {
      if (node.type() == pugi::node_doctype)
        reject_ovf(node, "a DOCTYPE and its entities are not allowed in an OVF descriptor");
    }
    if (!is_ovf_name(document.document_element().name(), "Envelope"))
      reject_ovf(document.document_element(), "expected an OVF Envelope");
    return OvfReader(document.document_element()).read();
  } catch (const OvfError& error) {
    const std::string before =
        text.substr(0, static_cast<std::size_t>(std::max<std::ptrdiff_t>(error.offset, 0)));
    return {.error = fmt::format("{}:{}:{}: {}", file, std::ranges::count(before, '\n') + 1,
                                 before.size() - before.rfind('\n'), error.text)};
  }
}

}  // namespace cierzo
