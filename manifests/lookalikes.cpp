#include "manifests/lookalikes.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <cstdint>
#include <ranges>

#include "manifests/utf8.hpp"

namespace cierzo::manifests {
namespace {

// Spaces other than U+0020, and marks without a width.
bool is_hidden(std::uint32_t code) {
  return code == 0xa0 || code == 0xad || (code >= 0x2000 && code <= 0x200f) ||
         (code >= 0x2028 && code <= 0x202f) || code == 0x205f || code == 0x2060 || code == 0x3000 ||
         code == 0xfeff;
}

std::string describe_hidden(std::string_view rest) {
  const std::uint32_t code = first_code_point(rest);
  return is_hidden(code) ? fmt::format("hidden space U+{:04X}", code) : "";
}

}  // namespace

std::string reveal_hidden_characters(std::string_view text) {
  std::string shown;
  while (!text.empty()) {
    const std::size_t length = std::max<std::size_t>(1, utf8_length(text));
    const std::uint32_t code = first_code_point(text);
    shown += is_hidden(code) ? fmt::format("<U+{:04X}>", code) : text.substr(0, length);
    text.remove_prefix(length);
  }
  return shown;
}

std::string describe_lookalike_around(std::string_view text) {
  if (const std::uint32_t code = first_code_point(text); code >= 0x2018 && code <= 0x201f)
    return "curly quotes";
  if (std::string first = describe_hidden(text); !first.empty()) return first;
  const auto last = std::ranges::find_last_if(text, begins_character);
  return describe_hidden({last.begin(), last.end()});
}

std::string describe_lookalike_in(std::string_view name) {
  for (const std::size_t at : std::views::iota(0UZ, name.size())) {
    if (std::string hidden = describe_hidden(name.substr(at)); !hidden.empty()) return hidden;
  }
  return describe_lookalike_around(name);
}

}  // namespace cierzo::manifests
