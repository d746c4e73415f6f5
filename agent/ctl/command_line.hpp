// The command line of agentctl: the global options, and parsing for the registered subcommands.
#pragma once

#include <functional>
#include <string>
#include <variant>
#include <vector>

#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {

// Returns the whole program as a group: the global options and all subcommands. Its name is empty.
[[nodiscard]] Subcommand command_table();

// Returns a function that runs the selected subcommand. Returns an exit code instead if the work is
// already done: after a usage error, --help, --version or a request for shell completion.
[[nodiscard]] std::variant<std::function<int()>, int> parse_command_line(int argc,
                                                                         const char* const* argv,
                                                                         Terminal& terminal);

// Parses the command line and runs the subcommand. Returns the exit code.
[[nodiscard]] int run(int argc, const char* const* argv, Terminal& terminal);

// Prints the help of a subcommand such as {"host", "join"}, or of the program if `words` is empty.
// Returns the exit code.
[[nodiscard]] int print_help(Terminal& terminal, const std::vector<std::string>& words);

}  // namespace cierzo::ctl
