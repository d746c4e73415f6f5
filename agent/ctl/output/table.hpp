// Formats tables. Each column is as wide as its widest cell, and columns are two spaces apart.
// Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace cierzo::ctl {

enum class Paint { plain, good, busy, bad, faint };

struct Cell {
  std::string text;
  Paint paint = Paint::plain;
};

// A row of one cell is a remark. It is indented on its own line and widens no column.
using Row = std::vector<Cell>;

// Returns the number of characters in UTF-8 text.
[[nodiscard]] std::size_t width(std::string_view text);

// Returns the width of the longest line of table(), ignoring remarks.
[[nodiscard]] std::size_t table_width(const Row& headers, const std::vector<Row>& rows);

// With `color`, cells are colored with ANSI escape sequences.
[[nodiscard]] std::string table(const Row& headers, const std::vector<Row>& rows,
                                bool color = false);

[[nodiscard]] std::string colorize(const Cell& cell, bool color);

}  // namespace cierzo::ctl
