// Checks that the agents can store and send a resource. Pure.
// (docs/design/CONTAINMENT.md, "Shared messages")
#pragma once
#include <string>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// Returns an error that names the resource if its record or one of its commands is beyond a bound
// of the codec, or if it would take more than its share of a report. Otherwise it is empty.
[[nodiscard]] std::string find_exceeded_bound(const DesiredResource& desired);

}  // namespace cierzo
