// Shell completion. The scripts for bash and zsh in agent/package call `agentctl complete WORD...`,
// which prints one candidate per line.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {

// Returns the names of all resources, instances or hosts.
using NameSource = std::function<std::vector<std::string>(Completion)>;

// Returns the sorted candidates for the last of `words`, which are the words after "agentctl". The
// candidate ":files" asks the shell to complete file names itself.
[[nodiscard]] std::vector<std::string> complete(const Subcommand& table,
                                                const std::vector<std::string>& words,
                                                const NameSource& list_names);

// Prints the candidates. Names come from the agent, and are left out unless it answers in 500 ms.
void print_completions(const Context& context, const Subcommand& table,
                       const std::vector<std::string>& words);

}  // namespace cierzo::ctl
