// Marks the output of a script inside a message, so that it can be hidden from readers wherever the
// message ends up. Masking the known secrets is not enough: a script may print others, or encode
// them. Pure. (docs/design/SECURITY.md, "Script output")
#pragma once
#include <string>
#include <string_view>

namespace cierzo {

inline constexpr std::string_view output_begin = "‹", output_end = "›";

// Returns the output on one line between the two marks, or an empty string if there is none.
[[nodiscard]] std::string quote_output(std::string_view output);

// True if the text ends within such output, because it was truncated.
[[nodiscard]] bool ends_within_output(std::string_view text);

// Replaces all marked output with a note.
[[nodiscard]] std::string hide_output(std::string_view text);
// The same for the strings of a JSON text, or the labels of Prometheus metrics.
[[nodiscard]] std::string hide_output_in_strings(std::string_view text);

}  // namespace cierzo
