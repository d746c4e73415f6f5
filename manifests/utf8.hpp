// UTF-8 validation and encoding, on libutfcpp. Validation is strict: overlong forms, surrogates and
// code points beyond U+10FFFF are invalid. NUL is valid. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace cierzo::manifests {

// Returns the offset of the first byte that belongs to no valid character, or npos.
[[nodiscard]] std::size_t find_invalid_utf8(std::string_view bytes);
[[nodiscard]] bool is_utf8(std::string_view bytes);

// Replaces each byte that belongs to no valid character with one '?'.
[[nodiscard]] std::string replace_invalid_utf8(std::string_view bytes);

// True unless the byte continues a character.
[[nodiscard]] constexpr bool begins_character(char byte) { return (byte & 0xc0) != 0x80; }

// Returns the length in bytes of the first character, or 0 if it is invalid or missing.
[[nodiscard]] std::size_t utf8_length(std::string_view bytes);

// Returns 0 unless the text begins with a valid character.
[[nodiscard]] std::uint32_t first_code_point(std::string_view bytes);

// Appends one code point. Returns false, and appends nothing, for NUL and for an invalid one.
[[nodiscard]] bool append_utf8(std::string& text, unsigned long code_point);

}  // namespace cierzo::manifests
