// Finds the changes of a manifest that delete stateful disks, for `apply --keep-disks`. The leader
// itself refuses the changes that need --new-disks (diff.hpp, volume_changes.hpp). Pure.
#pragma once

#include <string>
#include <vector>

#include "resources/model/resource.hpp"

namespace cierzo {

// Returns one error for a deletion of the resource, and one for each of these kinds of stateful
// instance: removed, made stateless, or given a standby or a new root disk next to its volumes.
// Their disks would be deleted at once, after the retention period, or at the next failover.
[[nodiscard]] std::vector<std::string> find_discarded_disks(const Resource& stored,
                                                            const Type& stored_type,
                                                            Resource declared, const Type& type);

}  // namespace cierzo
