// Quoting for /bin/sh. Pure.
#pragma once
#include <string>
#include <string_view>

namespace cierzo {

// Quotes the text as one shell word. Inside single quotes, only the quote needs an escape.
[[nodiscard]] inline std::string shell_quote(std::string_view text) {
  std::string out = "'";
  for (const char c : text) {
    if (c == '\'') {
      out += "'\\''";
    } else {
      out += c;
    }
  }
  return out + "'";
}

}  // namespace cierzo
