// The roster of a lab: one line for each seat, as USER[,FULL NAME][,SSH KEY]. Pure.
#pragma once
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "resources/common/csv.hpp"

namespace cierzo {

// The longest name of a seat. A VM's host name must also have space for the lab and the role.
inline constexpr std::size_t seat_name_max = 32;

struct Seat {
  std::string user;  // The user's name also names the seat and its VMs.
  std::string full_name{}, ssh_key{};
  bool operator==(const Seat&) const = default;
};

struct RosterLine {
  Seat seat;
  std::string error{};     // Empty if the line is valid. It never quotes a key.
  std::size_t offset = 0;  // The byte at which the error or the user begins.
};

// Parses a line that is neither blank nor a comment. Commas, semicolons or tabs separate the
// fields, which can be quoted as in CSV. A space is enough before the key.
[[nodiscard]] RosterLine parse_roster_line(std::string_view line);

// Checks the fields of a seat.
[[nodiscard]] RosterLine make_seat(const CsvField& user, const CsvField& full_name,
                                   const CsvField& ssh_key);
// True if the field is meant as an SSH key, which need not be valid.
[[nodiscard]] bool resembles_ssh_key(std::string_view field);

// Returns "ana-diaz" for "Ana.Diaz".
[[nodiscard]] std::string seat_as_hostname_part(const std::string& user);
// True if a valid user has that form, and begins with a letter. Any other needs this format level.
[[nodiscard]] bool is_plain_login(const std::string& user);
inline constexpr std::uint32_t free_logins_level = 2;

// Returns the user's account in the guest. Linux takes a name of digits for a UID, so the account
// of 123456 is u123456.
[[nodiscard]] std::string account_of(const std::string& user);

// Returns the lines in the form that the catalog stores, which parse_roster_line() accepts.
[[nodiscard]] std::string print_roster(const std::vector<Seat>& seats);

}  // namespace cierzo
