#include "resources/domain_xml/templates/allowlist.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <map>
#include <pugixml.hpp>
#include <string_view>

#include "manifests/number.hpp"
#include "resources/common/socket_address.hpp"
#include "resources/domain_xml/domain.hpp"
#include "resources/domain_xml/nodes.hpp"
#include "resources/domain_xml/sanitize.hpp"
#include "resources/domain_xml/template.hpp"

namespace cierzo {
namespace {

using pugi::xml_node;

// The attributes of each element, by its path below <domain>. NAME=A|B also limits the values, *
// allows any attribute, and ** any attributes and descendants. The path devices/*/ is that of every
// listed device. https://libvirt.org/formatdomain.html describes the elements.
// clang-format off
const std::map<std::string, std::string_view, std::less<>> allowlist = {
    {"name", ""}, {"uuid", ""}, {"genid", ""}, {"description", ""}, {"metadata", "**"},
    {"memory", "unit"}, {"currentMemory", "unit"}, {"maxMemory", "unit slots"},
    {"vcpu", "placement current"},
    {"cpu", "**"}, {"features", "**"}, {"clock", "**"}, {"pm", "**"}, {"iothreads", ""},
    {"on_poweroff", ""}, {"on_reboot", ""}, {"on_crash", ""},
    {"memoryBacking", ""}, {"memoryBacking/hugepages", "**"},
    {"sysinfo", "type=smbios"},
    {"sysinfo/bios", ""}, {"sysinfo/bios/entry", "name"},
    {"sysinfo/system", ""}, {"sysinfo/system/entry", "name"},
    {"os", "firmware"}, {"os/type", "arch machine"}, {"os/boot", "dev"}, {"os/bootmenu", "*"},
    {"os/bios", "*"}, {"os/smbios", "mode=sysinfo|emulate"}, {"os/firmware", "**"},
    {"os/loader", "readonly=yes secure stateless type"}, {"os/nvram", "template"},
    {"devices", ""}, {"devices/emulator", ""},
    {"devices/*/address", "*"}, {"devices/*/alias", "name"}, {"devices/*/boot", "order"},
    {"devices/disk", "type=file device=disk|cdrom|floppy model"},
    {"devices/disk/driver", "name=qemu type=raw|qcow2 cache io discard detect_zeroes queues "
                            "error_policy iothread"},
    {"devices/disk/source", "file startupPolicy"}, {"devices/disk/target", "*"},
    {"devices/disk/wwn", ""},
    {"devices/disk/readonly", ""}, {"devices/disk/serial", ""}, {"devices/disk/iotune", "**"},
    {"devices/controller", "type index model ports"}, {"devices/controller/model", "name"},
    {"devices/controller/target", "chassis chassisNr port hotplug"},
    {"devices/controller/master", "startport"}, {"devices/controller/driver", "queues iothread"},
    {"devices/interface", "type=bridge|network"}, {"devices/interface/mac", "address type"},
    {"devices/interface/source", "bridge network"}, {"devices/interface/model", "type"},
    {"devices/interface/target", "dev"}, {"devices/interface/mtu", "size"},
    {"devices/interface/link", "state"}, {"devices/interface/rom", "enabled bar"},
    {"devices/interface/driver", "name queues rx_queue_size tx_queue_size"},
    {"devices/interface/bandwidth", "**"},
    {"devices/serial", "type=pty"}, {"devices/serial/target", "**"},
    {"devices/console", "type=pty"}, {"devices/console/target", "**"},
    {"devices/channel", "type=unix|spicevmc"}, {"devices/channel/target", "type=virtio name state"},
    {"devices/input", "type=tablet|mouse|keyboard bus"},
    {"devices/graphics", "type=vnc|spice autoport keymap listen"},
    {"devices/graphics/listen", "type=address|none address"},
    {"devices/graphics/image", "compression"},
    {"devices/video", ""}, {"devices/video/model", "type vram ram vgamem heads primary"},
    {"devices/sound", "model"}, {"devices/audio", "id type=none|spice"},
    {"devices/redirdev", "bus type=spicevmc"}, {"devices/hub", "type"},
    {"devices/memballoon", "model autodeflate freePageReporting"},
    {"devices/memballoon/stats", "period"},
    {"devices/rng", "model"}, {"devices/rng/rate", "*"},
    {"devices/rng/backend", "model=random|builtin"},
    {"devices/watchdog", "model action=reset|poweroff|shutdown|pause|none"},
    {"devices/panic", "model"},
    {"devices/tpm", "model"}, {"devices/tpm/backend", "type=emulator version"},
};
// clang-format on

// Cierzo changes only the first of each of these, and libvirt might use another.
constexpr std::string_view single_elements[] = {"name",
                                                "uuid",
                                                "metadata",
                                                "memory",
                                                "currentMemory",
                                                "vcpu",
                                                "on_poweroff",
                                                "on_crash",
                                                "os",
                                                "os/nvram",
                                                "os/loader",
                                                "devices",
                                                "devices/disk/driver",
                                                "devices/disk/source",
                                                "devices/interface/source",
                                                "cpu",
                                                "devices/video",
                                                "devices/video/model"};

// No host counts video memory. This is libvirt's default for QXL, and suffices for a 4K screen.
constexpr std::uint64_t video_kib_max = 65536;

// Stands for the UUID and the path of the disk, which only the host knows.
constexpr const char* unknown_value = "(chosen by the host)";

bool has_word(std::string_view words, std::string_view word, char separator) {
  const std::string around(1, separator);
  return (around + std::string(words) + around).find(around + std::string(word) + around) !=
             std::string::npos &&
         !word.contains(separator);
}

bool is_listed_attribute(std::string_view listed, pugi::xml_attribute attribute) {
  const std::string name = attribute.name();
  if (has_word(listed, name, ' ')) return true;
  const std::size_t at = (" " + std::string(listed)).find(" " + name + "=");
  if (at == std::string::npos) return false;
  const std::string_view values = listed.substr(at + name.size() + 1);
  return has_word(values.substr(0, values.find(' ')), attribute.value(), '|');
}

bool is_unset_or_loopback(pugi::xml_attribute address) {
  const std::string text = address.value();
  return !address || text == "localhost" || is_loopback_address(text);
}

bool is_firmware(std::string_view path) {
  return !path.contains("..") && !path.contains(unknown_value) &&
         (path.starts_with("/usr/share/OVMF/") || path.starts_with("/usr/share/ovmf/") ||
          path.starts_with("/usr/share/AAVMF/") || path.starts_with("/usr/share/edk2/"));
}

class AllowlistCheck {
 public:
  AllowlistCheck(xml_node domain, const TemplateAllowances& allowed) : allowed_(allowed) {
    check_children(domain, "");
  }

