// The invariant that a resource never stays `converging` without a stated reason.
#pragma once
#include <algorithm>

#include "monitor/status/status.hpp"

namespace cierzo::test {

// True when the resource is converging and `agentctl status` does not say why. The states starting,
// booting and stopping explain themselves. The remark that a VM has a new disk explains nothing.
[[nodiscard]] inline bool converges_without_reason(const ResourceStatus& resource) {
  return resource.state == ResourceState::converging &&
         std::all_of(resource.instances.begin(), resource.instances.end(),
                     [](const InstanceStatus& instance) {
                       const bool in_transition = instance.state == InstanceState::starting ||
                                                  instance.state == InstanceState::booting ||
                                                  instance.state == InstanceState::stopping;
                       if (instance.reason.code == ReasonCode::new_disk) return true;
                       return instance.reason.empty() &&
                              !(in_transition && instance.reason.code != ReasonCode::none);
                     });
}

}  // namespace cierzo::test
