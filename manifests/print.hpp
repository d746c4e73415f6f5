// Prints declarations in either syntax. parse(print(x)) equals x for every result of `parse`,
// except that print_yaml groups the declarations by type, because a YAML key is unique.
#pragma once

#include <string>
#include <vector>

#include "manifests/value.hpp"

namespace cierzo::manifests {

[[nodiscard]] std::string print_puppet(const std::vector<Declaration>& declarations);
[[nodiscard]] std::string print_yaml(const std::vector<Declaration>& declarations);

// Prints a value as a YAML document in block style, with a final newline. It quotes every string
// that a YAML 1.1 or 1.2 parser could read as another type.
[[nodiscard]] std::string to_yaml(const Value& value);

}  // namespace cierzo::manifests
