// The long operations that the reconciler governs. They are listed beside the jobs, but have no
// record, and end only when a plan says so. Pure.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

#include "resources/reconciler/plan.hpp"

namespace cierzo {

struct Operation {
  std::string kind;     // "migration", "replication", "launch" or "copy".
  std::string subject;  // An instance or an image.
  HostId host;          // The source of a migration, or the receiver of data. Zero for a launch.
  std::string step;
  std::uint64_t bytes = 0, done = 0;  // Zero while unknown.
};

// `plan` must be the plan for `cluster`.
[[nodiscard]] std::vector<Operation> find_operations(const ClusterState& cluster, const Plan& plan);

}  // namespace cierzo
