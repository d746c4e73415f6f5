// Turns a declaration of a manifest into a Resource. Pure.
#pragma once
#include <optional>
#include <vector>

#include "manifests/value.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

struct ResourceRead {
  std::optional<Resource> resource;  // Set only if there are no errors.
  std::vector<manifests::Diagnostic> diagnostics;
  Resource draft;  // The possibly invalid result. Use it only to find conflicts.
  Places places;
  // The resource's own type, if the manifest defines its roles or health checks (see roles_file and
  // checks_file).
  std::optional<Type> own_type;
};

// Validates a declaration against its type, reads its files and fills in defaults. It reports all
// errors that do not depend on the cluster. For an incomplete declaration it does not report
// missing attributes.
[[nodiscard]] ResourceRead read_resource(const manifests::Declaration& declaration,
                                         const Type& type, const FileReader& read_file);

}  // namespace cierzo
