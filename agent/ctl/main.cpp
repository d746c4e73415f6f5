// The entry point of agentctl. It detects the terminal and calls run() of command_line.hpp.
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <iostream>

#include "agent/ctl/command_line.hpp"

namespace {

void measure(cierzo::ctl::Terminal& terminal) {
  winsize size{};
  if (::ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0) return;
  terminal.columns = size.ws_col;
  terminal.rows = size.ws_row;
}

// A reader such as `head` may close its pipe early, which is not a failure.
bool is_read_by_a_program() {
  struct stat status {};
  return ::fstat(STDOUT_FILENO, &status) == 0 &&
         (S_ISFIFO(status.st_mode) || S_ISSOCK(status.st_mode));
}

}  // namespace

int main(int argc, char** argv) {
  std::signal(SIGPIPE, SIG_IGN);  // A closed socket is reported as an error.
  const bool out_is_terminal = ::isatty(STDOUT_FILENO) == 1;
  const char* no_color = std::getenv("NO_COLOR");  // https://no-color.org: set and not empty.
  const bool plain = no_color != nullptr && *no_color != '\0';
  cierzo::ctl::Terminal terminal{std::cin, std::cout, std::cerr};
  terminal.interactive = ::isatty(STDIN_FILENO) == 1 && ::isatty(STDERR_FILENO) == 1;
  terminal.live = out_is_terminal;
  terminal.err_is_terminal = ::isatty(STDERR_FILENO) == 1;
  terminal.color = out_is_terminal && !plain;
  if (out_is_terminal) {
    terminal.measure = measure;
    measure(terminal);
  }
  const int code = cierzo::ctl::run(argc, argv, terminal);
  if (std::cout.flush() || code != 0 || is_read_by_a_program()) return code;
  std::cerr << "agentctl failed: cannot write to standard output; check the free space\n";
  return 1;
}
