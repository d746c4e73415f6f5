// Generates the Puppet module: for each type, a Puppet type and a provider that only list its roles
// and attributes. Their behavior is in cierzo.rb. (docs/design/RESOURCES.md, "Puppet")
#pragma once

#include <map>
#include <string>
#include <vector>

#include "resources/model/type.hpp"

namespace cierzo::puppet {

struct Module {
  std::map<std::string, std::string> files;  // By their path in the module's directory.
  std::vector<std::string> types;            // The names of the Puppet types.
  std::vector<std::string> warnings;         // For each name that Puppet cannot use as it is.
};

// The providers pass each of `type_directories` to agentctl with --types. Pure.
[[nodiscard]] Module generate_module(const std::map<std::string, Type>& types,
                                     const std::vector<std::string>& type_directories);

// Creates or updates the module in `directory`, and removes the generated files of other types. It
// refuses a directory that has files but no generated module. Returns an error, or an empty string.
[[nodiscard]] std::string write_module(const Module& generated, const std::string& directory);

}  // namespace cierzo::puppet
