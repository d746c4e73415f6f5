#include "resources/os/child.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <fstream>

#include "resources/common/text.hpp"
#include "resources/common/units.hpp"
#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"

namespace cierzo {
namespace {

constexpr int pipe_wait_ms = 100;
constexpr int pipe_bytes = 1 << 20;
constexpr auto interrupt_grace = std::chrono::seconds(3);

// Returns the end for reading and the end for writing.
std::pair<UniqueFd, UniqueFd> make_pipe() {
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) refuse_errno("pipe");
  ::fcntl(ends[0], F_SETPIPE_SZ, pipe_bytes);
  return {UniqueFd(ends[0]), UniqueFd(ends[1])};
}

bool is_ready(int fd, short events, int milliseconds) {
  pollfd asked{fd, events, 0};
  return ::poll(&asked, 1, milliseconds) > 0;
}

}  // namespace

Child::Child(const std::vector<std::string>& words, const std::vector<std::string>& environment)
    : errors_(::memfd_create("errors", MFD_CLOEXEC)) {
  if (!errors_) refuse_errno("memfd");
  // A write to a program that has ended must not end this process.
  sigset_t broken_pipe;
  sigemptyset(&broken_pipe);
  sigaddset(&broken_pipe, SIGPIPE);
  pthread_sigmask(SIG_BLOCK, &broken_pipe, nullptr);
  auto [its_input, input] = make_pipe();
  auto [output, its_output] = make_pipe();
  ::fcntl(input.get(), F_SETFL, O_NONBLOCK);
  const int error =
      spawn_program(pid_, {its_input.get(), its_output.get(), errors_.get()}, words, environment);
  if (error == ENOENT) refuse(FailureKind::not_found, words.front() + " is not installed");
  if (error != 0) refuse(words.front() + ": " + std::strerror(error));
  lower_priority(pid_);
  input_ = std::move(input);
  output_ = std::move(output);
  process_ = UniqueFd(static_cast<int>(::syscall(SYS_pidfd_open, pid_, 0)));
  if (process_) return;
  ::kill(-pid_, SIGKILL);
  ::waitpid(pid_, nullptr, 0);
  refuse("cannot watch " + words.front() + ": too many open files");
}

Child::~Child() {
  if (status_) return;
  output_ = UniqueFd();
  ::kill(pid_, SIGINT);
  if (wait(interrupt_grace)) return;
  ::kill(-pid_, SIGKILL);
  (void)wait(interrupt_grace);  // A process that hangs on dead storage is left behind.
}

std::optional<std::size_t> Child::read(std::span<char> buffer) {
  if (!is_ready(output_.get(), POLLIN, pipe_wait_ms)) return 0;
  const ssize_t count = ::read(output_.get(), buffer.data(), buffer.size());
  if (count < 0 && errno == EINTR) return 0;
  return count > 0 ? std::optional(static_cast<std::size_t>(count)) : std::nullopt;
}

std::optional<std::size_t> Child::write(std::span<const char> bytes) {
  if (!is_ready(input_.get(), POLLOUT, pipe_wait_ms)) return 0;
  const ssize_t count = ::write(input_.get(), bytes.data(), bytes.size());
  if (count < 0 && (errno == EINTR || errno == EAGAIN)) return 0;
  return count >= 0 ? std::optional(static_cast<std::size_t>(count)) : std::nullopt;
}

std::optional<int> Child::wait(Duration limit) {
  const auto milliseconds = std::chrono::ceil<std::chrono::milliseconds>(limit).count();
  if (status_ || !is_ready(process_.get(), POLLIN, static_cast<int>(milliseconds))) return status_;
  ::kill(-pid_, SIGKILL);  // Its children, while the pid cannot be reused.
  int status = 0;
  while (::waitpid(pid_, &status, 0) < 0 && errno == EINTR) {
  }
  return status_ = WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

std::string Child::errors() const {
  std::string text(4096, '\0');
  const off_t size = ::lseek(errors_.get(), 0, SEEK_END);
  const off_t from = std::max<off_t>(size - static_cast<off_t>(text.size()), 0);
  const ssize_t count = ::pread(errors_.get(), text.data(), text.size(), from);
  text.resize(static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
  return text;
}

std::uint64_t Child::io_bytes() const {
  std::string key;
  std::uint64_t input = 0, output = 0;  // rchar and wchar
  std::ifstream("/proc/" + std::to_string(pid_) + "/io") >> key >> input >> key >> output;
  return input + output;
}

void run_to_end(const std::vector<std::string>& words, const TaskControl& control,
                const std::string& directory) {
  Child program(words);
  program.close_input();
  for (std::array<char, 1024> ignored{}; program.read(ignored);) {
    control.check();
    if (!directory.empty()) require_free_space(directory);
  }
  std::optional<int> status;
  while (!(status = program.wait(std::chrono::milliseconds(pipe_wait_ms)))) control.check();
  if (*status != 0) refuse(words.front() + " failed: " + brief(program.errors()));
}

void require_free_space(const std::string& directory, std::uint64_t bytes) {
  std::error_code error;
  const std::filesystem::space_info space = std::filesystem::space(directory, error);
  check_error(error, directory);
  const std::uint64_t reserve = std::min<std::uint64_t>(space.capacity / 20, 2ULL << 30);
  if (space.available >= bytes + reserve) return;
  refuse(FailureKind::no_capacity,
         "not enough space in " + directory + ": " + print_disk_space(space.available) +
             " is free" + (bytes == 0 ? "" : ", " + print_disk_space(bytes) + " is needed") +
             ", and " + print_disk_space(reserve) + " is reserved for the VMs; free space there");
}

}  // namespace cierzo
