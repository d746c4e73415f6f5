#include "resources/lab/roster.hpp"

#include <algorithm>

#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "manifests/value.hpp"
#include "resources/common/base64.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

constexpr std::string_view separators = ",;\t", padding = " \r";
constexpr std::size_t full_name_max = 100, ssh_key_max = 4096;

// Accounts that most images have. The login script refuses any other system account.
constexpr std::string_view system_users[] = {
    "root", "daemon", "bin",  "sys",   "sync",   "games", "man",      "lp",    "mail",
    "news", "uucp",   "list", "proxy", "backup", "sshd",  "www-data", "nobody"};

bool starts_like_key(std::string_view text) {
  return text.starts_with("ssh-") || text.starts_with("ecdsa-") || text.starts_with("sk-ssh-") ||
         text.starts_with("sk-ecdsa-");
}

// Reads the field at `at`, and moves `at` past its separator.
std::string take_field(std::string_view line, std::size_t& at) {
  std::string field;
  bool quoted = false;
  for (; at < line.size() && (quoted || !separators.contains(line[at])); ++at) {
    if (line[at] != '"') {
      field += line[at];
    } else if (quoted && line.substr(at).starts_with("\"\"")) {
      field += line[at++];
    } else {
      quoted = !quoted;
    }
  }
  ++at;
  return std::string(trimmed(field, padding));
}

std::string user_error(const std::string& user) {
  const std::string got = manifests::shown(manifests::Value{user, {}});
  if (!manifests::consists_of(user, "abcdefghijklmnopqrstuvwxyz0123456789-") ||
      !manifests::is_lower(user.front()) || user.back() == '-' || user.size() > seat_name_max) {
    return "invalid user name " + got +
           "; use at most 32 lowercase letters, digits and inner hyphens, with a letter first";
  }
  if (std::ranges::count(system_users, user) == 0) return {};
  return got + " is a system account; choose another user name";
}

// The Base64 text of every OpenSSH key starts with the length and the name of its type.
bool is_public_key(std::string_view key) {
  const std::size_t space = key.find(' ');
  if (space == key.npos || key.size() > ssh_key_max) return false;
  const std::string_view rest = trimmed(key.substr(space), padding);
  const auto bytes = decode_base64(rest.substr(0, rest.find(' ')));
  return bytes && bytes->size() > space + 32 && bytes->compare(4, space, key, 0, space) == 0 &&
         std::ranges::none_of(key, manifests::is_control);
}

// True if the text has only words of column names, as "E-Mail Address" or "student_id" do.
bool is_column_name(const std::string& text) {
  static constexpr std::string_view words[] = {
      "account", "address", "display", "email",   "first",   "full",        "id",
      "key",     "last",    "login",   "mail",    "name",    "participant", "public",
      "real",    "seat",    "ssh",     "student", "surname", "uid",         "user"};
  std::string rest = manifests::to_lowercase(text);
  std::erase_if(rest, [](char c) { return c == ' ' || c == '_' || c == '-'; });
  do {
    const auto word =
        std::ranges::find_if(words, [&](auto candidate) { return rest.starts_with(candidate); });
    if (word == std::end(words)) return false;
    rest.erase(0, word->size());
  } while (!rest.empty() && rest != "s");
  return true;
}

std::string csv_quoted(const std::string& text) {
  if (text.find_first_of(",;\"") == text.npos) return text;
  std::string out = "\"";
  for (const char c : text) out.append(c == '"' ? 2 : 1, c);
  return out + "\"";
}

}  // namespace

RosterLine parse_roster_line(std::string_view line) {
  if (line.contains("PRIVATE KEY")) {
    return {{}, "is a private key; use the public key (.pub) instead", 0};
  }
  if (std::ranges::count(line, '"') % 2 != 0) return {{}, "a quote is not closed", line.rfind('"')};
  RosterLine read;
  const std::size_t first = std::min(line.find_first_not_of(' '), line.size());
  std::size_t at = std::min(line.find(' ', first), line.size());
  if (at < line.find_first_of(separators) && starts_like_key(trimmed(line.substr(at), padding))) {
    read.seat.user = line.substr(first, at - first);
  } else {
    at = first;
    read.seat.user = take_field(line, at);
  }
  read.offset = first;
  read.error = user_error(read.seat.user);
  if (!read.error.empty()) return read;
  for (bool is_second = true; at < line.size(); is_second = false) {
    const std::size_t offset = std::min(line.find_first_not_of(' ', at), line.size());
    std::string field = take_field(line, at);
    if (field.empty()) continue;
    const bool is_key = starts_like_key(field) || field.contains(" AAAA");
    if (is_second && !is_key) {
      if (field.size() > full_name_max || std::ranges::any_of(field, manifests::is_control)) {
        return {{}, "a full name must be one line of at most 100 bytes", offset};
      }
      if (field.find_first_of("=+-@") == 0) {  // The cards are opened in spreadsheets.
        return {{}, "a full name must not start like a formula, with =, +, - or @", offset};
      }
      read.seat.full_name = std::move(field);
    } else if (!read.seat.ssh_key.empty()) {
      return {{}, "unexpected field after the key; a line is USER[,FULL NAME][,SSH KEY]", offset};
    } else if (is_public_key(field)) {
      read.seat.ssh_key = std::move(field);
    } else {
      return {{},
              "this field must be an OpenSSH public key (ssh-ed25519 AAAA...); a line is "
              "USER[,FULL NAME][,SSH KEY]",
              offset};
    }
  }
  return read;
}

bool is_roster_header(std::string_view line) {
  std::size_t at = 0;
  const std::string field = manifests::to_lowercase(take_field(line, at));
  const std::string second = manifests::to_lowercase(take_field(line, at));
  return field == "user" || field == "username" || field == "login" || field == "name" ||
         second == "name" || second == "full name" || second == "full_name" || second == "key" ||
         (is_column_name(field) && is_column_name(second) && field != second);
}

bool resembles_roster_header(const Seat& seat) {
  return seat.ssh_key.empty() &&
         (is_column_name(seat.user) || is_column_name(seat.full_name) ||
          manifests::consists_of(seat.full_name, "abcdefghijklmnopqrstuvwxyz_- "));
}

std::string print_roster(const std::vector<Seat>& seats) {
  return manifests::join(seats, "\n", [](const Seat& seat) {
    std::string line = seat.user;
    for (const std::string* field : {&seat.full_name, &seat.ssh_key}) {
      if (!field->empty()) line += "," + csv_quoted(*field);
    }
    return line;
  });
}

}  // namespace cierzo
