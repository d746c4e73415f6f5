#include "resources/lab/roster.hpp"

#include <algorithm>
#include <ranges>

#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "manifests/value.hpp"
#include "resources/common/base64.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

constexpr std::size_t full_name_max = 100, ssh_key_max = 4096;

// Accounts that most images have. The login script refuses any other system account.
constexpr std::string_view system_users[] = {
    "root", "daemon", "bin",  "sys",   "sync",   "games", "man",      "lp",    "mail",
    "news", "uucp",   "list", "proxy", "backup", "sshd",  "www-data", "nobody"};

bool starts_like_key(std::string_view text) {
  return text.starts_with("ssh-") || text.starts_with("ecdsa-") || text.starts_with("sk-ssh-") ||
         text.starts_with("sk-ecdsa-");
}

std::string user_error(const std::string& user) {
  const std::string got = manifests::shown(manifests::Value{user, {}});
  if (!manifests::is_alnum_or(user, ".-_") || !manifests::is_alnum(user.front()) ||
      !manifests::is_alnum(user.back()) || account_of(user).size() > seat_name_max) {
    return "invalid user name " + got +
           "; use at most 32 letters and digits of ASCII, with . - or _ between them";
  }
  if (std::ranges::count(system_users, user) == 0) return {};
  return got + " is a system account; choose another user name";
}

// The Base64 text of every OpenSSH key starts with the length and the name of its type.
bool is_public_key(std::string_view key) {
  const std::size_t space = key.find(' ');
  if (space == key.npos || key.size() > ssh_key_max) return false;
  const std::string_view rest = trimmed(key.substr(space));
  const auto bytes = decode_base64(rest.substr(0, rest.find(' ')));
  return bytes && bytes->size() > space + 32 && bytes->compare(4, space, key, 0, space) == 0 &&
         std::ranges::none_of(key, manifests::is_control);
}

}  // namespace

bool resembles_ssh_key(std::string_view field) {
  return starts_like_key(field) || field.contains(" AAAA");
}

RosterLine make_seat(const CsvField& user, const CsvField& full_name, const CsvField& ssh_key) {
  if (std::string error = user_error(user.text); !error.empty())
    return {{user.text}, std::move(error), user.offset};
  const std::string& name = full_name.text;
  if (name.size() > full_name_max || std::ranges::any_of(name, manifests::is_control))
    return {{}, "a full name must be one line of at most 100 bytes", full_name.offset};
  if (name.find_first_of("=+-@") == 0)  // The cards are opened in spreadsheets.
    return {{}, "a full name must not start like a formula, with =, +, - or @", full_name.offset};
  if (!ssh_key.text.empty() && !is_public_key(ssh_key.text)) {
    return {
        {},
        "this field must be a whole OpenSSH public key (ssh-ed25519 AAAA...); without a header, "
        "a line is USER[,FULL NAME][,SSH KEY]",
        ssh_key.offset};
  }
  return {{user.text, name, ssh_key.text}, {}, user.offset};
}

RosterLine parse_roster_line(std::string_view line) {
  if (line.contains("PRIVATE KEY")) {
    return {{}, "is a private key; use the public key (.pub) instead", 0};
  }
  std::string table(line);
  const std::size_t space = line.find(' ', line.find_first_not_of(' '));
  if (space < line.find_first_of(csv_separators) && starts_like_key(trimmed(line.substr(space))))
    table[space] = ',';
  const CsvRow row = read_csv_row(table, 0, csv_separators);
  if (row.open_quote != line.npos) return {{}, "a quote is not closed", row.open_quote};
  const bool has_name = !resembles_ssh_key(row.field(1).text);
  auto rest = row.fields | std::views::drop(has_name ? 2 : 1) |
              std::views::filter([](const CsvField& field) { return !field.text.empty(); }) |
              std::ranges::to<std::vector>();
  RosterLine read = make_seat(row.field(0), has_name ? row.field(1) : CsvField{},
                              rest.empty() ? CsvField{} : rest.front());
  if (!read.error.empty() || rest.size() < 2) return read;
  return {{},
          "unexpected field after the key; for further columns, add a header such as "
          "user,name,key,group",
          rest[1].offset};
}

std::string seat_as_hostname_part(const std::string& user) {
  std::string part = manifests::to_lowercase(user);
  std::ranges::replace_if(
      part, [](char c) { return c == '.' || c == '_'; }, '-');
  return part;
}

bool is_plain_login(const std::string& user) {
  return seat_as_hostname_part(user) == user && !manifests::is_digit(user.front());
}

std::string account_of(const std::string& user) {
  return manifests::consists_of(user, manifests::decimal_digits) ? "u" + user : user;
}

std::string print_roster(const std::vector<Seat>& seats) {
  return manifests::join(seats, "\n", [](const Seat& seat) {
    std::string line = seat.user;
    for (const std::string* field : {&seat.full_name, &seat.ssh_key}) {
      if (!field->empty()) line += "," + csv_field(*field);
    }
    return line;
  });
}

}  // namespace cierzo
