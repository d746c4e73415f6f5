// The groups of VMs that a verification boots together. Pure.
#pragma once
#include <set>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// False if the instance runs only from a cloud provider's image. No backup contains such an image,
// so a verification cannot boot it.
[[nodiscard]] bool has_non_cloud_image(const Resource& resource, const Instance& instance);

// Returns a lab of one seat for each seat of a lab, and any other resource as one group. That group
// lacks the roles without a host image, and their dependent roles unless those are backed up.
[[nodiscard]] std::vector<DesiredResource> verification_groups(const DesiredResource& desired);

// Returns the instances of a group that a verification boots: all for an empty `only`, and
// otherwise that instance with those of the roles that start before it. It is empty if the group
// lacks `only`.
[[nodiscard]] std::set<InstanceName> find_booted_instances(const DesiredResource& group,
                                                           const InstanceName& only);

}  // namespace cierzo
