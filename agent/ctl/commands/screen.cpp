#include "agent/ctl/commands/screen.hpp"

#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <ostream>

namespace cierzo::ctl {
namespace {

// An interrupt is the normal end of --watch. The newline puts the prompt on its own line.
void exit_on_signal(int /*number*/) {
  [[maybe_unused]] const ssize_t written = ::write(STDOUT_FILENO, "\n", 1);
  ::_exit(exit_done);
}

}  // namespace

bool begin_watching(Context& context) {
  for (const int number : {SIGINT, SIGTERM}) std::signal(number, exit_on_signal);
  const bool draws = context.live && context.output == Output::table;
  if (draws) context.out << "\x1b[2J";
  return draws;
}

void redraw(Context& context, const std::string& text) {
  std::string out = "\x1b[H";
  std::size_t at = 0, lines = 1;
  while (at < text.size() && (context.rows == 0 || lines < context.rows)) {
    const std::size_t end = std::min(text.find('\n', at), text.size());
    out += text.substr(at, end - at) + "\x1b[K\n";
    at = end + 1;
    ++lines;
  }
  context.out << out << "\x1b[J" << std::flush;
}

}  // namespace cierzo::ctl
