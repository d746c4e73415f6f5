// Finds the instances that stay away from their declared state, whatever the cause. It covers the
// faults for which no step of the planner has a diagnosis. Pure; times are on the leader's clock.
#pragma once
#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "monitor/status/status.hpp"

namespace cierzo {

// Each state other than the declared one has a time limit. The times add up until the declared
// state is reached, so a loop through several states is found too. The time of a long operation
// does not count.
class OverdueInstances {
 public:
  // Takes the status of every plan.
  void update(const ClusterState& cluster, const std::vector<ResourceStatus>& status);
  [[nodiscard]] std::set<InstanceName> at(Time now) const;

 private:
  struct Absence {
    std::map<InstanceState, Duration> spent;
    Ensure goal{};
    InstanceState state{};
    bool counts = false;  // The time since the last update belongs to `state`.
    Time due = Time::max();
  };

  std::map<InstanceName, Absence> absences_;
  std::uint64_t image_bytes_ = 0;  // The progress of all image transfers.
  Time updated_{};
};

}  // namespace cierzo
