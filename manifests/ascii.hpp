// Character classes and case conversion for ASCII, independent of the locale. Pure.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

namespace cierzo::manifests {

inline constexpr std::string_view decimal_digits = "0123456789", octal_digits = "01234567",
                                  hex_digits = "0123456789abcdefABCDEF";

[[nodiscard]] constexpr bool is_lower(char c) { return c >= 'a' && c <= 'z'; }
[[nodiscard]] constexpr bool is_upper(char c) { return c >= 'A' && c <= 'Z'; }
[[nodiscard]] constexpr bool is_digit(char c) { return c >= '0' && c <= '9'; }
[[nodiscard]] constexpr bool is_alnum(char c) { return is_lower(c) || is_upper(c) || is_digit(c); }
[[nodiscard]] constexpr bool is_word_character(char c) { return is_alnum(c) || c == '_'; }
[[nodiscard]] constexpr bool is_control(char c) { return (c & 0xe0) == 0 || c == 0x7f; }

// True if `text` is not empty and has only these characters.
[[nodiscard]] constexpr bool consists_of(std::string_view text, std::string_view characters) {
  return !text.empty() && text.find_first_not_of(characters) == text.npos;
}

// True if `text` is not empty and has only letters, digits and these further characters.
[[nodiscard]] constexpr bool is_alnum_or(std::string_view text, std::string_view further) {
  const auto is_allowed = [&](char c) { return is_alnum(c) || further.contains(c); };
  return !text.empty() && std::ranges::all_of(text, is_allowed);
}

// Puts a backslash before each of these characters.
[[nodiscard]] inline std::string backslash_escaped(std::string_view text,
                                                   std::string_view characters) {
  std::string out;
  for (const char c : text) {
    if (characters.contains(c)) out += '\\';
    out += c;
  }
  return out;
}

[[nodiscard]] inline std::string to_lowercase(std::string text) {
  for (char& c : text) {
    if (is_upper(c)) c = static_cast<char>(c - 'A' + 'a');
  }
  return text;
}

}  // namespace cierzo::manifests
