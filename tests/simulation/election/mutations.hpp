// Runs each directed schedule with and without its mutation. See directed.hpp.
#pragma once

namespace cierzo::simulation {

// Prints each mutation with its schedule and the violated guarantee. Returns false if a schedule
// fails without its mutation or passes with it.
[[nodiscard]] bool show_mutations();

}  // namespace cierzo::simulation
