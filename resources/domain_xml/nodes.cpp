#include "resources/domain_xml/nodes.hpp"

#include <pugixml.hpp>
#include <sstream>
#include <string_view>

#include "resources/domain_xml/template.hpp"

namespace cierzo {

using pugi::xml_node;

xml_node child(xml_node parent, const char* name) {
  const xml_node found = parent.child(name);
  return found ? found : parent.append_child(name);
}

void set_text(xml_node parent, const char* name, const std::string& text) {
  xml_node node = child(parent, name);
  node.remove_children();
  node.append_child(pugi::node_pcdata).set_value(text.c_str());
}

void set_attribute(xml_node node, const char* name, const std::string& value) {
  pugi::xml_attribute attribute = node.attribute(name);
  if (!attribute) attribute = node.append_attribute(name);
  attribute.set_value(value.c_str());
}

xml_node add_child(xml_node parent, const char* name, XmlAttributes attributes) {
  const xml_node node = parent.append_child(name);
  for (const auto& [key, value] : attributes) set_attribute(node, key, value);
  return node;
}

std::string value_of(xml_node node, const char* name) { return node.attribute(name).value(); }

bool has_value(xml_node node, const char* name, std::string_view value) {
  return node.attribute(name).value() == value;
}

void remove_all(xml_node parent, const char* name) {
  while (parent.remove_child(name)) {
  }
}

bool is_emulated(xml_node domain) { return has_value(domain, "type", "qemu"); }

bool is_pc(xml_node domain) {
  const xml_node type = domain.child("os").child("type");
  const std::string_view arch = type.attribute("arch").as_string("x86_64");
  return (arch == "x86_64" || arch == "i686") && !has_value(type, "machine", "microvm");
}

void add_qemu_arguments(pugi::xml_node domain, std::initializer_list<std::string> words) {
  set_attribute(domain, "xmlns:qemu", "http://libvirt.org/schemas/domain/qemu/1.0");
  const pugi::xml_node arguments = child(domain, "qemu:commandline");
  for (const std::string& word : words) add_child(arguments, "qemu:arg", {{"value", word}});
}

pugi::xml_document parse_xml(const std::string& xml) {
  pugi::xml_document document;
  if (!document.load_buffer(xml.data(), xml.size(), pugi::parse_default, pugi::encoding_utf8))
    document.reset();
  return document;
}

std::string printed(xml_node node) {
  std::ostringstream text;
  node.print(text, "  ", pugi::format_indent | pugi::format_no_declaration);
  return text.str();
}

pugi::xml_node find_boot_disk_element(pugi::xml_node devices) {
  pugi::xml_node own;
  unsigned first = ~0U;
  for (pugi::xml_node disk : devices.children("disk")) {
    const std::string_view device = disk.attribute("device").value();
    if (!device.empty() && device != "disk" && device != "lun") continue;
    const unsigned order = disk.child("boot").attribute("order").as_uint(~0U);
    if (own && order >= first) continue;
    own = disk;
    first = order;
  }
  return own;
}

void set_backing_chain(xml_node disk, const std::vector<BackingFile>& chain) {
  xml_node layer = disk.append_child("backingStore");
  for (const BackingFile& file : chain) {
    set_attribute(layer, "type", "file");
    add_child(layer, "format", {{"type", file.format}});
    add_child(layer, "source", {{"file", file.path}});
    layer = layer.append_child("backingStore");
  }
}

void convert_to_block_device(xml_node disk) {
  set_attribute(disk, "type", "block");
  disk.child("source").attribute("file").set_name("dev");
}

bool is_volume_disk(xml_node disk, const std::string& name, const Volume& volume) {
  return volume.target.empty() ? volume_serial(name, volume) == disk.child_value("serial")
                               : has_value(disk.child("target"), "dev", volume.target);
}

xml_node find_interface(xml_node devices, const std::string& mac) {
  for (const xml_node interface : devices.children("interface")) {
    if (!mac.empty() && has_value(interface.child("mac"), "address", mac)) return interface;
  }
  return {};
}

bool is_nested_too_deeply(xml_node root) {
  struct Walker : pugi::xml_tree_walker {
    bool for_each(xml_node& /*node*/) override { return depth() < 32; }
  } walker;
  return !root.traverse(walker);
}

bool load_template(const Instance& instance, pugi::xml_document& document) {
  if (instance.domain_template.empty()) return false;
  // The UUID and the path of a local disk differ for each VM.
  const std::string& name = instance.name.value;
  const PlaceholderValues values = placeholder_values(
      instance, "UUID-of-" + name,
      storage_traits(instance.disk).managed ? "disks/" + name + ".qcow2" : instance.image);
  return parse_template(instance.domain_template, values, document).empty();
}

std::uint64_t page_size_kib(xml_node page) {
  const std::uint64_t size = page.attribute("size").as_ullong();
  switch (page.attribute("unit").as_string("k")[0] | 0x20) {  // In lower case.
    case 'b':
      return size >> 10;
    case 'm':
      return size << 10;
    case 'g':
      return size << 20;
    default:
      return size;
  }
}

std::string uuid_from_digest(std::string hex) {
  hex[12] = '5';
  hex[16] = "89ab"[(hex[16] <= '9' ? hex[16] - '0' : hex[16] - 'a' + 10) & 3];
  return hex.substr(0, 8) + "-" + hex.substr(8, 4) + "-" + hex.substr(12, 4) + "-" +
         hex.substr(16, 4) + "-" + hex.substr(20, 12);
}

}  // namespace cierzo
