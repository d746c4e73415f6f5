#include "resources/common/text.hpp"

#include <algorithm>
#include <sstream>
#include <vector>

#include "manifests/ascii.hpp"
#include "manifests/utf8.hpp"
#include "resources/common/script_output.hpp"

namespace cierzo {
namespace {

std::string cut(std::string_view line) {
  if (line.size() <= brief_line_bytes) return std::string(line);
  std::size_t end = brief_line_bytes;
  // Do not split a UTF-8 character.
  while (end > 0 && (static_cast<unsigned char>(line[end]) & 0xc0) == 0x80) --end;
  line = line.substr(0, end);
  return std::string(line).append("...").append(ends_within_output(line) ? output_end : "");
}

// Returns the end of the escape sequence that starts at `at`.
std::size_t sequence_end(std::string_view text, std::size_t at) {
  constexpr char bell = '\a', escape = '\x1b';
  std::size_t end = at + 1;
  if (end >= text.size()) return end;
  if (text[end] == ']') {  // An OSC sequence, such as a title, ends with BEL or ESC \.
    while (end < text.size() && text[end] != bell && text[end] != escape) ++end;
    return std::min(text.size(), end + (end < text.size() && text[end] == escape ? 2 : 1));
  }
  if (text[end] != '[') return end + 1;
  for (++end; end < text.size(); ++end) {
    if (text[end] >= '@' && text[end] <= '~') return end + 1;
  }
  return end;
}

// `character` is one valid UTF-8 character.
bool controls_terminal(std::string_view character) {
  return (manifests::is_control(character[0]) && character != "\n" && character != "\t") ||
         (character >= "\xc2\x80" && character <= "\xc2\x9f") ||
         (character >= "\xe2\x80\xaa" && character <= "\xe2\x80\xae") ||
         (character >= "\xe2\x81\xa6" && character <= "\xe2\x81\xa9");
}

}  // namespace

std::string strip_control_characters(std::string_view bytes) {
  std::string out;
  for (std::size_t at = 0; at < bytes.size();) {
    if (bytes[at] == '\x1b') {
      at = sequence_end(bytes, at);
      continue;
    }
    const std::string_view character = bytes.substr(at, manifests::utf8_length(bytes.substr(at)));
    if (character.empty()) {
      out += '?';
    } else if (!controls_terminal(character)) {
      out += character;
    }
    at += std::max<std::size_t>(character.size(), 1);
  }
  return out;
}

std::string brief(std::string_view text) {
  std::vector<std::string_view> lines;  // In reverse order.
  while (!text.empty() && lines.size() < brief_lines) {
    const std::size_t end = text.find_last_not_of("\n\r\t ");
    if (end == std::string_view::npos) break;
    const std::size_t before = text.find_last_of('\n', end);
    const std::size_t begin = before == std::string_view::npos ? 0 : before + 1;
    lines.push_back(text.substr(begin, end + 1 - begin));
    text = text.substr(0, begin);
  }
  std::string out;
  for (auto line = lines.rbegin(); line != lines.rend(); ++line) {
    out += (out.empty() ? "" : " | ") + cut(*line);
  }
  return out;
}

std::string redact(std::string text, const std::string& secret) {
  constexpr std::string_view hidden = "***";
  if (secret.empty()) return text;
  // The search continues after the replacement, since a secret may consist of asterisks.
  for (std::size_t at = text.find(secret); at != text.npos;
       at = text.find(secret, at + hidden.size())) {
    text.replace(at, secret.size(), hidden);
  }
  return text;
}

std::string redact_lines(std::string text, const std::vector<Secret>& secrets) {
  constexpr std::size_t line_bytes_min = 4;
  std::vector<std::string> lines;
  for (const Secret& secret : secrets) {
    std::istringstream stream(secret.reveal());
    for (std::string line; std::getline(stream, line);) {
      const std::string_view content = trimmed(line, " \t\r");
      if (content.size() >= line_bytes_min) lines.emplace_back(content);
    }
  }
  std::ranges::sort(lines, std::greater(), &std::string::size);  // One may contain another.
  for (const std::string& line : lines) text = redact(std::move(text), line);
  return text;
}

std::string_view trimmed(std::string_view text, std::string_view blanks) {
  text.remove_prefix(std::min(text.find_first_not_of(blanks), text.size()));
  return text.substr(0, text.find_last_not_of(blanks) + 1);
}

std::string format_duration(Duration duration) {
  using namespace std::chrono;
  const auto whole = ceil<seconds>(duration);
  if (whole < minutes(2)) return std::to_string(whole.count()) + " s";
  if (whole < hours(2)) return std::to_string(ceil<minutes>(whole).count()) + " min";
  return std::to_string(ceil<hours>(whole).count()) + " h";
}

}  // namespace cierzo
