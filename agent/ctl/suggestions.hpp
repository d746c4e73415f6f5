// Suggests subcommands for an unknown word. Users run a suggestion without reading its help, so it
// is never more destructive than what they have typed. Pure.
#pragma once

#include <string>
#include <vector>

#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {

// Returns the full names of at most three subcommands for `word`, which `group` does not have.
[[nodiscard]] std::vector<std::string> suggest_subcommands(const Subcommand& group,
                                                           const std::string& word);

}  // namespace cierzo::ctl
