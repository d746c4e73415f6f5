// Errors and warnings about manifests, types, image sidecars and the agent's configuration. Parsers
// collect all diagnostics and return them instead of throwing at the first one.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "manifests/value.hpp"

namespace cierzo::manifests {

enum class Severity { error, warning };  // A warning does not reject the input.

struct Diagnostic {
  Position at{};
  std::string what{};                   // The subject: "web.app.replicas", "unexpected '='".
  std::string expected{};               // The explanation, if any: "must be at least 1, got 0".
  std::string nearest{};                // The known name that was probably meant, or empty.
  std::vector<std::string> accepted{};  // The valid names, if they are shown.
  Severity severity{Severity::error};
};

// Returns "file:line:column", or only the file if the line is 0.
[[nodiscard]] std::string to_string(const Position& at);

// Returns one line without a newline, and omits the parts that are empty:
// file:line:column: [warning: ]what[: expected][; did you mean 'nearest'?][ (accepted: a, b)]
[[nodiscard]] std::string to_string(const Diagnostic& diagnostic);

[[nodiscard]] Diagnostic error_at(Position at, std::string what, std::string expected = {});
[[nodiscard]] Diagnostic warning(Position at, std::string what, std::string expected = {});

// The error for a name of more than name_max bytes. `kind` is a noun such as "title".
[[nodiscard]] Diagnostic name_too_long(Position at, std::string_view kind, std::string_view name);

// The error for a name that is not in `known`. It suggests the nearest name, and lists all of them
// if there are few.
[[nodiscard]] Diagnostic unknown_name(Position at, std::string what, std::string_view name,
                                      std::vector<std::string> known, std::string expected);

// True if any diagnostic is an error.
[[nodiscard]] bool has_errors(const std::vector<Diagnostic>& diagnostics);

// Sorts by file, line and column, and keeps the first diagnostics_max, so that a garbage file
// cannot flood the output. A final notice gives the number of dropped diagnostics.
inline constexpr std::size_t diagnostics_max = 100;
void sort_and_truncate(std::vector<Diagnostic>& diagnostics);

}  // namespace cierzo::manifests
