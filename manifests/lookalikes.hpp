// Finds the characters that a word processor or a web page puts in the place of spaces and quotes.
// They look right in an editor, so a message has to name them. Pure.
#pragma once

#include <string>
#include <string_view>

namespace cierzo::manifests {

// Replaces each hidden character, such as a no-break space, with its code: "<U+00A0>".
[[nodiscard]] std::string reveal_hidden_characters(std::string_view text);

// Describes the curly quote at the start of a text, or the hidden character at its start or end.
// The result is empty if there is none, and quotes nothing else of the text.
[[nodiscard]] std::string describe_lookalike_around(std::string_view text);

// The same for a name, which has a hidden character nowhere.
[[nodiscard]] std::string describe_lookalike_in(std::string_view name);

}  // namespace cierzo::manifests