  HostUse found;

 private:
  void check_children(xml_node parent, const std::string& prefix) {
    for (const xml_node node : parent.children()) {
      if (node.type() != pugi::node_element) continue;
      const std::string path = prefix + node.name();
      if (path == "devices/interface") ++found.interfaces;
      auto row = allowlist.find(path);
      if (row == allowlist.end() && std::string_view(parent.parent().name()) == "devices")
        row = allowlist.find(std::string("devices/*/") + node.name());
      if (row == allowlist.end() || !is_allowed(node, path, row->second)) {
        report(node);
      } else if (row->second != "**") {
        if (path == "devices/disk/source" && node.attribute("file"))
          found.files.insert(value_of(node, "file"));
        if (path == "devices/interface/source" && node.attribute("bridge"))
          found.bridges.insert(value_of(node, "bridge"));
        check_children(node, path + "/");
      }
    }
  }

  [[nodiscard]] bool is_allowed(xml_node node, const std::string& path,
                                std::string_view attributes) const {
    if (node.previous_sibling(node.name()) && std::ranges::count(single_elements, path) > 0)
      return false;
    for (const pugi::xml_attribute attribute : node.attributes()) {
      if (!attributes.starts_with('*') && !is_listed_attribute(attributes, attribute)) return false;
      // Even a harmless attribute can decide which disk or interface Cierzo replaces.
      if (std::strstr(attribute.value(), unknown_value)) return false;
    }
    return has_allowed_values(node, path);
  }

