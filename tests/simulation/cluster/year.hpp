// A year of daily backups, weekly rolling updates and a failover every four weeks. A day lasts a
// minute of virtual time, and the hosts' backup tasks succeed without doing anything.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

namespace cierzo::simulation {

// Prints the sizes after 28 and after 52 weeks. Returns the failures, which include all growth.
[[nodiscard]] std::vector<std::string> run_year(std::uint64_t seed, bool trace);

}  // namespace cierzo::simulation
