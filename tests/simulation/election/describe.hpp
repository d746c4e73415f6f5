// One-line descriptions of messages and facts, for traces and scenarios.
#pragma once
#include <string>

#include "election/node.hpp"

namespace cierzo::simulation {

std::string describe(const election::Message& message);  // "Coordinator (3,1)"
// Returns an empty string for facts that scenarios do not show.
std::string describe(const election::Fact& fact, const election::Members& members);

}  // namespace cierzo::simulation
