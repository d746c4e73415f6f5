// The invariants of a Node, checked after every step. They are cheap, so release builds check them
// too: acting on a corrupt state could run a VM twice.
#pragma once
#include "election/node.hpp"

namespace cierzo::election {

// Prints the state and aborts if an invariant is violated. Skips nodes with mutations.
void check_invariants(const Node& node, Time now);

}  // namespace cierzo::election
