// The groups of VMs that a verification boots together. Pure.
#pragma once
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// Returns a lab of one seat for each seat of a lab, and any other resource as a whole.
[[nodiscard]] std::vector<DesiredResource> verification_groups(const DesiredResource& desired);

}  // namespace cierzo
