// Converts a value of a manifest to the text of a type's attribute. Pure.
#pragma once

#include <optional>
#include <string>

#include "manifests/value.hpp"
#include "resources/model/type.hpp"

namespace cierzo {

// What a value must be, for messages: "a string", "a whole number from 1 to 65535".
[[nodiscard]] std::string expected_of(const AttributeType& attribute);

// A scalar as text: "80", "true"; strings as they are. None for arrays, hashes and undef.
[[nodiscard]] std::optional<std::string> scalar_text(const manifests::Value& value);

// A value as the text of that attribute; a list has one element a line. None where the value is of
// another kind or out of its range. "80" in quotes is a number too, as in Puppet.
[[nodiscard]] std::optional<std::string> attribute_text(const manifests::Value& value,
                                                        const AttributeType& attribute);

// The message for a value that attribute_text() rejects. It does not quote a secret.
[[nodiscard]] std::string invalid_value(const manifests::Value& value,
                                        const AttributeType& attribute);

}  // namespace cierzo