  // Checks what the table cannot express.
  [[nodiscard]] bool has_allowed_values(xml_node node, const std::string& path) const {
    // libvirt joins the pieces of a text that a comment or CDATA has split.
    std::string text;
    for (const xml_node part : node.children()) text += part.value();
    if (path == "metadata") return printed(node.parent()).find(metadata_uri) == std::string::npos;
    if (path == "devices/graphics") return is_unset_or_loopback(node.attribute("listen"));
    if (path == "devices/graphics/listen") return is_unset_or_loopback(node.attribute("address"));
    if (path == "os/loader")
      return text.empty() || (is_firmware(text) && node.attribute("readonly"));
    if (path == "os/nvram")
      return !node.attribute("template") || is_firmware(node.attribute("template").value());
    if (path == "devices/emulator") {
      return node.first_child() == node.last_child() &&
             (text == "/usr/bin/qemu-system-x86_64" || text == "/usr/bin/qemu-system-aarch64");
    }
    if (path == "devices/video/model") {
      return std::ranges::all_of(std::array{"ram", "vram", "vgamem"}, [&](const char* name) {
        const std::string size = node.attribute(name).as_string("0");
        return manifests::parse_number<std::uint64_t>(size).value_or(UINT64_MAX) <= video_kib_max;
      });
    }
    if (path == "devices/rng/backend")
      return text.empty() || text == "/dev/urandom" || text == "/dev/random";
    // The default types use the host's network stack and the host's TPM.
    if (path == "devices/interface" || path == "devices/tpm/backend") return node.attribute("type");
    // The name becomes that of a socket.
    if (path == "devices/channel/target")
      return node.attribute("type") && !std::strchr(node.attribute("name").value(), '/');
    if (path == "devices/interface/source") {
      return !node.first_attribute() ||
             (has_value(node.parent(), "type", "bridge") &&
              allowed_.bridges.contains(node.attribute("bridge").value()));
    }
    if (path != "devices/disk/source" || !node.attribute("file")) return true;
    const xml_node disk = node.parent();
    return disk.child("readonly") && !has_value(disk.child("driver"), "type", "qcow2") &&
           allowed_.is_image && allowed_.is_image(node.attribute("file").value());
  }

  void report(xml_node node) {
    constexpr std::size_t shown_max = 200;
    pugi::xml_document copy;
    copy.append_copy(node).remove_attribute("passwd");  // The password of a console is a secret.
    std::string text = printed(copy);
    std::erase(text, '\n');
    if (text.size() > shown_max) text = text.substr(0, shown_max) + " ...";
    found.unlisted.push_back(text + " in <" + node.parent().name() + ">");
  }

  const TemplateAllowances& allowed_;
};

}  // namespace

HostUse check_template(const Instance& instance, const TemplateAllowances& allowed) {
  if (instance.domain_template.empty()) return {};
  pugi::xml_document document;
  const PlaceholderValues values = placeholder_values(instance, unknown_value, unknown_value);
  if (!parse_template(instance.domain_template, values, document).empty())
    return {{"a template that cannot be parsed"}};
  const xml_node domain = document.document_element();
  remove_original_settings(domain);
  set_size(domain, instance);
  // Cierzo replaces these. Without a guest network, the interface stays where it is.
  xml_node boot_disk = find_boot_disk_element(domain.child("devices"));
  for (const char* name : {"source", "auth", "encryption"}) remove_all(boot_disk, name);
  for (const char* name : {"type", "device"}) boot_disk.remove_attribute(name);
  if (!allowed.bridges.empty()) disconnect_only_interface(domain);
  return check_elements(domain, allowed);
}

HostUse check_elements(xml_node domain, const TemplateAllowances& allowed) {
  return AllowlistCheck(domain, allowed).found;
}

void disconnect_only_interface(xml_node domain) {
  const xml_node first = domain.child("devices").child("interface");
  if (first.next_sibling("interface")) return;
  for (const char* name : {"bridge", "network"}) first.child("source").remove_attribute(name);
}

}  // namespace cierzo
