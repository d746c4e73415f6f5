// Implements `agentctl scale`: how many instances a role has, and which ones. Pure.
//
// A scale-in removes the instances in a cloud first, then those with the lowest load, and among
// equals those with the highest positions. RoleSpec::spared stores the choice, so that it does not
// change while they drain or after a leader change. A scale-out fills the lowest positions first.
//
// The scaled number is stored separately from the manifest's count. It survives an apply unless the
// role's count changes or there are too few addresses. The apply reports either outcome. An
// autoscaled role always keeps its number, within the limits of its new policy.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

// The load of each role's VMs. A missing entry means unknown and ranks highest. An
// absent instance ranks lowest.
using Loads = std::map<RoleName, std::map<InstanceName, int>>;
inline constexpr int load_of_absent = -1;
[[nodiscard]] Loads loads_of(const ClusterState& cluster, const ResourceName& resource);

// Maps each instance in a cloud to the position of that cloud in its role's order of preference.
using CloudRanks = std::map<InstanceName, std::ptrdiff_t>;

// Returns the resource's instances that are in a cloud.
[[nodiscard]] CloudRanks cloud_instances(const ClusterState& cluster, const ResourceName& resource);

// Scales roles to the numbers in `wanted`. For unknown roles, too few addresses or numbers below
// the type's minimum, it returns all errors and changes nothing. A scale-in removes the instances
// of `borrowed` before any other that has a VM, unless they run the jobs of a queue. It begins
// with the least preferred cloud.
[[nodiscard]] std::vector<std::string> scale(Resource& resource, const Type& type,
                                             const std::map<std::string, int>& wanted,
                                             const Loads& loads, const CloudRanks& borrowed = {});

// Copies the unused slots and the scaled numbers from `before` to its replacement `declared`, which
// has its identities (identity.hpp). A number is kept only if the role's count is unchanged.
// Returns a notice for each role whose scaled number differs from the manifest.
[[nodiscard]] std::vector<std::string> carry_over_scaling(const Resource& before,
                                                          Resource& declared, const Type& type);

// Chooses the slots as scale() does, for each role that has cloud instances or follows a queue, and
// that `declared` makes smaller. It follows carry_over_scaling().
void choose_remaining_slots(const Resource& before, Resource& declared,
                            const ClusterState& cluster);

// Adds to `declared.leaving` the slots of `before`, including its leaving ones, that the new
// manifest drops. It skips a slot if its address is `taken`, if its VM is still declared, or if the
// type no longer has its role and thus its scripts.
void carry_over_leaving_slots(const Resource& before, Resource& declared, const Type& type,
                              const std::set<std::string>& taken);

// Removes the leaving slots that have no instance in `left`. Returns true if it removed any.
[[nodiscard]] bool prune_leaving_slots(Resource& resource, const std::set<InstanceName>& left);

}  // namespace cierzo
