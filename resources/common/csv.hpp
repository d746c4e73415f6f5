// Reads the rows of a table as spreadsheets save it (RFC 4180), for rosters and traces. The text
// comes from decode_text(). Pure.
#pragma once
#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace cierzo {

inline constexpr std::string_view csv_separators = "\t;,";

struct CsvField {
  std::string text{};      // Without its quotes and the spaces around it.
  std::size_t offset = 0;  // The byte of the table at which it begins.
};

struct CsvRow {
  std::vector<CsvField> fields{};                   // Without the empty ones at the end.
  std::size_t end = 0;                              // The byte after the row and its line break.
  std::size_t open_quote = std::string_view::npos;  // The byte of a quote that is not closed.

  // Returns an empty field for a column that the row lacks.
  [[nodiscard]] CsvField field(std::size_t column) const;
};

// Returns the start of the next row from `at` on that is neither empty nor a comment (#), or the
// size of the table if there is none.
[[nodiscard]] std::size_t find_csv_row(std::string_view table, std::size_t at);

// Returns the first of csv_separators that the line at `at` has outside quotes, or else all of
// them. A file with semicolons or tabs does not quote its commas.
[[nodiscard]] std::string_view find_csv_separator(std::string_view table, std::size_t at);

[[nodiscard]] CsvRow read_csv_row(std::string_view table, std::size_t at,
                                  std::string_view separators);

// Returns "firstname" for "First Name" and "first_name".
[[nodiscard]] std::string column_name(const CsvField& heading);

// Adds quotes if the text needs them.
[[nodiscard]] std::string csv_field(const std::string& text);

}  // namespace cierzo
