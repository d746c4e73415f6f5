// Converts a value of a manifest to the text of a type's attribute. Pure.
#pragma once

#include <optional>
#include <string>

#include "manifests/value.hpp"
#include "resources/model/type.hpp"

namespace cierzo {

// Describes the valid values for a message: "a string", "an integer from 1 to 65535".
[[nodiscard]] std::string expected_of(const AttributeType& attribute);

// Converts a scalar to text. Returns none for arrays, hashes and undef.
[[nodiscard]] std::optional<std::string> scalar_text(const manifests::Value& value);

// Converts a value to the attribute's text, with one line per list element. Returns none if the
// kind or range is wrong. As in Puppet, a quoted "80" counts as a number.
[[nodiscard]] std::optional<std::string> attribute_text(const manifests::Value& value,
                                                        const AttributeType& attribute);

// The message for a value that attribute_text() rejects. It does not quote a secret.
[[nodiscard]] std::string invalid_value(const manifests::Value& value,
                                        const AttributeType& attribute);

}  // namespace cierzo
