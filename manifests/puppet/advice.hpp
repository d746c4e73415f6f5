// Error texts for unsupported Puppet syntax. Each function looks at the text where parsing failed,
// and returns advice or an empty string.
#pragma once

#include <string_view>

namespace cierzo::manifests {

// For the word that starts a statement: class, node, include, if, notice.
[[nodiscard]] std::string_view keyword_advice(std::string_view word);

// For the text after the name that starts a statement: f(, T[, T <|
[[nodiscard]] std::string_view statement_advice(std::string_view rest);

// For the text after a complete value: an operator, selector, index or call.
[[nodiscard]] std::string_view operator_advice(std::string_view rest);

// For the text in place of a value: a heredoc, parenthesis or regular expression.
[[nodiscard]] std::string_view value_advice(std::string_view rest);

// For the text in place of '=>': a colon, a hyphen in a name, or +>.
[[nodiscard]] std::string_view arrow_advice(std::string_view rest);

// For the text in place of an attribute name: a quoted or capitalized name.
[[nodiscard]] std::string_view name_advice(std::string_view rest);

}  // namespace cierzo::manifests
