#include "agent/runtime/crash_handler.hpp"

#include <execinfo.h>
#include <poll.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <ctime>
#include <initializer_list>
#include <optional>
#include <string_view>
#include <utility>

#include "resources/common/work_scope.hpp"

namespace cierzo {
namespace {

constexpr std::pair<int, const char*> fatal_signals[] = {{SIGABRT, "SIGABRT"},
                                                         {SIGBUS, "SIGBUS"},
                                                         {SIGFPE, "SIGFPE"},
                                                         {SIGILL, "SIGILL"},
                                                         {SIGSEGV, "SIGSEGV"}};
constexpr std::size_t signal_stack_bytes = 64 * 1024;

int crash_note_fd = -1;
pid_t handled_process = 0;
volatile std::sig_atomic_t has_stall_note = 0;

void write_parts(int fd, std::initializer_list<std::string_view> parts) {
  std::array<char, 512> text{};
  std::size_t size = 0;
  for (const std::string_view part : parts)
    size += part.copy(text.data() + size, text.size() - size);
  [[maybe_unused]] const ssize_t written = ::write(fd, text.data(), size);
}

bool clear_crash_note() {
  return crash_note_fd >= 0 && ::ftruncate(crash_note_fd, 0) == 0 &&
         ::lseek(crash_note_fd, 0, SEEK_SET) == 0;
}

void write_crash_note(const char* cause) {
  if (!clear_crash_note()) return;
  const WorkScope* scope = WorkScope::current();
  const WorkScope* request = scope;
  while (request != nullptr && request->kind() != WorkKind::handler) request = request->outer();
  write_parts(crash_note_fd,
              {cause, "\n", scope ? to_string(scope->kind()) : "", "\n",
               scope ? scope->subject() : "", "\n", request ? request->subject() : "", "\n"});
}

// The process always ends, because its heap may be damaged or locked.
void on_fatal_signal(int number, siginfo_t* info, void*) {
  for (const auto& [fatal, name] : fatal_signals) {
    if (fatal != number || ::getpid() != handled_process) continue;
    // A signal from another process says nothing about the work that it interrupts.
    if (info->si_code > 0 || info->si_pid == handled_process) {
      write_crash_note(name);
    } else if (has_stall_note == 0 && clear_crash_note()) {
      write_parts(crash_note_fd, {name, "\n"});
    }
    log_stack_trace(name);
  }
  std::signal(number, SIG_DFL);
  std::raise(number);
}

void on_stall(int) {
  const int error = errno;
  constexpr const char* cause = "a stall of the main loop";
  has_stall_note = 1;
  write_crash_note(cause);
  log_stack_trace(cause);
  errno = error;
}

void use_signal_stack(void* memory) {
  const stack_t stack{memory, memory ? 0 : SS_DISABLE, signal_stack_bytes};
  ::sigaltstack(&stack, nullptr);
}

std::optional<timer_t> make_stall_timer() {
  std::signal(SIGVTALRM, on_stall);
  sigevent event{};
  event.sigev_notify = SIGEV_THREAD_ID;
  event.sigev_signo = SIGVTALRM;
  event._sigev_un._tid = ::gettid();
  timer_t timer{};
  if (::timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &timer) != 0) return std::nullopt;
  return timer;
}

}  // namespace

void log_stack_trace(const char* cause) {
  // A reader of the log that has stalled must not stall this process too.
  if (pollfd log{STDERR_FILENO, POLLOUT, 0}; ::poll(&log, 1, 0) != 1) return;
  const WorkScope* scope = WorkScope::current();
  // The subject of the front process is a stranger's text, and may contain a secret.
  if (scope != nullptr && scope->kind() != WorkKind::front) {
    write_parts(STDERR_FILENO, {"internal error: ", cause, " (", to_string(scope->kind()), ": ",
                                scope->subject(), "); stack trace:\n"});
  } else {
    write_parts(STDERR_FILENO, {"internal error: ", cause, "; stack trace:\n"});
  }
  std::array<void*, 40> frames{};
  ::backtrace_symbols_fd(frames.data(), ::backtrace(frames.data(), frames.size()), STDERR_FILENO);
}

void install_crash_handler(int note_fd) {
  crash_note_fd = note_fd;
  handled_process = ::getpid();
  void* frame = nullptr;
  ::backtrace(&frame, 1);  // The first call loads the unwinder, which a handler must not do.
  static std::array<char, signal_stack_bytes> stack;
  use_signal_stack(stack.data());
  struct sigaction action {};
  action.sa_sigaction = on_fatal_signal;
  action.sa_flags = SA_ONSTACK | SA_SIGINFO;
  for (const auto& [number, name] : fatal_signals) ::sigaction(number, &action, nullptr);
}

void expect_progress_within(Duration cpu_time) {
  static const std::optional<timer_t> timer = make_stall_timer();
  constexpr std::chrono::seconds second(1);
  const itimerspec once{{}, {cpu_time / second, (cpu_time % second).count()}};
  if (timer) ::timer_settime(*timer, 0, &once, nullptr);
  if (has_stall_note != 0 && clear_crash_note()) has_stall_note = 0;
}

SignalStack::SignalStack() : stack_(std::malloc(signal_stack_bytes)) { use_signal_stack(stack_); }

SignalStack::~SignalStack() {
  use_signal_stack(nullptr);
  std::free(stack_);
}

}  // namespace cierzo
