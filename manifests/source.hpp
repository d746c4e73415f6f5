// Validates the text of a file, and converts byte offsets to lines and columns.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "manifests/diagnostic.hpp"

namespace cierzo::manifests {

class Source {
 public:
  Source(std::string_view bytes, std::string file);

  // Returns the result of decode_text(). It is empty if there is a defect.
  [[nodiscard]] std::string_view text() const { return text_; }

  // Returns the position of a byte, clamped to the end. It is fast even if the file is one line.
  [[nodiscard]] Position at(std::size_t offset) const;
  [[nodiscard]] Position whole_file() const { return Position{file_, 0, 0}; }

  // Returns an error if the text is too long, or that of decode_text().
  [[nodiscard]] const std::optional<Diagnostic>& defect() const { return defect_; }

 private:
  [[nodiscard]] std::size_t characters_before(std::size_t offset) const;

  std::string text_;
  std::string file_;
  std::optional<Diagnostic> defect_;
  std::vector<std::size_t> lines_{};       // The offset of each line's first byte.
  std::vector<std::size_t> characters_{};  // The number of characters before each block.
};

// Describes the first token of `rest` for a message: "'head'", "'}'", "end of file".
[[nodiscard]] std::string token_shown(std::string_view rest);

}  // namespace cierzo::manifests
