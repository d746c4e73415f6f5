// Runs a program without a shell, in its own process group and with a timeout.
#pragma once
#include <sys/types.h>

#include <array>
#include <string>
#include <vector>

#include "resources/common/ids.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo {

struct ProgramResult {
  bool ok = false;  // It exited with 0.
  bool timed_out = false;
  int status = -1;     // The exit status; -1 if it did not exit normally.
  std::string output;  // The start of both streams, or why it did not run.
};

struct ProgramOptions {
  std::vector<std::string> environment{};  // "NAME=value"; if empty, it is inherited.
  // Run it with a nice value of 10, and as the first victim of the OOM killer.
  bool low_priority = false;
  // Once this descriptor is readable, the program is killed or not started. -1 means none.
  int cancel_fd = -1;
  std::size_t output_max = 4096;  // Further output is dropped.
};

// `words` are the program, searched in PATH, and its arguments. `input` is its standard input. It
// is killed after `limit`. Its process group is always killed at the end.
[[nodiscard]] ProgramResult run_program(const std::vector<std::string>& words, Duration limit,
                                        const std::string& input = {},
                                        const ProgramOptions& options = {});

// Starts a program in its own process group, with default signals and only these three descriptors.
// Returns 0 or an errno. See also Child (child.hpp).
[[nodiscard]] int spawn_program(pid_t& pid, const std::array<int, 3>& streams,
                                const std::vector<std::string>& words,
                                const std::vector<std::string>& environment);
void lower_priority(pid_t pid);  // See ProgramOptions::low_priority.

// A program that runs beside this process. Its standard input is a pipe that stays open and empty
// until this object or this process ends. Its methods may be called from any thread.
class BackgroundProgram {
 public:
  // Throws Refused if the program cannot be started.
  explicit BackgroundProgram(const std::vector<std::string>& words,
                             const std::vector<std::string>& environment = {});
  ~BackgroundProgram();  // Kills the program and waits for its end.
  BackgroundProgram(const BackgroundProgram&) = delete;
  BackgroundProgram& operator=(const BackgroundProgram&) = delete;

  [[nodiscard]] int pid() const { return pid_; }  // It is not reused while this object exists.
  [[nodiscard]] bool is_running() const;
  void kill() const;
  // Returns what the program has printed since the last call. Waits up to `limit` if that is
  // nothing.
  [[nodiscard]] std::string read_output(Duration limit) const;

 private:
  int pid_ = 0;
  UniqueFd process_, input_, output_;
};

// True when the file is missing, or a user other than root and this process's user can change it.
// Such a user could become root through a program that the agent runs.
[[nodiscard]] bool others_may_write(const std::string& path);

}  // namespace cierzo
