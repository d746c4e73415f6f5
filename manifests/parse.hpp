// Parses the text of a manifest into declarations. It reads no files, knows no types and does not
// throw. After an error it continues at the next attribute or resource, and it returns all errors
// in text order. Pure.
//
// Both syntaxes reject invalid UTF-8, NUL, more than text_max bytes, nesting beyond
// value_nesting_max, invalid names, and duplicate attributes, keys or resources.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "manifests/diagnostic.hpp"
#include "manifests/value.hpp"

namespace cierzo::manifests {

struct Parsed {
  std::vector<Declaration> declarations{};  // Partial unless ok() is true.
  std::vector<Diagnostic> diagnostics{};

  [[nodiscard]] bool ok() const { return !has_errors(diagnostics); }
};

enum class Syntax { puppet, yaml };

// Decides by the extension (.pp, .yaml, .yml), or else by the text.
[[nodiscard]] Syntax syntax_of(std::string_view text, std::string_view file_name);

// `file_name` is only used in positions and diagnostics.
[[nodiscard]] Parsed parse(std::string_view text, std::string file_name);
[[nodiscard]] Parsed parse_puppet(std::string_view text, std::string file_name);
[[nodiscard]] Parsed parse_yaml(std::string_view text, std::string file_name);

}  // namespace cierzo::manifests
