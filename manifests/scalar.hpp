// Parses one unquoted scalar of either syntax.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "manifests/value.hpp"

namespace cierzo::manifests {

struct Scalar {
  Value value{};
  std::string error{};  // Empty if the scalar is valid.
};

// Parses a plain YAML scalar. yaml_value() in yaml_tree.hpp describes the rules.
[[nodiscard]] Value read_plain_scalar(std::string_view text);

// Parses the value of a boolean setting in any file: true, yes or on, and false, no or off, in
// either case.
[[nodiscard]] std::optional<bool> parse_boolean(std::string_view text);

// Parses a Puppet number with an optional minus: 12, 0x1f, 017 (octal), 1.5, 1e-3. Other text that
// starts with a digit, such as 10.0.0.1, is an error.
[[nodiscard]] Scalar read_puppet_number(std::string_view text);

// Parses true, false, undef or a bare word, which is a string. Reserved words and invalid bare
// words, such as node1.example.org, are errors.
[[nodiscard]] Scalar read_puppet_word(std::string_view text);

}  // namespace cierzo::manifests
