// Test helpers that parse manifests against the built-in types.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "resources/model/resource.hpp"

namespace cierzo::test {

// A built-in type, from resources/types.
const Type& built_in(const std::string& name);

// The result of parsing a manifest with one declaration.
struct Read {
  std::optional<Resource> resource;
  std::vector<std::string> messages;  // The formatted diagnostics.
  std::optional<Type> own_type;
};
// `files` has the content of the files that the manifest names.
Read read_manifest(const std::string& text, const std::string& file_name,
                   const std::map<std::string, std::string>& files = {});

}  // namespace cierzo::test
