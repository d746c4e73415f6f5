// Shell scripts for `agentctl exec` and `agentctl logs`, and parsers for their output. Pure.
#pragma once
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "resources/common/ids.hpp"
#include "resources/common/text.hpp"

namespace cierzo {

// The limit for each of a command's standard output and error, in bytes. The rest is discarded.
inline constexpr std::size_t exec_output_max = 256 * 1024;

// Returns a script that runs the command verbatim, with the script's standard input. It prints up
// to exec_output_max + 1 bytes of each stream, so that truncation shows. It exits with the
// command's status, with 137 after `limit`, or with 125 if the guest cannot run commands. It does
// not wait for background processes.
[[nodiscard]] std::string exec_script(const std::vector<std::string>& command, Duration limit);

// ---- Script logs, which are in /run/cierzo/log in the guest

inline constexpr std::size_t log_part_max = 16 * 1024;  // Bytes per file.

struct LogQuery {
  RoleName role;  // Empty selects all roles.
  int lines = 0;  // Lines from the end of each file that has no entry in `offsets`.
  std::map<std::string, std::uint64_t> offsets;  // The bytes already read, by file.
  // This continues an earlier query, so a file that is not in `offsets` is new and read in full.
  bool continues = false;
};

struct GuestLog {
  std::string file;  // "server-start"
  std::string text;
  std::uint64_t next = 0;  // The offset for the next query.
};

// `token` separates the files. It must be unguessable, so that no log can forge another.
[[nodiscard]] std::string logs_script(const LogQuery& query, const std::string& token);
// Returns the logs in the order of their last modification.
[[nodiscard]] std::vector<GuestLog> read_logs(std::string_view printed, const std::string& token);

// The last `lines` lines.
[[nodiscard]] std::string_view tail_of(std::string_view text, int lines);

}  // namespace cierzo
