#include "resources/domain_xml/templates/grants.hpp"

#include <algorithm>
#include <pugixml.hpp>
#include <stdexcept>

#include "manifests/ascii.hpp"
#include "resources/common/digest.hpp"
#include "resources/domain_xml/ceph.hpp"
#include "resources/domain_xml/devices/disk_caches.hpp"
#include "resources/domain_xml/port_filter.hpp"

// Each remove_own_*() takes out of the tree what Cierzo adds beyond the allowlist, if it has the
// expected values. The allowlist then refuses whatever is left of those elements.
namespace cierzo {
namespace {

using pugi::xml_node;

// These texts are a stored format.
const std::string file_grant = "file ", bridge_grant = "bridge ";
std::string template_grant(const Instance& instance) {
  return "template " + sha256(instance.domain_template);
}

// True for an element that has these attributes, and nothing else.
bool is_exactly(xml_node node, const char* name, XmlAttributes attributes) {
  pugi::xml_document expected;
  return printed(node) == printed(add_child(expected, name, attributes));
}

void remove_exactly(xml_node parent, const char* name, XmlAttributes attributes) {
  if (is_exactly(parent.child(name), name, attributes)) parent.remove_child(name);
}

bool has_only_text(xml_node node, const std::string& text) {
  return node.first_child() == node.last_child() && node.child_value() == text;
}

// `expected` is a <disk> with the medium's type, format, source and backing chain.
void remove_own_medium(xml_node devices, xml_node expected) {
  for (xml_node disk : devices.children("disk")) {
    const auto has_same = [&](const char* name) {
      return printed(disk.child(name)) == printed(expected.child(name));
    };
    if (!has_same("source") || !has_same("backingStore") || !has_same("readonly") ||
        !has_value(disk, "type", value_of(expected, "type")) ||
        !has_value(disk.child("driver"), "type", value_of(expected.child("driver"), "type"))) {
      continue;
    }
    for (const char* name : {"source", "backingStore"}) disk.remove_child(name);
    disk.remove_attribute("type");
    disk.child("driver").remove_attribute("rerror_policy");
    return;
  }
}

void remove_own_disks(xml_node devices, const DomainInput& input) {
  pugi::xml_document expected;
  const auto expect = [&](const std::string& path, const std::string& format) {
    const xml_node disk = add_child(expected, "disk", {{"type", "file"}});
    add_child(disk, "driver", {{"type", format}});
    add_child(disk, "source", {{"file", path}});
    return disk;
  };
  const auto complete = [&](xml_node disk, const std::vector<BackingFile>& chain) {
    input.ceph ? convert_to_rbd(disk, *input.ceph) : set_backing_chain(disk, chain);
  };
  complete(expect(input.disk_path, input.disk_format), input.backing);
  if (input.is_block_device) convert_to_block_device(expected.first_child());
  for (const VolumeDisk& volume : input.volumes) complete(expect(volume.path, volume.format), {});
  expect(input.seed_path, "raw").append_child("readonly");
  for (const std::string& path : input.cdroms) expect(path, "raw").append_child("readonly");
  for (const xml_node disk : expected.children()) remove_own_medium(devices, disk);
}

void remove_own_kernel(xml_node os, const DirectKernel& kernel) {
  if (has_only_text(os.child("kernel"), kernel.kernel)) os.remove_child("kernel");
  if (has_only_text(os.child("initrd"), kernel.initrd)) os.remove_child("initrd");
  os.remove_child("cmdline");  // Only the guest reads it.
}

void remove_own_connections(xml_node devices, const DomainInput& input, XmlKind kind) {
  for (const BridgePort& port : tagged_ports(input)) {
    const xml_node interface = find_interface(devices, port.mac);
    if (has_value(interface, "type", "ethernet")) set_attribute(interface, "type", "bridge");
  }
  for (xml_node interface : devices.children("interface")) {
    if (std::ranges::any_of(input.attachments, &Attachment::open_vswitch))
      remove_exactly(interface, "virtualport", {{"type", "openvswitch"}});
    if (kind == XmlKind::sandbox && has_value(interface, "type", "ethernet"))
      set_attribute(interface, "type", "bridge");
  }
  // A host without a network for the VM leaves the choice to the template.
  if (input.attachments.empty()) disconnect_only_interface(devices.parent());
}

bool is_own_qemu_option(const std::string& option, std::string_view value,
                        const DomainInput& input) {
  const auto is_size_after = [&](std::string_view prefix) {
    return value.starts_with(prefix) &&
           manifests::consists_of(value.substr(prefix.size()), "0123456789K");
  };
  return (option == "-object" && is_size_after("memory-backend-ram,id=padded.ram,size=")) ||
         (option == "-machine" && value == "memory-backend=padded.ram") ||
         (option == "-m" && is_size_after("")) ||
         (option == "-global" && value == "scsi-hd.max_unmap_size=0") ||
         (option == "-qmp" && value == "unix:" + input.firmware_monitor + ",server=on,wait=off");
}

void remove_own_qemu_options(xml_node domain, const DomainInput& input) {
  std::vector<std::string> words;
  for (const xml_node word : domain.child("qemu:commandline").children()) {
    words.push_back(value_of(word, "value"));
    if (!is_exactly(word, "qemu:arg", {{"value", words.back()}})) return;
  }
  for (std::size_t i = 0; i < words.size(); i += 2) {
    if (i + 1 == words.size() || !is_own_qemu_option(words[i], words[i + 1], input)) return;
  }
  domain.remove_child("qemu:commandline");
}

void remove_own_qemu_properties(xml_node domain) {
  const auto is_foreign = [](xml_node node) {
    static const std::set<std::string> harmless = {"addr", "bus", "device_id", "max_unmap_size",
                                                   "port"};
    const std::string element = node.name(), name = value_of(node, "name");
    if (element != "qemu:property") return element != "qemu:device" && element != "qemu:frontend";
    return name == "driver" ? !has_value(node, "value", "usb-bot") : !harmless.contains(name);
  };
  if (!domain.child("qemu:override").find_node(is_foreign)) domain.remove_child("qemu:override");
}

TemplateAllowances granted_allowances(const DomainInput& input) {
  const Grants& grants = input.instance.grants;
  TemplateAllowances allowed{
      [&grants](const std::string& path) { return grants.contains(file_grant + path); }};
  for (const Attachment& attachment : input.attachments) allowed.bridges.insert(attachment.bridge);
  for (const std::string& grant : grants) {
    if (grant.starts_with(bridge_grant)) allowed.bridges.insert(grant.substr(bridge_grant.size()));
  }
  return allowed;
}

// Cierzo prints no declaration, DTD or comment, and libvirt's parser might read one differently.
bool parse_plain_domain(const std::string& xml, pugi::xml_document& document) {
  const auto is_special = [](xml_node node) {
    return node.type() != pugi::node_element && node.type() != pugi::node_pcdata &&
           node.type() != pugi::node_cdata;
  };
  return xml.starts_with("<domain") &&
         document.load_buffer(xml.data(), xml.size(), pugi::parse_full, pugi::encoding_utf8) &&
         document.first_child() == document.last_child() && !document.find_node(is_special);
}

// Returns the first element that the VM must not have, or an empty string.
std::string find_ungranted(const std::string& xml, const DomainInput& input, XmlKind kind) {
  pugi::xml_document document;
  if (!parse_plain_domain(xml, document)) return "XML that is not one plain <domain>";
  const xml_node domain = document.document_element();
  const xml_node os = domain.child("os"), devices = domain.child("devices");
  if (os.child("nvram") && !has_only_text(os.child("nvram"), input.nvram_path))
    return "another file in <nvram>";
  if (input.kernel) remove_own_kernel(os, *input.kernel);
  remove_metadata_caches(devices);
  remove_own_disks(devices, input);
  remove_own_connections(devices, input, kind);
  remove_own_qemu_options(domain, input);
  remove_own_qemu_properties(domain);
  remove_exactly(devices.child("serial"), "log", {{"file", input.console_log}, {"append", "off"}});
  remove_exactly(devices.child("graphics"), "listen", {{"type", "socket"}});
  domain.child("metadata").remove_child((std::string(metadata_prefix) + ":instance").c_str());
  const HostUse use = check_elements(domain, granted_allowances(input));
  return use.unlisted.empty() ? "" : use.unlisted.front();
}

}  // namespace

Grants needed_grants(const Instance& instance, const TemplateAllowances& allowed) {
  const HostUse use = check_template(instance, allowed);
  if (!use.unlisted.empty()) return {template_grant(instance)};
  Grants grants;
  for (const std::string& path : use.files) grants.insert(file_grant + path);
  for (const std::string& bridge : use.bridges) grants.insert(bridge_grant + bridge);
  return grants;
}

void require_granted_host_access(const std::string& xml, const DomainInput& input, XmlKind kind) {
  const Instance& instance = input.instance;
  if (instance.grants.contains(template_grant(instance))) return;
  const std::string element = find_ungranted(
      kind == XmlKind::device ? "<domain><devices>" + xml + "</devices></domain>" : xml, input,
      kind);
  if (element.empty()) return;
  throw std::invalid_argument(instance.name.value + " has no grant for " + element +
                              "; ask an admin to review the vm_domain of " +
                              instance.resource.value + ", and to apply it again");
}

}  // namespace cierzo
