#include "resources/lab/roster_file.hpp"

#include <algorithm>
#include <initializer_list>
#include <optional>

#include "manifests/ascii.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

constexpr std::size_t no_column = std::string_view::npos;
constexpr int title_rows_max = 5;

struct Header {
  std::string_view separators;
  CsvRow row;
  std::size_t user = no_column, name = no_column, first = no_column, last = no_column,
              key = no_column;
};

// Returns the column with the first of these names that the row has.
std::size_t find_column(const CsvRow& row, std::initializer_list<std::string_view> names) {
  for (const std::string_view name : names) {
    const auto found = std::ranges::find(row.fields, name, column_name);
    if (found != row.fields.end()) return static_cast<std::size_t>(found - row.fields.begin());
  }
  return no_column;
}

Header read_header(std::string_view text, std::size_t at) {
  const std::string_view separators = find_csv_separator(text, at);
  const CsvRow row = read_csv_row(text, at, separators);
  return {separators,
          row,
          find_column(row, {"user", "username", "login", "loginname", "loginid", "sisloginid",
                            "accountname", "netid", "usuario"}),
          find_column(row, {"fullname", "displayname", "realname", "name", "studentname", "nombre",
                            "nombrecompleto"}),
          find_column(row, {"firstname", "first", "givenname", "forename"}),
          find_column(row, {"lastname", "last", "surname", "familyname"}),
          find_column(row, {"sshkey", "sshpublickey", "publickey", "pubkey", "key"})};
}

// True if the field has only words of column names, as "E-Mail Address" or "student_id" do.
bool is_column_name(const CsvField& field) {
  static constexpr std::string_view words[] = {
      "account", "address", "display", "email", "first",       "full",   "id",   "key",
      "last",    "login",   "mail",    "name",  "participant", "public", "real", "seat",
      "ssh",     "student", "surname", "uid",   "user",        "nombre"};
  std::string rest = column_name(field);
  do {
    const auto word =
        std::ranges::find_if(words, [&](auto candidate) { return rest.starts_with(candidate); });
    if (word == std::end(words)) return false;
    rest.erase(0, word->size());
  } while (!rest.empty() && rest != "s");
  return true;
}

std::string_view line_at(std::string_view text, std::size_t at) {
  return text.substr(at, text.find('\n', at) - at);
}

// "Key" and "User" are also surnames, so they make a header only together with another sign.
bool is_header(const Header& header, std::string_view text, std::size_t at) {
  const CsvField first = header.row.field(0), second = header.row.field(1);
  const std::size_t next = find_csv_row(text, header.row.end);
  if (header.user == 0 || header.name == 0 || header.name == 1) return true;
  if (is_column_name(first) && is_column_name(second) && column_name(first) != column_name(second))
    return true;
  if (header.user != no_column)
    return is_column_name(first) || !parse_roster_line(line_at(text, at)).error.empty();
  return header.key == 1 &&
         resembles_ssh_key(read_csv_row(text, next, header.separators).field(1).text);
}

// A spreadsheet can have a title above its header, which is one field or no valid seat.
std::optional<Header> find_header(std::string_view text) {
  std::size_t at = find_csv_row(text, 0);
  for (int above = 0; above <= title_rows_max && at < text.size(); ++above) {
    Header header = read_header(text, at);
    const bool has_columns = header.row.fields.size() > 1;
    if (is_header(header, text, at) && (above == 0 || (has_columns && header.user != no_column)))
      return header;
    const RosterLine line = parse_roster_line(line_at(text, at));
    if (line.error.empty() && (has_columns || is_plain_login(line.seat.user))) break;
    at = find_csv_row(text, header.row.end);
  }
  return std::nullopt;
}

