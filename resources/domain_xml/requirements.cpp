#include "resources/domain_xml/requirements.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <nlohmann/json.hpp>
#include <optional>
#include <pugixml.hpp>
#include <string_view>

#include "resources/common/socket_address.hpp"
#include "resources/domain_xml/devices/display.hpp"
#include "resources/domain_xml/devices/firmware.hpp"
#include "resources/domain_xml/interfaces.hpp"
#include "resources/domain_xml/nodes.hpp"
#include "resources/domain_xml/sanitize.hpp"

namespace cierzo {
namespace {

using pugi::xml_node;
using Need = Requirement::Kind;

class RequirementList {
 public:
  explicit RequirementList(const Instance& instance)
      : address_(instance.address), mac_(instance.mac), declared_(instance.interfaces) {
    for (Interface interface : declared_) {
      interface.mac.clear();
      all_.insert({.kind = Need::guest_network, .declared = std::move(interface)});
    }
    if (instance.limits.network_bandwidth != 0) add(Need::program, "tc");
    if (!instance.domain_template.empty()) return;  // add_domain() sees the others.
    if (instance.tpm) add_tpm_emulator();
    if (instance.firmware == Firmware::bios) return;
    pugi::xml_document document;
    const xml_node domain = document.append_child("domain");
    set_firmware(domain, instance);
    add_firmware(domain.child("os"), "q35", "x86_64");
  }

  void add_domain(xml_node domain) {
    const xml_node os = domain.child("os"), devices = domain.child("devices");
    const std::string architecture = value_of(os.child("type"), "arch");
    const std::string machine = value_of(os.child("type"), "machine");
    if (!architecture.empty() || !machine.empty())
      all_.insert({Need::machine_type, machine, architecture});
    for (const char* name : {"kernel", "initrd", "loader"})
      add_path(Need::boot_file, os.child_value(name));
    add_path(Need::boot_file, value_of(os.child("nvram"), "template"));
    add_path(Need::file, os.child_value("dtb"));
    for (const xml_node table : os.child("acpi").children("table"))
      add_path(Need::file, table.child_value());
    if (const xml_node pages = domain.child("memoryBacking").child("hugepages")) {
      add(Need::huge_pages, std::to_string(page_size_kib(pages.child("page"))));
    }
    // Hosts report only the capabilities of their default emulators.
    const std::string_view emulator = devices.child_value("emulator");
    if (emulator.empty() || emulator.starts_with("/usr/bin/qemu-system-")) {
      if (has_value(os, "firmware", "efi")) add_firmware(os, machine, architecture);
      if (architecture == "x86_64" || architecture.empty()) add_cpu(domain);
    }
    const xml_node own = find_boot_disk_element(devices);
    const xml_node named = find_interface(devices, mac_);
    const xml_node first_choice = named ? named : devices.child("interface");
    // The manifest connects these, whatever the template says.
    for (const xml_node replaced : match_interfaces(devices, declared_))
      remove_all(replaced, "source");
    for (const xml_node device : devices.children()) {
      if (device != own) add_device(device, declared_.empty() && device == first_choice);
    }
  }

  [[nodiscard]] std::vector<Requirement> sorted() const { return {all_.begin(), all_.end()}; }

 private:
  static unsigned long number_of(xml_node node, const char* name) {
    return std::strtoul(node.attribute(name).value(), nullptr, 0);
  }
  static bool needs_secure_boot(xml_node os) {
    const auto is_enabled = [&](const char* name) {
      return has_value(os.child("firmware").find_child_by_attribute("feature", "name", name),
                       "enabled", "yes");
    };
    return is_enabled("secure-boot") || is_enabled("enrolled-keys") ||
           has_value(os.child("loader"), "secure", "yes");
  }

  void add(Need kind, const std::string& name) {
    if (!name.empty()) all_.insert({kind, name});
  }
  void add_firmware(xml_node os, const std::string& machine, const std::string& architecture) {
    std::vector<std::string> features;
    for (const xml_node feature : os.child("firmware").children("feature"))
      features.push_back(value_of(feature, "name") + "=" + value_of(feature, "enabled"));
    all_.insert({Need::firmware, machine, architecture, features, needs_secure_boot(os)});
  }
  void add_tpm_emulator() {
    for (const char* name : {"swtpm", "swtpm_setup"}) add(Need::program, name);
  }
  void add_path(Need kind, const std::string& path) {
    if (path.starts_with('/')) add(kind, path);
  }

