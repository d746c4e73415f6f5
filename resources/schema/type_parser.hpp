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
  std::string name;  // What it calls itself, also where it cannot be used; empty: nothing readable.
  std::optional<Type> type;  // Only where there is no error among the diagnostics.
  std::vector<manifests::Diagnostic> diagnostics;
};

// Reads a type from its files. `origin` is the folder, for messages. Unknown keys, unknown roles,
// cycles of `after` and missing scripts are mistakes, all reported at once.
[[nodiscard]] TypeRead read_type(const std::map<std::string, std::string>& files,
                                 const std::string& origin);

}  // namespace cierzo
