// agentctl help [SUBCOMMAND...]: prints the same text as --help.
#include "agent/ctl/command_line.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

int run_help(Context& context, const std::vector<std::string>& words) {
  return print_help(context, words);
}

std::vector<Option> declare_help(std::vector<std::string>& words) {
  return {Option("VERB", &words, "what to explain, as 'apply' or 'host join'")};
}

const Registration help_subcommand({.position = 1000,
                                    .name = "help",
                                    .help = "explain a verb",
                                    .example = "agentctl help apply",
                                    .accepts_dot = true},
                                   declare_help, run_help);

}  // namespace
}  // namespace cierzo::ctl
