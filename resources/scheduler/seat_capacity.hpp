// Estimates whether the hosts have the capacity for all seats of the labs. Pure.
#pragma once
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

struct SeatCapacity {
  ResourceName lab;
  std::size_t seats = 0, fitting = 0;  // A seat fits if all of its VMs do.
  std::string problem{};               // What does not fit, and why. Empty if everything fits.
};

// Places the missing VMs of each running lab and their replicas, as the planner would without
// its concurrency limits. It assumes that every host can get the images.
[[nodiscard]] std::vector<SeatCapacity> find_seat_capacity(ClusterState cluster);

}  // namespace cierzo