  // Without libvirt's check, QEMU drops the features that the host lacks and starts the VM.
  void add_cpu(xml_node domain) {
    const xml_node cpu = domain.child("cpu");
    const std::string type = value_of(domain, "type");
    const std::string mode = cpu.attribute("mode").as_string("custom");
    const std::string check = cpu.attribute("check").as_string(type == "kvm" ? "partial" : "none");
    const std::string model = cpu.child_value("model");
    const bool is_custom = mode == "custom" && !model.empty();
    const bool is_checked = check == "partial" && (is_custom || mode == "host-model");
    std::vector<std::string> required, unneeded;
    for (const xml_node feature : cpu.children("feature")) {
      const bool is_required =
          !feature.attribute("policy") || has_value(feature, "policy", "require");
      (is_checked && is_required ? required : unneeded).push_back(value_of(feature, "name"));
    }
    if (is_checked && is_custom) {
      all_.insert({Need::cpu_model, model, type, unneeded});
    } else if (!unneeded.empty()) {
      all_.insert({Need::cpu_model, {}, type, unneeded});  // libvirt must still know their names.
    }
    if (!required.empty()) all_.insert({Need::cpu_features, {}, type, required});
  }

  void add_device(xml_node device, bool is_first_interface) {
    const std::string_view kind = device.name();
    const xml_node source = device.child("source"), backend = device.child("backend");
    if (value_of(source, "startupPolicy") == "optional") return;
    add_path(Need::file, value_of(device.child("rom"), "file"));
    if (kind == "interface") {
      add_interface(device, is_first_interface);
    } else if (kind == "hostdev") {
      add_host_device(value_of(device, "type"), source);
    } else if (kind == "disk" || kind == "filesystem") {
      add_path(Need::file, value_of(device.child("binary"), "path"));
      const bool is_only_read = device.child("readonly") || device.child("transient") ||
                                value_of(device, "device") == "cdrom";
      if (!is_only_read) return;
      for (const char* name : {"file", "dev", "dir"}) add_path(Need::file, value_of(source, name));
      if (source.attribute("volume"))
        all_.insert({Need::volume, value_of(source, "volume"), value_of(source, "pool")});
    } else if (kind == "emulator") {
      all_.insert(
          {Need::emulator, device.child_value(), value_of(device.parent().parent(), "type")});
    } else if (kind == "rng") {
      add_path(Need::file, backend.child_value());
    } else if (kind == "tpm") {
      if (value_of(backend, "type") == "emulator") add_tpm_emulator();
      add_path(Need::file, value_of(backend.child("device"), "path"));
    } else if (kind == "input") {
      for (const char* name : {"dev", "evdev"}) add_path(Need::file, value_of(source, name));
    } else if (kind == "parallel" || kind == "channel") {
      if (value_of(device, "type") == "dev") add_path(Need::file, value_of(source, "path"));
    } else if (kind == "graphics") {
      add_graphics(device);
    } else if (kind == "video" && has_value(device.child("model"), "type", "qxl")) {
      add(Need::qemu_module, "qxl");
    }
  }

  void add_interface(xml_node interface, bool is_first) {
    const std::string type = value_of(interface, "type");
    const xml_node source = interface.child("source");
    add(Need::filter, value_of(interface.child("filterref"), "filter"));
    // Only the host knows whether a later interface is on the bridge, so that the first one stays.
    const bool may_stay = is_first && interface != find_interface(interface.parent(), mac_);
    std::vector<std::string> bridges;
    for (xml_node later = interface; may_stay && (later = later.next_sibling("interface"));) {
      if (value_of(later, "type") == "bridge")
        bridges.push_back(value_of(later.child("source"), "bridge"));
    }
    const auto add_source = [&](Need kind, const char* attribute) {
      const std::string name = value_of(source, attribute);
      if (!name.empty())
        all_.insert({kind, name, {}, bridges, false, bridges.empty() ? "" : address_});
    };
    if (type == "network") add_source(is_first ? Need::first_network : Need::network, "network");
    if (type == "bridge" || type == "direct")
      add_source(is_first ? Need::first_interface : Need::interface,
                 type == "bridge" ? "bridge" : "dev");
    if (type == "hostdev" && !is_first) add_host_device("pci", source);
  }

