#include "manifests/yaml_scanner_gaps.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "manifests/number.hpp"
#include "manifests/utf8.hpp"

namespace cierzo::manifests {
namespace {

// yaml-cpp decodes the escapes \_ (U+00A0) and \N (U+0085) as single bytes. This converts them to
// UTF-8. They are the only invalid bytes that a scalar can contain.
std::string with_latin_escapes_fixed(std::string_view text) {
  std::string fixed;
  while (!text.empty()) {
    const std::size_t length = utf8_length(text);
    if (length == 0) (void)append_utf8(fixed, static_cast<unsigned char>(text[0]));
    fixed += text.substr(0, length);
    text.remove_prefix(std::max<std::size_t>(1, length));
  }
  return fixed;
}

// JSON writes a character beyond U+FFFF as two escapes, such as \ud83d\ude00, which yaml-cpp
// refuses. Their backslashes are therefore replaced with a byte that UTF-8 never has, which keeps
// all positions.
constexpr char hidden_backslash = '\xc0';
constexpr std::size_t surrogate_pair_length = 12;

// Returns the character of the surrogate pair at the start of the text, or none.
std::optional<unsigned> read_surrogate_pair(std::string_view text, char backslash) {
  if (text.size() < surrogate_pair_length) return std::nullopt;
  const auto bits_of = [&](std::size_t at, unsigned first) -> std::optional<unsigned> {
    const unsigned unit = parse_number<unsigned>(text.substr(at + 2, 4), 16).value_or(0);
    if (text[at] != backslash || text[at + 1] != 'u' || (unit & 0xfc00U) != first)
      return std::nullopt;
    return unit - first;
  };
  const auto high = bits_of(0, 0xd800), low = bits_of(surrogate_pair_length / 2, 0xdc00);
  return high && low ? std::optional(0x10000 + (*high << 10) + *low) : std::nullopt;
}

std::string hide_surrogate_pairs(std::string text) {
  for (std::size_t at = 0; (at = text.find('\\', at)) != text.npos; at += 2) {
    if (read_surrogate_pair(std::string_view(text).substr(at), '\\'))
      text[at] = text[at + surrogate_pair_length / 2] = hidden_backslash;
  }
  return text;
}

// Decodes the hidden pairs of a scalar. Without escapes, they become the text that they were.
std::string restore_surrogate_pairs(std::string_view text, bool has_escapes) {
  std::string restored;
  while (!text.empty()) {
    const bool is_hidden = text[0] == hidden_backslash;
    const auto character =
        is_hidden && has_escapes ? read_surrogate_pair(text, hidden_backslash) : std::nullopt;
    if (!character || !append_utf8(restored, *character)) restored += is_hidden ? '\\' : text[0];
    text.remove_prefix(character ? surrogate_pair_length : 1);
  }
  return restored;
}

// In brackets, the scanner takes every '?' for the indicator of a key, also that of /health?full=1.
constexpr char hidden_question_mark = '\xc1';

// An indicator is followed by white space, and is the first token of its line, entry or value.
bool is_key_indicator(std::string_view text, std::size_t at) {
  if (at + 1 < text.size() && !std::string_view(" \t\n").contains(text[at + 1])) return false;
  const std::size_t before = text.substr(0, at).find_last_not_of(" \t");
  return before == text.npos || std::string_view("\n[{,-:?").contains(text[before]);
}

}  // namespace

std::string hide_from_scanner(std::string text) {
  for (std::size_t at = 0; (at = text.find('?', at)) != text.npos; ++at) {
    if (!is_key_indicator(text, at)) text[at] = hidden_question_mark;
  }
  return hide_surrogate_pairs(std::move(text));
}

std::string restore_scalar(std::string_view scanned, bool has_escapes) {
  std::string text = restore_surrogate_pairs(scanned, has_escapes);
  std::ranges::replace(text, hidden_question_mark, '?');
  return with_latin_escapes_fixed(text);
}

std::string without_idle_tabs(std::string text, bool after_spaces) {
  for (std::size_t begin = 0; begin < text.size();) {
    const std::size_t first = std::min(text.find_first_not_of(" \t", begin), text.size());
    const bool is_blank = first == text.size() || text[first] == '\n';
    if (text[begin] == '\t' ? is_blank || text[first] == '#' : is_blank && after_spaces)
      text.replace(begin, first - begin, first - begin, ' ');
    begin = std::min(text.find('\n', first), text.size()) + 1;
  }
  return text;
}

}  // namespace cierzo::manifests
