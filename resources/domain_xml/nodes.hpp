// Helpers for editing a domain's XML. Only this directory uses them.
#pragma once
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "resources/model/image.hpp"
#include "resources/model/instance.hpp"

namespace pugi {
class xml_document;
class xml_node;
}  // namespace pugi

namespace cierzo {

// Returns the first child of that name, and creates it if there is none.
pugi::xml_node child(pugi::xml_node parent, const char* name);
// Replaces the content of that child with the text.
void set_text(pugi::xml_node parent, const char* name, const std::string& text);
void set_attribute(pugi::xml_node node, const char* name, const std::string& value);
using XmlAttributes = std::initializer_list<std::pair<const char*, std::string>>;
// Adds a last child with these attributes, and returns it.
pugi::xml_node add_child(pugi::xml_node parent, const char* name, XmlAttributes attributes);
std::string value_of(pugi::xml_node node, const char* name);                    // An attribute.
bool has_value(pugi::xml_node node, const char* name, std::string_view value);  // An attribute.
void remove_all(pugi::xml_node parent, const char* name);

// True for a Q35 or i440FX machine.
bool is_pc(pugi::xml_node domain);
// True if QEMU emulates the CPUs of the domain, instead of using KVM.
bool is_emulated(pugi::xml_node domain);
// Appends words to the command line that libvirt gives QEMU.
void add_qemu_arguments(pugi::xml_node domain, std::initializer_list<std::string> words);

// Returns an empty document if the XML is malformed.
pugi::xml_document parse_xml(const std::string& xml);
// The node as indented text, without an XML declaration.
std::string printed(pugi::xml_node node);

// The boot disk, which the instance's disk replaces: the first in the boot order or, without one,
// the first that is no CD-ROM or floppy. A null node when there is none.
pugi::xml_node find_boot_disk_element(pugi::xml_node devices);

// Names every file below a disk and ends the chain, so that libvirt reads no header to find them.
void set_backing_chain(pugi::xml_node disk, const std::vector<BackingFile>& chain);

// Makes a disk whose source is a file name the block device with that path.
void convert_to_block_device(pugi::xml_node disk);

// True if the disk of a running domain is that volume.
[[nodiscard]] bool is_volume_disk(pugi::xml_node disk, const std::string& name,
                                  const Volume& volume);

// Returns the first interface with that MAC address, or a null node.
pugi::xml_node find_interface(pugi::xml_node devices, const std::string& mac);

// True if the XML exceeds the nesting limit. Printing indents each element by its depth, so a deep
// template would fill the memory.
[[nodiscard]] bool is_nested_too_deeply(pugi::xml_node root);

// Parses the instance's template, with placeholders for the values that only its host knows.
// Returns false if there is none or it is invalid.
bool load_template(const Instance& instance, pugi::xml_document& document);

// Returns the size of a <page> of <hugepages>; 0 for a null node.
std::uint64_t page_size_kib(pugi::xml_node page);

// Makes a version 5 UUID from the hexadecimal digits of a SHA-256 digest.
std::string uuid_from_digest(std::string hex);

}  // namespace cierzo
