#include "resources/schema/attributes.hpp"

#include <algorithm>

#include "manifests/join.hpp"
#include "manifests/number.hpp"
#include "resources/desired/secrets.hpp"

namespace cierzo {

using manifests::Value;

std::string expected_of(const AttributeType& attribute) {
  switch (attribute.kind) {
    case AttributeKind::string:
      if (attribute.choices.empty()) return "a string";
      return "one of " + manifests::join(attribute.choices, ", ");
    case AttributeKind::integer: {
      std::string text = "an integer";
      if (attribute.least) text += " from " + std::to_string(*attribute.least);
      if (attribute.most) text += " to " + std::to_string(*attribute.most);
      return text;
    }
    case AttributeKind::boolean:
      return "true or false";
    case AttributeKind::strings:
      return "a list of strings";
  }
  return {};
}

std::optional<std::string> scalar_text(const Value& value) {
  if (value.is_null() || value.is_collection()) return std::nullopt;
  return to_line(value, {"", "", manifests::verbatim, manifests::verbatim});
}

std::optional<std::string> attribute_text(const Value& value, const AttributeType& attribute) {
  if (attribute.secret && scalar_text(value) == stored_secret) return stored_secret;
  const AttributeKind kind = attribute.kind;
  if (kind == AttributeKind::strings) {
    const auto* array = value.get<manifests::Array>();
    if (!array) return scalar_text(value);  // A scalar counts as a list of one.
    std::string text;
    for (const Value& element : *array) {
      const auto line = scalar_text(element);
      if (!line || line->find('\n') != std::string::npos) return std::nullopt;
      text += (text.empty() ? "" : "\n") + *line;
    }
    return text;
  }
  const auto text = scalar_text(value);
  if (!text) return std::nullopt;
  if (kind == AttributeKind::boolean && *text != "true" && *text != "false") return std::nullopt;
  if (kind == AttributeKind::integer) {
    const bool negative = text->starts_with('-');
    const auto number =
        manifests::parse_integer(std::string_view(*text).substr(negative ? 1 : 0), 10, negative);
    if (!number || (attribute.least && *number < *attribute.least) ||
        (attribute.most && *number > *attribute.most)) {
      return std::nullopt;
    }
    return std::to_string(*number);
  }
  const auto& choices = attribute.choices;
  if (!choices.empty() && std::ranges::count(choices, *text) == 0) return std::nullopt;
  return text;
}

std::string invalid_value(const Value& value, const AttributeType& attribute) {
  return "must be " + expected_of(attribute) + (attribute.secret ? "" : ", got " + shown(value));
}

}  // namespace cierzo
