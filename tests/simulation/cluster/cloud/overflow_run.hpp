// A random run in which a role overflows to a cloud while hosts, leaders and the cloud fail, and
// the administrator scales, stops and starts it. FakeCloud checks for duplicates throughout. After
// healing, exactly the declared instances and ports must exist, and none once the resource is
// deleted.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

#include "tests/simulation/cluster/recovery.hpp"

namespace cierzo::simulation {

struct OverflowRun {
  std::uint64_t seed = 1;
  ClusterOptions cluster;
  std::vector<std::string> clouds;  // "aws", "uni" or both, in order of preference.
  CloudFaults faults;               // Of each cloud.
  bool returns = false;             // Instances return to the hosts after a minute.
  bool batch = false;  // A TORQUE cluster, whose nodes join and drain, instead of a web site.
  bool only = false;   // The role runs only in the cloud.
};

// Derives the whole run from the seed.
[[nodiscard]] OverflowRun overflow_run_of(std::uint64_t seed);
[[nodiscard]] std::string to_string(const OverflowRun& run);
[[nodiscard]] RecoveryEnd run(const OverflowRun& run);

}  // namespace cierzo::simulation
