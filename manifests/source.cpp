#include "manifests/source.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "manifests/ascii.hpp"
#include "manifests/text_file.hpp"
#include "manifests/utf8.hpp"

namespace cierzo::manifests {

namespace {

constexpr std::size_t block_size = 256;
constexpr std::size_t token_shown_max = 40;

}  // namespace

Source::Source(std::string_view bytes, std::string file) : file_(std::move(file)) {
  if (bytes.size() > text_max) {
    defect_ = error_at(whole_file(), "file too large",
                       fmt::format("at most {} bytes, got {}", text_max, bytes.size()));
  } else if (auto text = decode_text(bytes, file_)) {
    text_ = std::move(*text);
  } else {
    defect_ = std::move(text.error());
  }
  lines_.push_back(0);
  std::size_t characters = 0;
  for (std::size_t i = 0; i < text_.size(); ++i) {
    if (i % block_size == 0) characters_.push_back(characters);
    if (begins_character(text_[i])) ++characters;
    if (text_[i] == '\n') lines_.push_back(i + 1);
  }
}

std::size_t Source::characters_before(std::size_t offset) const {
  const std::size_t block = offset / block_size;
  if (block >= characters_.size()) {  // The end of a full last block, or an empty text.
    return characters_.empty() ? 0 : characters_before(offset - 1) + 1;
  }
  const auto begin = text_.begin() + static_cast<std::ptrdiff_t>(block * block_size);
  const auto end = text_.begin() + static_cast<std::ptrdiff_t>(offset);
  const auto more = std::count_if(begin, end, begins_character);
  return characters_[block] + static_cast<std::size_t>(more);
}

Position Source::at(std::size_t offset) const {
  offset = std::min(offset, text_.size());
  const auto next = std::upper_bound(lines_.begin(), lines_.end(), offset);
  const std::size_t line = static_cast<std::size_t>(next - lines_.begin());
  const std::size_t column = characters_before(offset) - characters_before(lines_[line - 1]) + 1;
  return Position{file_, static_cast<int>(line), static_cast<int>(column)};
}

std::string token_shown(std::string_view rest) {
  if (rest.empty()) return "end of file";
  for (const std::string_view pair : {"=>", "->", "~>", "+>", "==", "<|", "@@", "/*"}) {
    if (rest.substr(0, 2) == pair) return "'" + std::string(pair) + "'";
  }
  std::size_t end = 0;
  while (end < rest.size() && end < token_shown_max && is_word_character(rest[end])) ++end;
  if (end == 0) end = std::max<std::size_t>(1, utf8_length(rest));
  if (rest[0] == '\n' || rest[0] == '\r') return "end of line";
  if (is_control(rest[0])) return rest[0] == '\t' ? "tab" : "control character";
  if (rest[0] == '\'') return "\"'\"";
  return "'" + std::string(rest.substr(0, end)) + "'";
}

}  // namespace cierzo::manifests
