// Quotes strings for JSON. The result is also valid YAML.
#pragma once
#include <string>
#include <string_view>

namespace cierzo {

// Returns the quoted and escaped string. `text` must be UTF-8.
[[nodiscard]] std::string json_string(std::string_view text);

}  // namespace cierzo
