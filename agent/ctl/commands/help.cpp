// agentctl help [SUBCOMMAND...]: prints the same text as --help.
#include "agent/ctl/command_line.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

int run_help(Context& context, const std::vector<std::string>& words) {
  return print_help(context, words);
}

std::vector<Option> declare_help(std::vector<std::string>& words) {
  return {Option("SUBCOMMAND", &words, "Subcommand name")};
}

const Registration help_subcommand({.name = "help",
                                    .summary = "Show the help of a subcommand",
                                    .examples = {"agentctl help host join"},
                                    .accepts_dot = true},
                                   declare_help, run_help);

}  // namespace
}  // namespace cierzo::ctl