RosterLine read_seat(const Header& header, const CsvRow& row) {
  if (row.open_quote != no_column) return {{}, "a quote is not closed", row.open_quote};
  const std::size_t user = header.user == no_column ? 0 : header.user;
  const bool has_parts =
      header.last != no_column && column_name(header.row.field(header.name)) != "fullname";
  const std::size_t named =
      header.name == no_column ? find_column(header.row, {"student", "participant"}) : header.name;
  CsvField name = named == user ? CsvField{} : row.field(named);
  if (header.first != no_column && (has_parts || name.text.empty())) name = row.field(header.first);
  if (has_parts) name.text = trimmed(name.text + " " + row.field(header.last).text);
  // A line can leave out the name, and a column of keys can have any heading.
  const auto found = std::ranges::find_if(row.fields, resembles_ssh_key, &CsvField::text);
  const CsvField key = found == row.fields.end() ? row.field(header.key) : *found;
  if (resembles_ssh_key(name.text)) name = {};
  if (row.fields.size() > header.row.fields.size() && row.fields.back().offset != key.offset &&
      header.row.fields.size() > 1) {
    return {{},
            "the line has more fields than the header; put a name with a comma in quotes",
            row.fields.back().offset};
  }
  return make_seat(row.field(user), name, key);
}

// Returns why the first column may not have the logins, or null.
const char* find_doubt(const std::optional<Header>& header, const std::vector<RosterLine>& lines) {
  const auto is_capitalized = [](const RosterLine& line) {
    return !line.seat.user.empty() && manifests::is_upper(line.seat.user.front());
  };
  if (!header) {
    return lines.size() > 1 && lines.front().error.empty() && is_capitalized(lines.front()) &&
                   std::ranges::count_if(lines, is_capitalized) == 1
               ? "this line can be a header or a user; begin with a header whose column of logins "
                 "is named `user`"
               : nullptr;
  }
  if (header->user != no_column) return nullptr;
  const std::size_t other = find_column(header->row, {"uid", "userid", "account"});
  const auto is_unusual = [](const RosterLine& line) {
    return line.error.empty() && !is_plain_login(line.seat.user);
  };
  const bool has_names_first =
      header->first == 0 || header->last == 0 || (header->name == 0 && header->last != no_column);
  return other != 0 &&
                 (has_names_first || other != no_column || std::ranges::any_of(lines, is_unusual))
             ? "the header has no column of user names; name that column `user`"
             : nullptr;
}

// True for a seat that could also be column names, such as "student" or "alumno,correo".
bool resembles_header(const Seat& seat) {
  return seat.ssh_key.empty() &&
         (manifests::is_upper(seat.user.front()) || is_column_name({seat.user}) ||
          is_column_name({seat.full_name}) ||
          manifests::consists_of(seat.full_name, "abcdefghijklmnopqrstuvwxyz_- "));
}

}  // namespace

RosterFile read_roster_file(std::string_view text) {
  if (const std::size_t key = text.find("PRIVATE KEY"); key != text.npos)  // Errors would quote it.
    return {{{{}, parse_roster_line("PRIVATE KEY").error, text.rfind('\n', key) + 1}}};
  const std::optional<Header> header = find_header(text);
  RosterFile file{.warning_offset = find_csv_row(text, 0)};
  const bool has_columns = header && header->row.fields.size() > 1;
  for (std::size_t at = header ? header->row.end : 0;
       (at = find_csv_row(text, at)) < text.size();) {
    const CsvRow row = has_columns ? read_csv_row(text, at, header->separators) : CsvRow{};
    // A line with other separators than the header can still have the columns in the usual order.
    if (row.fields.size() > 1 || (has_columns && header->user != no_column && header->user > 0)) {
      file.lines.push_back(read_seat(*header, row));
      at = row.end;
    } else {
      file.lines.emplace_back(parse_roster_line(line_at(text, at))).offset += at;
      at += line_at(text, at).size();
    }
  }
  if (const char* doubt = find_doubt(header, file.lines))
    return {{{{}, doubt, file.warning_offset}}};
  if (header && !has_columns) {
    file.warning = "this line is taken for a header, not a user";
  } else if (!header && !file.lines.empty() && file.lines.front().error.empty() &&
             resembles_header(file.lines.front().seat)) {
    file.warning = "'" + file.lines.front().seat.user +
                   "' gets a seat; if this line is a header, start it with #";
  }
  return file;
}

}  // namespace cierzo
