// Turns a declaration of a manifest into a Resource. Pure.
#pragma once
#include <optional>
#include <vector>

#include "manifests/value.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

struct ResourceRead {
  std::optional<Resource> resource;  // Only where there is no error among the diagnostics.
  std::vector<manifests::Diagnostic> diagnostics;
  Resource draft;  // What could be read in any case: to be compared with others, never to be used.
  Places places;
  // The type that it is of, where its roles are written in the manifest (Type::roles_in_manifest):
  // of this resource alone. None: the one that it was read against.
  std::optional<Type> own_type;
};

// Checks a declaration against its type (the one it names), reads its files, fills in defaults.
// Everything that is wrong in the manifest by itself is found here, all at once, with positions.
// What is missing in a declaration that is not complete is no mistake.
[[nodiscard]] ResourceRead read_resource(const manifests::Declaration& declaration,
                                         const Type& type, const FileReader& read_file);

}  // namespace cierzo
