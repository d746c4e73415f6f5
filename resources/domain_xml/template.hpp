// Fills in and validates domain templates, which use ERB-style placeholders. Pure.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "manifests/diagnostic.hpp"
#include "resources/model/instance.hpp"

namespace cierzo {

// The placeholders have the form `<%= vm[:name] %>`. The keys are name, uuid, mem, ncpu, disk and
// mac.
using PlaceholderValues = std::map<std::string, std::string>;

[[nodiscard]] PlaceholderValues placeholder_values(const Instance& instance,
                                                   const std::string& uuid,
                                                   const std::string& disk);

// Inserts the values, escaped for XML. Throws std::invalid_argument for a placeholder that is
// unterminated or has no value.
[[nodiscard]] std::string fill_placeholders(const std::string& text,
                                            const PlaceholderValues& values);

// Returns all errors and warnings of a template, with positions in `file`. `where` names the
// attribute in the messages. It does not check whether libvirt accepts the content.
[[nodiscard]] std::vector<manifests::Diagnostic> template_errors(const std::string& text,
                                                                 const std::string& file,
                                                                 const std::string& where);

}  // namespace cierzo
