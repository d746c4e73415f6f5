// Fills in and validates domain templates, which use ERB-style placeholders. Pure.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "manifests/diagnostic.hpp"
#include "resources/model/instance.hpp"

namespace pugi {
class xml_document;
}  // namespace pugi

namespace cierzo {

// The placeholders have the form `<%= vm[:name] %>`. The keys are name, uuid, mem, ncpu, disk and
// mac.
using PlaceholderValues = std::map<std::string, std::string>;

[[nodiscard]] PlaceholderValues placeholder_values(const Instance& instance,
                                                   const std::string& uuid,
                                                   const std::string& disk);

// Parses the text as UTF-8, and then inserts the values into the attributes and texts of the tree.
// The parser never sees a value, so a template has the same elements for every VM and on every
// host. Returns why the template is unusable, or an empty string.
[[nodiscard]] std::string parse_template(const std::string& text, const PlaceholderValues& values,
                                         pugi::xml_document& document);

// Returns all errors and warnings of a template, with positions in `file`. `where` names the
// attribute in the messages. It does not check whether libvirt accepts the content.
[[nodiscard]] std::vector<manifests::Diagnostic> template_errors(const std::string& text,
                                                                 const std::string& file,
                                                                 const std::string& where);

}  // namespace cierzo
