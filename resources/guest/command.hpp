// A command that runs in a guest, and its progress.
#pragma once
#include <cstdint>
#include <map>
#include <string>

#include "resources/common/ids.hpp"
#include "resources/common/outcome.hpp"

namespace cierzo {

struct GuestCommand {
  std::string script;                              // For /bin/sh in the guest.
  std::map<std::string, std::string> environment;  // PATH is added.
  // Base name of the file under /run/cierzo/log that keeps its output. Empty: none does, and
  // nothing but the host's patience ends it; for scripts that start no process.
  std::string log;
  // After which the guest itself kills it with all that it has started (status 124 or 137).
  Duration timeout{};
  // Without a log only: its standard output and error are wanted apart, as they are; and what it
  // reads from its standard input.
  bool separate_streams = false;
  std::string input{};
};

struct GuestHandle {  // A command that runs in a guest.
  std::int64_t pid = 0;
  std::string token{};  // What the command prints first: a rebooted guest gives pids again.
  bool whole = false;   // All that it prints is wanted: nothing keeps it in the guest.
  bool separate_streams = false;  // GuestCommand::separate_streams
};

struct GuestProgress {
  Outcome
      outcome;  // Not ok: the guest or its agent does not answer, or knows nothing of the command.
  bool finished = false;
  int exit_code = 0;  // 128 + signal where it was killed.
  // Of its output: at most 20 lines and 4 KiB, of a command without a log 64 KiB; valid UTF-8.
  std::string last_lines;
  std::string output{}, errors{};  // Of a command that wants them apart: any bytes.
};

// True when the guest killed the command, after its time limit or for lack of memory.
[[nodiscard]] inline bool was_killed(const GuestProgress& progress) {
  return progress.exit_code == 124 || progress.exit_code == 137;
}

}  // namespace cierzo
