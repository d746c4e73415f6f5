#include "agent/ui/page.hpp"

#include <string_view>

#include "agent/ui/page_text.hpp"
#include "resources/common/digest.hpp"

namespace cierzo {
namespace {

unsigned digit(char c) { return static_cast<unsigned>(c <= '9' ? c - '0' : c - 'a' + 10); }

// Returns the CSP source 'sha256-...', with the digest in Base64.
std::string source_of(std::string_view text) {
  constexpr char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
  const std::string hex = sha256(text) + "00";  // Pads 32 bytes to a multiple of three.
  std::string out = "'sha256-";
  for (std::size_t i = 0; i < hex.size(); i += 3) {  // 12 bits make two characters.
    const unsigned bits = digit(hex[i]) << 8 | digit(hex[i + 1]) << 4 | digit(hex[i + 2]);
    out += letters[bits >> 6];
    out += letters[bits & 63];
  }
  out.back() = '=';
  return out + "'";
}

void put(std::string& text, std::string_view mark, std::string_view what) {
  text.replace(text.find(mark), mark.size(), what);
}

}  // namespace

const std::string& page() {
  static const std::string whole = [] {
    std::string text = page_text::html;
    put(text, "/* page.css */", page_text::css);
    put(text, "/* page.js */", page_text::js);
    return text;
  }();
  return whole;
}

const std::string& page_policy() {
  static const std::string policy =
      "default-src 'none'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; "
      "frame-ancestors 'none'; style-src " +
      source_of(page_text::css) + "; script-src " + source_of(page_text::js);
  return policy;
}

}  // namespace cierzo
