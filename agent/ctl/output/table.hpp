// Rows as people read them: columns as wide as their widest cell, two spaces between, nothing after
// the last one. Pure.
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

// A row of one cell is a remark: it stands indented on a line of its own and widens no column.
using Row = std::vector<Cell>;

// Characters, as a terminal counts them.
[[nodiscard]] std::size_t width(std::string_view text);

// Of the longest line of table(), remarks left out.
[[nodiscard]] std::size_t table_width(const Row& heads, const std::vector<Row>& rows);

// With `colour`, by ANSI sequences that take no width.
[[nodiscard]] std::string table(const Row& heads, const std::vector<Row>& rows, bool color);

[[nodiscard]] std::string painted(const Cell& cell, bool color);

}  // namespace cierzo::ctl
