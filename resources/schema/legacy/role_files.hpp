// Reads the attributes of the thesis' older manifests: `ip_file` and `img_file`, which are YAML
// files that map each role to its addresses and images, and `domain`, the old name of `vm_domain`.
// Pure.
#pragma once

#include <array>
#include <string_view>
#include <vector>

#include "manifests/diagnostic.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

// A type's own attribute or role of one of these names takes precedence.
inline constexpr std::array<std::string_view, 3> legacy_attributes = {"ip_file", "img_file",
                                                                      "domain"};

// Returns the declaration with roles and `vm_domain` in place of the older attributes. After an
// error, the result is marked as incomplete, so that its roles are not also reported as missing.
[[nodiscard]] manifests::Declaration replace_legacy_attributes(
    manifests::Declaration declaration, const Type& type, const FileReader& read_file,
    std::vector<manifests::Diagnostic>& diagnostics);

}  // namespace cierzo
