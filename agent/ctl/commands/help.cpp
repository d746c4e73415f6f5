// agentctl help [SUBCOMMAND...]: prints the same text as --help, or lists all subcommands.
#include <ostream>

#include "agent/ctl/command_line.hpp"
#include "agent/ctl/manual.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

struct HelpOptions {
  std::vector<std::string> words;
  bool all = false;
};

int run_help(Context& context, const HelpOptions& options) {
  if (!options.all || !options.words.empty()) return print_help(context, options.words);
  context.out << full_help_text(command_table());
  return exit_done;
}

std::vector<Option> declare_help(HelpOptions& options) {
  return {Option("SUBCOMMAND", &options.words, "Subcommand name"),
          Option("--all", &options.all, "List all subcommands, global options and exit codes")};
}

const Registration help_subcommand({.name = "help",
                                    .summary = "Show the help of a subcommand",
                                    .examples = {"agentctl help host join", "agentctl help --all"},
                                    .accepts_dot = true},
                                   declare_help, run_help);

}  // namespace
}  // namespace cierzo::ctl
