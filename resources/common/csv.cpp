#include "resources/common/csv.hpp"

#include <algorithm>

#include "manifests/ascii.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

// Appends what is between the quote at `at` and its partner. Returns the byte after that, or npos.
std::size_t read_quoted(std::string_view table, std::size_t at, std::string& text) {
  for (++at; at < table.size(); ++at) {
    if (table[at] == '"' && !table.substr(++at).starts_with('"')) return at;
    text += table[at];
  }
  return table.npos;
}

}  // namespace

CsvField CsvRow::field(std::size_t column) const {
  if (column < fields.size()) return fields[column];
  return {.offset = fields.empty() ? 0 : fields.front().offset};
}

std::size_t find_csv_row(std::string_view table, std::size_t at) {
  while (at < table.size()) {
    // A spreadsheet exports an empty row as a line of separators.
    const std::size_t first = table.find_first_not_of(" \t,;\"", at);
    if (first == table.npos) break;
    if (table[first] != '\n' && table[first] != '#') return at;
    at = std::min(table.find('\n', first), table.size()) + 1;
  }
  return table.size();
}

std::string_view find_csv_separator(std::string_view table, std::size_t at) {
  std::size_t best = csv_separators.npos;
  for (bool is_quoted = false; at < table.size() && table[at] != '\n'; ++at) {
    is_quoted = is_quoted != (table[at] == '"');
    if (!is_quoted) best = std::min(best, csv_separators.find(table[at]));
  }
  return best == csv_separators.npos ? csv_separators : csv_separators.substr(best, 1);
}

CsvRow read_csv_row(std::string_view table, std::size_t at, std::string_view separators) {
  const std::string ends = std::string(separators) + "\n";
  const auto skip_to = [&](std::size_t found) { return std::min(found, table.size()); };
  CsvRow row;
  do {
    at = skip_to(table.find_first_not_of(' ', at));
    CsvField& field = row.fields.emplace_back(CsvField{.offset = at});
    const bool is_quoted = table.substr(at).starts_with('"');
    const std::size_t rest = is_quoted ? read_quoted(table, at, field.text) : at;
    at = skip_to(table.find_first_of(ends, rest));
    const std::string_view plain = table.substr(skip_to(rest), at - skip_to(rest));
    // Text after the closing quote means that this quote belongs to a later field.
    if (is_quoted && (rest == table.npos || !trimmed(plain).empty()))
      row.open_quote = std::min(row.open_quote, field.offset);
    field.text = trimmed(field.text.append(plain));
  } while (at < table.size() && table[at++] != '\n');
  while (!row.fields.empty() && row.fields.back().text.empty()) row.fields.pop_back();
  row.end = at;
  return row;
}

std::string column_name(const CsvField& heading) {
  std::string name = manifests::to_lowercase(heading.text);
  std::erase_if(name, [](char c) { return c == ' ' || c == '_' || c == '-'; });
  return name;
}

std::string csv_field(const std::string& text) {
  if (text.find_first_of(",;\"") == text.npos) return text;
  std::string out = "\"";
  for (const char c : text) out.append(c == '"' ? 2 : 1, c);
  return out + "\"";
}

}  // namespace cierzo
