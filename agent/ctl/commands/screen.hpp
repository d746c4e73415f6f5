// The terminal of a subcommand that runs with --watch.
#pragma once
#include <string>

#include "agent/ctl/context.hpp"

namespace cierzo::ctl {

// Makes SIGINT and SIGTERM end the process with success. Returns true, and clears the screen, if
// the output is a table on a terminal, for which redraw() may be used.
[[nodiscard]] bool begin_watching(Context& context);

// Overwrites the screen with as many lines as fit.
void redraw(Context& context, const std::string& text);

}  // namespace cierzo::ctl
