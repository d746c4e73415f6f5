// Helpers for editing a domain's XML. Only this directory uses them.
#pragma once
#include <string>

namespace pugi {
class xml_node;
}

namespace cierzo {

// Returns the first child of that name, and creates it if there is none.
pugi::xml_node child(pugi::xml_node parent, const char* name);
// Replaces the content of that child with the text.
void set_text(pugi::xml_node parent, const char* name, const std::string& text);
void set_attribute(pugi::xml_node node, const char* name, const std::string& value);
void remove_all(pugi::xml_node parent, const char* name);

// The node as indented text, without an XML declaration.
std::string printed(pugi::xml_node node);

// The boot disk, which the instance's disk replaces: the first in the boot order or, without one,
// the first that is no CD-ROM or floppy. A null node when there is none.
pugi::xml_node own_disk(pugi::xml_node devices);

// Makes a version 5 UUID from the hexadecimal digits of a SHA-256 digest.
std::string uuid_from_digest(std::string hex);

}  // namespace cierzo
