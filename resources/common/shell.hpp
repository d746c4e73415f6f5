// Texts for /bin/sh. Pure.
#pragma once
#include <string>
#include <string_view>

namespace cierzo {

// The same text as one word of the shell. Inside single quotes everything but the quote itself
// stands for itself.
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
