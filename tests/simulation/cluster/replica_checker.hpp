// Checks replicated disks against their true content (rule 25: disk replication). data_checker.hpp
// checks the disks on which VMs run; these checks find a fault before a promotion has to expose it.
#pragma once
#include <string>

#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation {

// Describes a replica that the catalog allows to be promoted although a power cut would leave it
// without an acknowledged write. Returns an empty string if there is none.
[[nodiscard]] std::string find_unsafe_replica(Simulator& cluster, const Leader& leader);

// For a cluster without faults: describes a running replicated instance that does not have exactly
// one replica, which is complete and attached, or a replica of an instance that is not declared.
// Returns an empty string if there is none.
[[nodiscard]] std::string find_missing_redundancy(Simulator& cluster);

// The sum of all instances' generations, which stands still in a cluster without faults.
[[nodiscard]] std::uint64_t count_generations(const Simulator& cluster);

// Describes each standby that is left over, or is missing although a host could run it.
[[nodiscard]] std::string find_wrong_standbys(const Simulator& cluster);

}  // namespace cierzo::simulation
