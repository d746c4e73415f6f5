// Fills clusters with replicated VMs, and cuts the power of each host or zone in turn. Every VM
// must fail over, and the cluster must be ready for the next loss once the hosts are back.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

namespace cierzo::simulation {

// Returns the failures. Ten hosts are 80 % full, and nine hosts in three zones 60 %.
[[nodiscard]] std::vector<std::string> run_full_clusters(std::uint64_t seed, bool trace);

}  // namespace cierzo::simulation
