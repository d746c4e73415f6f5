// Turns the files of a type's directory into a Type. Pure.
#pragma once
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "manifests/diagnostic.hpp"
#include "resources/model/type.hpp"

namespace cierzo {

struct TypeRead {
  std::string name;          // Also set for an invalid type, if the name is readable.
  std::optional<Type> type;  // Set only if there are no errors.
  std::vector<manifests::Diagnostic> diagnostics;
};

// Parses and validates a type, and reports all errors at once. `origin` is its directory, for
// messages. The catalog may hold a type with a typo such as a key without a value, and that must
// stay readable.
[[nodiscard]] TypeRead read_type(const std::map<std::string, std::string>& files,
                                 const std::string& origin,
                                 manifests::Severity typos = manifests::Severity::warning);

}  // namespace cierzo
