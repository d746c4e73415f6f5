#include "resources/os/subprocess.hpp"

#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <fstream>

#include "resources/os/files.hpp"

extern char** environ;

namespace cierzo {
namespace {

Time now() { return std::chrono::steady_clock::now().time_since_epoch(); }

bool is_canceled(int cancel_fd) {
  pollfd asked{cancel_fd, POLLIN, 0};
  return poll(&asked, 1, 0) > 0;
}

// Collects the output until the program has ended and the pipe is empty. Returns false on a timeout
// or cancellation. It does not wait for children that still hold the pipe.
bool collect_output(int process, int output_end, Time until, const ProgramOptions& options,
                    std::string& output) {
  std::array<char, 1024> buffer{};
  std::array<pollfd, 3> waiting{
      {{output_end, POLLIN, 0}, {process, POLLIN, 0}, {options.cancel_fd, POLLIN, 0}}};
  for (;;) {
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(until - now()).count();
    if (left <= 0) return false;
    if (poll(waiting.data(), waiting.size(), static_cast<int>(left)) <= 0) continue;
    if (waiting[2].revents != 0) return false;
    if (waiting[0].revents == 0) return true;  // The program has ended, and the pipe is empty.
    const auto got = read(output_end, buffer.data(), buffer.size());
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) waiting[0].fd = -1;  // The program may run on with its output closed.
    const auto remaining = options.output_max - std::min(options.output_max, output.size());
    output.append(buffer.data(),
                  std::min(remaining, static_cast<std::size_t>(std::max<ssize_t>(got, 0))));
  }
}

// Puts the standard input into a memory file: it may contain secrets, and unlike a pipe the file
// never blocks the writer.
UniqueFd input_of(const std::string& text) {
  UniqueFd file(memfd_create("input", MFD_CLOEXEC));
  const auto size = static_cast<ssize_t>(text.size());
  if (!file || pwrite(file.get(), text.data(), text.size(), 0) != size) return {};
  return file;
}

std::vector<char*> pointers(const std::vector<std::string>& words) {
  std::vector<char*> made;
  for (const auto& word : words) made.push_back(const_cast<char*>(word.c_str()));
  made.push_back(nullptr);
  return made;
}

}  // namespace

int spawn_program(pid_t& pid, const std::array<int, 3>& streams,
                  const std::vector<std::string>& words,
                  const std::vector<std::string>& environment) {
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, streams[0], 0);
  posix_spawn_file_actions_adddup2(&actions, streams[1], 1);
  posix_spawn_file_actions_adddup2(&actions, streams[2], 2);
  posix_spawn_file_actions_addclosefrom_np(&actions, 3);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  posix_spawnattr_setflags(&attributes,
                           POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK);
  posix_spawnattr_setpgroup(&attributes, 0);
  sigset_t none, all;
  sigemptyset(&none);
  sigfillset(&all);
  posix_spawnattr_setsigmask(&attributes, &none);
  posix_spawnattr_setsigdefault(&attributes, &all);
  const std::vector<char*> arguments = pointers(words), variables = pointers(environment);
  const int error =
      posix_spawnp(&pid, words.front().c_str(), &actions, &attributes, arguments.data(),
                   environment.empty() ? environ : variables.data());
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&actions);
  return error;
}

void lower_priority(pid_t pid) {
  constexpr int nice = 10;
  setpriority(PRIO_PROCESS, static_cast<id_t>(pid), nice);
  std::ofstream("/proc/" + std::to_string(pid) + "/oom_score_adj") << 1000;
}

ProgramResult run_program(const std::vector<std::string>& words, Duration limit,
                          const std::string& input, const ProgramOptions& options) {
  if (is_canceled(options.cancel_fd))
    return {false, true, -1, "not started because the agent is stopping"};
  const UniqueFd in = input_of(input);
  std::array<int, 2> ends{};
  if (!in || pipe2(ends.data(), O_CLOEXEC) != 0) return {false, false, -1, std::strerror(errno)};
  const UniqueFd output(ends[0]);
  pid_t pid = 0;
  const int error = spawn_program(pid, {in.get(), ends[1], ends[1]}, words, options.environment);
  close(ends[1]);
  if (error != 0) return {false, false, -1, words.front() + ": " + std::strerror(error)};
  if (options.low_priority) lower_priority(pid);
  ProgramResult end;
  const UniqueFd process(static_cast<int>(syscall(SYS_pidfd_open, pid, 0)));
  if (!collect_output(process.get(), output.get(), now() + limit, options, end.output)) {
    end.timed_out = true;
    end.output =
        is_canceled(options.cancel_fd) ? "killed because the agent is stopping" : "timed out";
  }
  // Kill the whole group before reaping, while the pid cannot be reused.
  kill(-pid, SIGKILL);
  int status = 0;
  while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {
  }
  if (!end.timed_out && WIFEXITED(status)) end.status = WEXITSTATUS(status);
  end.ok = end.status == 0;
  while (!end.output.empty() && end.output.back() == '\n') end.output.pop_back();
  return end;
}

BackgroundProgram::BackgroundProgram(const std::vector<std::string>& words,
                                     const std::vector<std::string>& environment) {
  std::array<int, 2> in{}, out{};
  if (pipe2(in.data(), O_CLOEXEC) != 0) refuse_errno(words.front());
  const UniqueFd its_input(in[0]);
  input_ = UniqueFd(in[1]);
  // Nobody reads the output later, so a full pipe must not block the program.
  if (pipe2(out.data(), O_CLOEXEC | O_NONBLOCK) != 0) refuse_errno(words.front());
  output_ = UniqueFd(out[0]);
  const UniqueFd its_output(out[1]);
  const int error = spawn_program(pid_, {its_input.get(), its_output.get(), its_output.get()},
                                  words, environment);
  if (error != 0) {
    refuse(error == ENOENT ? FailureKind::not_found : FailureKind::other,
           words.front() + ": " + std::strerror(error));
  }
  process_ = UniqueFd(static_cast<int>(syscall(SYS_pidfd_open, pid_, 0)));
}

BackgroundProgram::~BackgroundProgram() {
  kill();
  while (waitpid(pid_, nullptr, 0) < 0 && errno == EINTR) {
  }
}

bool BackgroundProgram::is_running() const {
  pollfd ended{process_.get(), POLLIN, 0};
  return process_ && poll(&ended, 1, 0) <= 0;
}

void BackgroundProgram::kill() const { ::kill(-pid_, SIGKILL); }

std::string BackgroundProgram::read_output(Duration limit) const {
  pollfd waiting{output_.get(), POLLIN, 0};
  poll(&waiting, 1, static_cast<int>(std::chrono::ceil<std::chrono::milliseconds>(limit).count()));
  std::array<char, 1024> buffer{};
  const auto got = read(output_.get(), buffer.data(), buffer.size());
  return {buffer.data(), static_cast<std::size_t>(std::max<ssize_t>(got, 0))};
}

bool others_may_write(const std::string& path) {
  struct stat found {};
  if (::stat(path.c_str(), &found) != 0) return true;
  const bool ours = found.st_uid == 0 || found.st_uid == ::geteuid();
  return !ours || (found.st_mode & (S_IWGRP | S_IWOTH)) != 0;
}

}  // namespace cierzo
