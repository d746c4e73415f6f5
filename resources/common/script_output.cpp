#include "resources/common/script_output.hpp"

#include <algorithm>
#include <utility>

#include "resources/common/text.hpp"

namespace cierzo {
namespace {

constexpr std::string_view hidden_output = "(only operators see the output)";

// Returns where the output ends that the text begins with. Truncated output lacks its last mark.
std::size_t find_output_end(std::string_view text, bool ends_at_quote) {
  for (std::size_t at = 0; at < text.size(); ++at) {
    if (text.substr(at).starts_with(output_end)) return at + output_end.size();
    if (ends_at_quote && text[at] == '"') return at;
    if (ends_at_quote && text[at] == '\\') ++at;
  }
  return text.size();
}

std::string hide(std::string_view text, bool ends_at_quote) {
  std::string shown;
  for (std::size_t at = text.find(output_begin); at != text.npos; at = text.find(output_begin)) {
    shown.append(text.substr(0, at)).append(hidden_output);
    text.remove_prefix(at + find_output_end(text.substr(at), ends_at_quote));
  }
  return shown.append(text);
}

}  // namespace

std::string quote_output(std::string_view output) {
  if (output.empty()) return {};
  // Removing an escape sequence later could otherwise join the bytes of a mark.
  std::string line = strip_control_characters(output);
  std::ranges::replace(line, '\n', ' ');
  for (const auto& [mark, plain] : {std::pair(output_begin, "<"), std::pair(output_end, ">")}) {
    for (std::size_t at = line.find(mark); at != line.npos; at = line.find(mark, at))
      line.replace(at, mark.size(), plain);
  }
  return std::string(output_begin).append(line).append(output_end);
}

bool ends_within_output(std::string_view text) {
  const std::size_t begin = text.rfind(output_begin);
  return begin != text.npos && !text.substr(begin).contains(output_end);
}

std::string hide_output(std::string_view text) { return hide(text, false); }

std::string hide_output_in_strings(std::string_view text) { return hide(text, true); }

}  // namespace cierzo
