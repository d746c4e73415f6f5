// Rewrites the valid YAML that yaml-cpp's scanner refuses or misreads. Each rewrite keeps the
// offset of every byte, so that positions stay true. Pure.
#pragma once

#include <string>
#include <string_view>

namespace cierzo::manifests {

// Replaces the characters that the scanner would misread with bytes that UTF-8 never has.
[[nodiscard]] std::string hide_from_scanner(std::string text);

// Returns the text of a scalar that the scanner has read from the result of hide_from_scanner().
// `has_escapes` is true if it is in double quotes.
[[nodiscard]] std::string restore_scalar(std::string_view scanned, bool has_escapes);

// Replaces the tabs of blank lines and of comments that begin with a tab with spaces. A line that
// begins with a space can be content of a block scalar, so it changes only with `after_spaces`.
[[nodiscard]] std::string without_idle_tabs(std::string text, bool after_spaces);

}  // namespace cierzo::manifests
