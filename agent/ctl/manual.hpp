// Generates the manual page agentctl(1).
#pragma once

#include <string>

#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {

// Returns the page in man(7) format. `table` is the result of command_table().
[[nodiscard]] std::string manual_page(const Subcommand& table, const std::string& version);

}  // namespace cierzo::ctl
