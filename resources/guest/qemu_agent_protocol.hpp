// The QEMU guest agent's commands and answers, as text, and the same for a shell by ssh. Pure:
// whoever holds the connection sends them (agent_channel.cpp).
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "resources/guest/command.hpp"

namespace cierzo {

// Bytes that are not UTF-8, and control characters but newline and tab, become '?'.
[[nodiscard]] std::string readable(std::string_view bytes);

// The last lines of an output as GuestProgress promises them: at most 20 and 4 KiB, valid UTF-8,
// without the newline at the end.
[[nodiscard]] std::string last_lines(std::string_view output, bool whole = false);

// Why a command cannot be sent, if so: a log name that is not one, bytes that are not UTF-8, more
// than the agent takes. (qemu-ga 7.2 took 200 KiB, and hung for good on 300 KiB.)
inline constexpr std::size_t request_max = 192 * 1024;  // bytes of the request, escapes included
[[nodiscard]] std::optional<std::string> command_error(const GuestCommand& command);

// `guest-exec` of the command. The guest first prints `token`, so that after a reboot of the guest
// another command's output under the same process id is not taken for this one's.
// Precondition of sending it: no command_error.
[[nodiscard]] std::string exec_request(const GuestCommand& command, std::string_view token);
[[nodiscard]] std::string status_request(std::int64_t pid);
// Sets the guest's clock to so many nanoseconds since 1970.
[[nodiscard]] std::string set_time_request(std::int64_t nanoseconds);

// What the agent answered. None: not an answer to that request.
[[nodiscard]] std::optional<std::int64_t> read_exec(std::string_view answer);
struct ExecStatus {
  bool exited = false;
  int exit_code = 0;   // 128 + signal where it was killed.
  std::string output;  // Of its standard output; only when it exited.
  std::string errors{};
};
[[nodiscard]] std::optional<ExecStatus> read_status(std::string_view answer);

// Splits what a command printed into its token's line and the rest. None: another's token.
[[nodiscard]] std::optional<std::string> output_of(const ExecStatus& status,
                                                   std::string_view token);

// What is told of a command that has got so far.
[[nodiscard]] GuestProgress progress_of(const ExecStatus& status, const GuestHandle& handle);

// The same command for a guest without the agent: a text for the standard input of its /bin/sh,
// which runs nothing of it before it has all. Precondition: no command_error.
[[nodiscard]] std::string shell_input(const GuestCommand& command, std::string_view token);

}  // namespace cierzo
