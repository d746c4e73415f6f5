// Generates the JSON Schema of YAML manifests from the parser's tables, for editors. Pure.
#pragma once

#include <map>
#include <string>

#include "manifests/value.hpp"
#include "resources/model/type.hpp"

namespace cierzo {

// Returns a JSON Schema 2020-12 that accepts every valid manifest of these types. It finds unknown
// names, wrong shapes and wrong choices. Only the parser checks formats and relations.
[[nodiscard]] manifests::Value manifest_schema(const std::map<std::string, Type>& types);

}  // namespace cierzo
