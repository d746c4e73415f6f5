// Runs a program to its end: arguments as they are, no shell, bounded time, a process group of its
// own.
#pragma once
#include <string>
#include <vector>

#include "resources/common/ids.hpp"

namespace cierzo {

struct ProgramResult {
  bool ok = false;  // It exited with 0.
  bool timed_out = false;
  int status = -1;     // What it exited with; -1: it did not.
  std::string output;  // What it printed, both streams, the first 4 KiB; or why it did not run.
};

struct ProgramOptions {
  std::vector<std::string> environment{};  // "NAME=value"; empty: this process's own.
  // It comes after everything else here for the processor, and is the first to go when memory runs
  // out.
  bool low_priority = false;
  // A descriptor, such as a timer's: once it can be read the program is killed, and none begins.
  // -1: none.
  int cancel_fd = -1;
};

// `words` are the program, searched in PATH, and its arguments; `input` is what it can read. It is
// killed when `limit` has passed; what it has started in its group goes with it in any case.
[[nodiscard]] ProgramResult run_program(const std::vector<std::string>& words, Duration limit,
                                        const std::string& input = {},
                                        const ProgramOptions& options = {});

}  // namespace cierzo
