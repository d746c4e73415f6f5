// The invariant that a resource never stays `converging` without a stated reason.
#pragma once
#include <algorithm>

#include "monitor/status/status.hpp"

namespace cierzo::test {

// True when the resource is converging and `agentctl status` does not say why. The remark that a
// VM has a new disk explains nothing.
[[nodiscard]] inline bool converges_without_reason(const ResourceStatus& resource) {
  return resource.state == ResourceState::converging &&
         std::all_of(resource.instances.begin(), resource.instances.end(),
                     [](const InstanceStatus& instance) {
                       return instance.reason.empty() ||
                              instance.reason.code == ReasonCode::new_disk;
                     });
}

}  // namespace cierzo::test