  void add_host_device(const std::string& type, xml_node source) {
    const xml_node at = source.child("address");
    if (type == "pci" && at) {
      add(Need::pci_device,
          fmt::format("{:04x}:{:02x}:{:02x}.{:x}", number_of(at, "domain"), number_of(at, "bus"),
                      number_of(at, "slot"), number_of(at, "function")));
    } else if (type == "usb" && source.child("vendor")) {
      add(Need::usb_device, fmt::format("{:04x}:{:04x}", number_of(source.child("vendor"), "id"),
                                        number_of(source.child("product"), "id")));
    } else if (type == "usb" && at) {
      add(Need::file,
          fmt::format("/dev/bus/usb/{:03}/{:03}", number_of(at, "bus"), number_of(at, "device")));
    } else if (type == "mdev") {
      add(Need::mediated_device, value_of(at, "uuid"));
    }
  }

  void add_graphics(xml_node graphics) {
    if (has_value(graphics, "type", "spice")) add(Need::qemu_module, "spice");
    add_path(Need::file, value_of(graphics.child("gl"), "rendernode"));
    const xml_node listen = graphics.child("listen");
    add(Need::network, value_of(listen, "network"));
    if (listen.attribute("network")) return;
    const std::string address = listen ? value_of(listen, "address") : value_of(graphics, "listen");
    if (is_wildcard_address(address) || is_loopback_address(address)) return;
    if (const auto numeric = parse_socket_address(address)) add(Need::address, numeric->text());
  }

