// Describes the JSON of the messages in api.proto as JSON Schema 2020-12. Pure.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "manifests/value.hpp"

namespace cierzo::api {

// The schemas of an OpenAPI document's `components`, by name.
using MessageSchemas = std::map<std::string, manifests::Value>;

// Adds the schema of a message, such as "StatusView", and those of the messages in it. Returns a
// reference to it, or null if api.proto has no such message. The schemas accept further fields.
[[nodiscard]] manifests::Value add_message_schema(std::string_view message, MessageSchemas& to);

// Returns whether `json` is that message, without a field or a word that the message lacks.
[[nodiscard]] bool is_json_of(std::string_view message, std::string_view json);

}  // namespace cierzo::api
