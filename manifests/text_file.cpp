#include "manifests/text_file.hpp"

#include <algorithm>

#include "manifests/ascii.hpp"
#include "manifests/utf8.hpp"

namespace cierzo::manifests {

Position position_after(std::string_view before, const std::string& file) {
  const std::string_view line = before.substr(before.rfind('\n') + 1);
  return {file, static_cast<int>(std::ranges::count(before, '\n')) + 1,
          static_cast<int>(std::ranges::count_if(line, begins_character)) + 1};
}

std::string plain_text(std::string_view bytes) {
  while (bytes.starts_with(byte_order_mark)) bytes.remove_prefix(byte_order_mark.size());
  std::string text;
  text.reserve(bytes.size());
  for (const char byte : bytes) {
    while (byte == '\n' && text.ends_with('\r')) text.pop_back();
    text += byte;
  }
  return text;
}

std::expected<std::string, Diagnostic> decode_text(std::string_view bytes,
                                                   const std::string& file) {
  std::string text = plain_text(bytes);
  const auto refuse = [&](std::size_t at, const char* what, const char* expected) {
    return std::unexpected(
        error_at(position_after(std::string_view(text).substr(0, at), file), what, expected));
  };
  const std::size_t invalid = find_invalid_utf8(text), nul = text.find('\0');
  if (nul < invalid) return refuse(nul, "NUL byte", "the file must be text in UTF-8");
  if (invalid != text.npos) return refuse(invalid, "invalid UTF-8", "save the file as UTF-8");
  if (const std::size_t first = text.find('\r');
      first < text.size() - 1 && !text.empty() && !text.contains('\n'))
    return refuse(first, "CR as the line ends", "save the file with LF or CRLF");
  return text;
}

bool has_ending(std::string_view file_name, std::string_view ending) {
  return to_lowercase(std::string(file_name)).ends_with(ending);
}

}  // namespace cierzo::manifests
