// What people run in a guest, beside the scripts of its roles: a command of theirs, and what reads
// the logs that scripts have left. Texts for /bin/sh and what they print. Pure.
#pragma once
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "resources/common/ids.hpp"

namespace cierzo {

// Of each of a command's standard output and error: what is beyond is thrown away.
inline constexpr std::size_t exec_output_max = 256 * 1024;

// Runs program and arguments as they are, with the standard input that the script has; prints the
// beginning of its output and errors, one byte more than exec_output_max where there was more. Exit
// status: the command's; 137 where `limit` ended it, 125 where the guest cannot run anything. What
// the command leaves running in the background is not waited for.
[[nodiscard]] std::string exec_script(const std::vector<std::string>& command, Duration limit);

// ---- Logs of scripts, /run/cierzo/log in the guest

inline constexpr std::size_t log_part_max = 16 * 1024;  // bytes, of each file

struct LogQuery {
  RoleName role;  // Empty: all.
  int lines = 0;  // The last so many of each; of files that `offsets` knows what came since.
  std::map<std::string, std::uint64_t> offsets;  // File -> bytes of it that are known.
  // Going on from a former answer: a file that `offsets` does not know is new, and wanted whole.
  bool continues = false;
};

struct GuestLog {
  std::string file;  // "server-start"
  std::string text;
  std::uint64_t next = 0;  // Bytes of it that are known now.
};

// `token`: nobody can guess it, so no log can pretend to be another.
[[nodiscard]] std::string logs_script(const LogQuery& wanted, const std::string& token);
// The one that was written last is the last.
[[nodiscard]] std::vector<GuestLog> read_logs(std::string_view printed, const std::string& token);

// The last `lines` lines.
[[nodiscard]] std::string_view tail_of(std::string_view text, int lines);

// As a person can read it on a terminal: without the sequences that move its cursor or change its
// colours, and without other control characters. Lines end with a newline alone.
[[nodiscard]] std::string strip_control_characters(std::string_view bytes);

}  // namespace cierzo
