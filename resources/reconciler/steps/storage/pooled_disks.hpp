// Retains or deletes the disks in the Ceph pool that no instance needs. They belong to no host, so
// the steps that remove a host's VMs and disks leave them alone.
#pragma once
#include <set>

#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// Call it after all other steps. It skips the instances that they have decided on. A disk whose
// instance the catalog does not know is left alone: the catalog may be the outdated part.
void remove_pooled_disks(Context& ctx);

// The instances of the resource that remove_pooled_disks() may still have work for. The catalog
// must not forget them before that.
[[nodiscard]] std::set<InstanceName> find_left_in_pool(const ClusterState& cluster,
                                                       const DesiredResource& desired);

}  // namespace cierzo::reconciler
