// Text inside JSON, which is YAML as well.
#pragma once
#include <string>
#include <string_view>

namespace cierzo {

// A string of JSON with its quotes. Precondition: UTF-8.
[[nodiscard]] std::string json_string(std::string_view text);

}  // namespace cierzo