  std::string address_, mac_;
  std::vector<Interface> declared_;
  std::set<Requirement> all_;
};

// The prefixes of versioned machine types, and the names of their families.
constexpr std::pair<std::string_view, const char*> machine_families[] = {
    {"pc-q35-", "q35"}, {"pc-i440fx-", "pc"},    {"pc-", "pc"},
    {"rhel", "pc"},     {"ubuntu-q35", "q35"},   {"ubuntu", "pc"},
    {"virt-", "virt"},  {"pseries-", "pseries"}, {"s390-ccw-virtio-", "s390-ccw-virtio"}};

struct MachineVersion {
  std::string family;
  std::optional<std::pair<int, int>> number;  // None for the type of a distribution.
};

MachineVersion version_of(const std::string& machine) {
  for (const auto& [prefix, family] : machine_families) {
    if (!machine.starts_with(prefix)) continue;
    int first = 0, second = 0;
    const bool is_upstream = prefix.ends_with('-') && std::sscanf(machine.c_str() + prefix.size(),
                                                                  "%4d.%4d", &first, &second) == 2;
    return {family, is_upstream ? std::optional(std::pair(first, second)) : std::nullopt};
  }
  return {};
}

std::string custom_cpu_xml(const std::string& model, const std::vector<std::string>& disabled,
                           const std::vector<std::string>& required) {
  pugi::xml_document document;
  const xml_node cpu = add_child(document, "cpu", {{"mode", "custom"}});
  set_text(cpu, "model", model);
  for (const std::string& name : disabled)
    add_child(cpu, "feature", {{"policy", "disable"}, {"name", name}});
  for (const std::string& name : required)
    add_child(cpu, "feature", {{"policy", "require"}, {"name", name}});
  return printed(cpu);
}

// Returns a <cpu> element that needs only these features. libvirt compares only CPUs with a model,
// so this is the smallest model, less the one feature of it that TCG lacks.
std::string cpu_with_features(const std::vector<std::string>& names) {
  if (std::ranges::count(names, std::string("vme")) > 0) return custom_cpu_xml("486", {}, names);
  return custom_cpu_xml("486", {"vme"}, names);
}

}  // namespace

std::vector<Requirement> find_requirements(const Instance& instance) {
  pugi::xml_document document;
  if (!load_template(instance, document)) return RequirementList(instance).sorted();
  remove_original_settings(document.document_element());
  set_size(document.document_element(), instance);
  set_firmware(document.document_element(), instance);
  set_display(child(document.document_element(), "devices"), instance.display);
  if (!instance.cpu_model.empty()) remove_all(document.document_element(), "cpu");
  RequirementList list(instance);
  list.add_domain(document.document_element());
  return list.sorted();
}

bool keeps_first_interface_source(const Requirement& first,
                                  const std::vector<NetworkConfig>& networks) {
  const NetworkConfig* network = network_of(networks, first.address);
  return networks.empty() || (network && std::ranges::count(first.names, network->bridge) > 0);
}

std::string required_cpu_xml(const Requirement& model) {
  return custom_cpu_xml(model.name.empty() ? "486" : model.name, model.names, {});
}

std::string missing_cpu_feature(const std::vector<std::string>& names,
                                const std::function<bool(const std::string&)>& is_incompatible) {
  if (!is_incompatible(cpu_with_features(names))) return {};
  // A host that rejects even the bare model says nothing about the features.
  if (is_incompatible(cpu_with_features({}))) return {};
  for (const std::string& name : names) {
    if (is_incompatible(cpu_with_features({name}))) return name;
  }
  return {};
}

bool lacks_cpu_model(const std::string& capabilities, const std::string& model) {
  const pugi::xml_document document = parse_xml(capabilities);
  const xml_node custom =
      document.document_element().child("cpu").find_child_by_attribute("mode", "name", "custom");
  for (const xml_node known : custom.children("model")) {
    if (known.child_value() == model) return has_value(known, "usable", "no");
  }
  return !custom.child("model").empty();
}

bool lacks_uefi(const std::string& capabilities) {
  const pugi::xml_document document = parse_xml(capabilities);
  const xml_node os = document.document_element().child("os");
  const xml_node kinds = os.find_child_by_attribute("enum", "name", "firmware");
  for (const xml_node kind : kinds.children("value")) {
    if (std::string_view(kind.child_value()) == "efi") return false;
  }
  return !kinds.empty() && os.child("loader").child("value").empty();
}

bool lacks_secure_loader(const std::string& capabilities) {
  const pugi::xml_document document = parse_xml(capabilities);
  const xml_node loader = document.document_element().child("os").child("loader");
  const xml_node choices = loader.find_child_by_attribute("enum", "name", "secure");
  for (const xml_node choice : choices.children("value")) {
    if (std::string_view(choice.child_value()) == "yes") return false;
  }
  return !choices.child("value").empty();
}

bool firmware_may_fit(const std::string& descriptor, const Requirement& need) {
  if (descriptor.empty()) return false;
  const auto has = [](const nlohmann::json& list, const std::string& name) {
    return list.get<std::set<std::string>>().contains(name);
  };
  const auto family_of = [](const std::string& machine) {
    return machine == "pc" || machine == "q35" ? machine : version_of(machine).family;
  };
  const std::string family = family_of(need.name);
  try {
    const nlohmann::json firmware = nlohmann::json::parse(descriptor);
    if (!has(firmware.at("interface-types"), "uefi")) return false;
    for (const char* name : {"enrolled-keys", "secure-boot"}) {
      const std::string refusal =
          std::string(name) + (has(firmware.at("features"), name) ? "=no" : "=yes");
      if (std::ranges::count(need.names, refusal) > 0) return false;
    }
    for (const nlohmann::json& target : firmware.at("targets")) {
      if (!need.scope.empty() && target.at("architecture").get<std::string>() != need.scope)
        continue;
      for (const nlohmann::json& machine : target.at("machines")) {
        const std::string pattern = machine.get<std::string>(), its = family_of(pattern);
        if (family.empty() || its.empty() || its == family || pattern == "pc-*") return true;
      }
    }
    return false;
  } catch (const nlohmann::json::exception&) {
    return true;
  }
}

MachineTypes read_machine_types(const std::string& capabilities) {
  MachineTypes types;
  const pugi::xml_document document = parse_xml(capabilities);
  const xml_node root = document.document_element();
  for (const xml_node guest : root.children("guest")) {
    const xml_node architecture = guest.child("arch");
    std::set<std::string>& names = types[architecture.attribute("name").value()];
    for (const xml_node machine : architecture.children("machine"))
      names.insert(machine.child_value());
  }
  const auto own = types.find(root.child("host").child("cpu").child_value("arch"));
  if (own != types.end()) types[""] = own->second;
  return types;
}

std::string choose_machine_type(const std::string& machine,
                                const std::set<std::string>& supported) {
  if (supported.contains(machine)) return machine;
  const MachineVersion wanted = version_of(machine);
  const auto is_newer = [&](const std::string& other) {
    const MachineVersion its = version_of(other);
    return its.family == wanted.family && its.number > wanted.number;
  };
  // The QEMU of some distributions has only types of their own, whose age is unknown.
  const auto is_upstream = [](const std::string& other) {
    return version_of(other).number.has_value();
  };
  if (!supported.contains(wanted.family)) return {};
  const bool is_too_new =
      std::ranges::any_of(supported, is_upstream) && std::ranges::none_of(supported, is_newer);
  return is_too_new ? "" : wanted.family;
}

}  // namespace cierzo
