// Base64 with padding and without line breaks (RFC 4648), for inputs below 1 GiB. Pure.
#pragma once
#include <optional>
#include <string>
#include <string_view>

namespace cierzo {

[[nodiscard]] std::string encode_base64(std::string_view bytes);
// Returns none when the text is not Base64. White space is not allowed.
[[nodiscard]] std::optional<std::string> decode_base64(std::string_view text);

}  // namespace cierzo
