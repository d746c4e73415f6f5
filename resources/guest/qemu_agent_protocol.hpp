// Encodes the QEMU guest agent's requests and decodes its responses. It also encodes the same
// commands for a shell over SSH. Pure: the guest channels do the sending.
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "resources/guest/command.hpp"
#include "resources/model/network/interface.hpp"

namespace cierzo {

// Replaces invalid UTF-8, and control characters other than newline and tab, with '?'.
[[nodiscard]] std::string readable(std::string_view bytes);

// Returns the end of the output as specified for GuestProgress::last_lines, without a final
// newline.
[[nodiscard]] std::string last_lines(std::string_view output, bool whole = false);

// Returns why a command cannot be sent: an invalid log name, invalid UTF-8, or excessive size.
// qemu-ga 7.2 accepts a request of 200 KiB and hangs on one of 300 KiB.
inline constexpr std::size_t request_max = 192 * 1024;  // Bytes, including escapes.
[[nodiscard]] std::optional<std::string> command_error(const GuestCommand& command);

// Encodes `guest-exec`. The guest prints `token` first, which identifies the command even if a
// reboot has reused its pid. Precondition: command_error() finds no error.
[[nodiscard]] std::string exec_request(const GuestCommand& command, std::string_view token);
[[nodiscard]] std::string status_request(std::int64_t pid);
// The time is in nanoseconds since 1970.
[[nodiscard]] std::string set_time_request(std::int64_t nanoseconds);
[[nodiscard]] std::string file_open_request(const std::string& path);
// Reads the first 4 KiB of a file.
[[nodiscard]] std::string file_read_request(std::int64_t handle);
[[nodiscard]] std::string file_close_request(std::int64_t handle);

// The readers return none if the text is not a valid response to their request.
[[nodiscard]] std::optional<std::int64_t> read_exec(std::string_view answer);
struct ExecStatus {
  bool exited = false;
  int exit_code = 0;   // 128 + signal if it was killed.
  std::string output;  // Standard output; set only after the exit.
  std::string errors{};
};
[[nodiscard]] std::optional<ExecStatus> read_status(std::string_view answer);
// For `guest-network-get-interfaces`. It keeps a few canonical addresses of each interface, and
// none that is link-local.
[[nodiscard]] std::optional<ClaimedAddresses> read_interface_addresses(std::string_view answer);
[[nodiscard]] std::optional<std::int64_t> read_file_handle(std::string_view answer);
// For a read of /proc/meminfo. Returns the total less the available memory in bytes, as `free`
// does.
[[nodiscard]] std::optional<double> read_used_memory(std::string_view answer);

// Returns the output after the token's line, or none if the token does not match.
[[nodiscard]] std::optional<std::string> output_of(const ExecStatus& status,
                                                   std::string_view token);

// Converts the guest agent's status into the progress of the command.
[[nodiscard]] GuestProgress progress_of(const ExecStatus& status, const GuestHandle& handle);

// Encodes the command as standard input for /bin/sh, for a guest without the agent. The shell runs
// nothing until it has read all of it. Precondition: command_error() finds no error.
[[nodiscard]] std::string shell_input(const GuestCommand& command, std::string_view token);

}  // namespace cierzo
