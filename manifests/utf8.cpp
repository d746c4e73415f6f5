#include "manifests/utf8.hpp"

#include <utf8.h>

#include <algorithm>

namespace cierzo::manifests {

std::size_t find_invalid_utf8(std::string_view bytes) { return utf8::find_invalid(bytes); }

bool is_utf8(std::string_view bytes) { return utf8::is_valid(bytes); }

// utf8::replace_invalid is not used, because it replaces a whole broken sequence with one mark.
std::string replace_invalid_utf8(std::string_view bytes) {
  std::string text(bytes);
  for (auto at = text.begin(); (at = utf8::find_invalid(at, text.end())) != text.end();) *at = '?';
  return text;
}

std::size_t utf8_length(std::string_view bytes) {
  for (std::size_t length = 1; length <= std::min<std::size_t>(4, bytes.size()); ++length) {
    if (is_utf8(bytes.substr(0, length))) return length;
  }
  return 0;
}

std::uint32_t first_code_point(std::string_view bytes) {
  return utf8_length(bytes) == 0 ? 0 : utf8::peek_next(bytes.begin(), bytes.end());
}

bool append_utf8(std::string& text, unsigned long code_point) {
  const bool is_surrogate = code_point >= 0xd800 && code_point <= 0xdfff;
  if (code_point == 0 || code_point > 0x10ffff || is_surrogate) return false;
  utf8::append(static_cast<char32_t>(code_point), text);
  return true;
}

}  // namespace cierzo::manifests
