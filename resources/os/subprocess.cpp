#include "resources/os/subprocess.hpp"

#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdlib>

#include "resources/common/text.hpp"
#include "resources/os/child.hpp"
#include "resources/os/files.hpp"

namespace cierzo {
namespace {

constexpr std::size_t streamed_piece_bytes = 1024 * 1024;

Time now() { return std::chrono::steady_clock::now().time_since_epoch(); }

bool is_canceled(int cancel_fd) {
  pollfd asked{cancel_fd, POLLIN, 0};
  return poll(&asked, 1, 0) > 0;
}

// Collects the output until the program has ended. Returns none on a timeout or cancellation.
std::optional<int> collect_output(Child& program, Time until, const ProgramOptions& options,
                                  std::string& output) {
  std::array<char, 1024> buffer{};
  for (Duration left;
       (left = until - now()) > Duration::zero() && !is_canceled(options.cancel_fd);) {
    left = std::min(left, Child::pipe_wait);
    if (const auto count = program.read(buffer, left)) {
      output.append(buffer.data(), std::min(*count, options.output_max - output.size()));
    } else if (const auto status = program.wait(left)) {
      return status;
    }
  }
  return std::nullopt;
}

}  // namespace

ProgramResult run_program(const std::vector<std::string>& words, Duration limit,
                          const std::string& input, const ProgramOptions& options) {
  if (is_canceled(options.cancel_fd))
    return {false, true, -1, "not started because the agent is stopping"};
  std::optional<int> status;
  std::string output;
  const Outcome started = guarded([&] {
    Child program(words, {ChildOptions::Use::command, options.environment, options.low_priority,
                          input, options.descriptors});
    status = collect_output(program, now() + limit, options, output);
  });
  if (!started.ok()) return {false, false, -1, started.text};
  if (!status) {
    return {false, true, -1,
            is_canceled(options.cancel_fd) ? "killed because the agent is stopping" : "timed out"};
  }
  while (output.ends_with('\n')) output.pop_back();
  return {*status == 0, false, *status, output};
}

void run_checked(const std::vector<std::string>& words, Duration limit, const std::string& failure,
                 const std::string& input) {
  const ProgramResult ended = run_program(words, limit, input);
  if (ended.ok) return;
  refuse(ended.timed_out ? FailureKind::timeout : FailureKind::other,
         failure + ": " + ended.output);
}

std::vector<std::string> own_scope_prefix(const std::string& description) {
  if (std::getenv("INVOCATION_ID") == nullptr || !path_exists("/run/systemd/system")) return {};
  return {"systemd-run",
          "--scope",
          "--quiet",
          "--collect",
          "--property=Before=cierzo-shutdown.service",
          "--description=" + description};
}

ProgramResult stream_program(const std::vector<std::string>& words,
                             const std::function<void(std::string_view)>& consume,
                             const std::string& input) {
  Child program(words, {.input = input});
  std::string piece(streamed_piece_bytes, '\0');
  while (const auto count = program.read(piece)) consume(std::string_view(piece).substr(0, *count));
  std::optional<int> status;
  while (!(status = program.wait(Child::pipe_wait))) consume({});
  return {*status == 0, false, *status, brief(program.errors())};
}

void run_to_end(const std::vector<std::string>& words, const TaskControl& control,
                const std::string& directory) {
  const ProgramResult result = stream_program(words, [&](std::string_view) {
    control.check();
    if (!directory.empty()) require_free_space(directory);
  });
  if (!result.ok) refuse(words.front() + " failed: " + result.output);
}

bool others_may_write(const std::string& path) {
  struct stat found {};
  if (::stat(path.c_str(), &found) != 0) return true;
  const bool ours = found.st_uid == 0 || found.st_uid == ::geteuid();
  return !ours || (found.st_mode & (S_IWGRP | S_IWOTH)) != 0;
}

}  // namespace cierzo
