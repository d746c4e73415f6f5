// Hosts that say nothing: what may still be expected of them, and whom a deletion waits for.
#pragma once
#include <algorithm>
#include <set>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// Will the end of what it has under way be heard of soon? Not where it is removed (null), lost,
// held, silent without a guard, or its hypervisor does not answer. Any of that may last for days,
// so such work must not count against a limit that others share.
[[nodiscard]] inline bool reports_progress(const HostView* host) {
  return host != nullptr && host->state != HostState::lost && host->state != HostState::stopped &&
         host->fencing_due == Time{} && host->hypervisor_answers;
}

// A host that may still have some of what was deleted, which is not forgotten before it has
// reported or is lost. None: whatever is not observed is nowhere.
[[nodiscard]] inline const HostView* find_unreported_host(const ClusterState& cluster) {
  const auto found = std::ranges::find_if(cluster.hosts, [](const HostView& host) {
    const bool known = host.inventory_known && host.hypervisor_answers;
    return host.state != HostState::lost && (host.state != HostState::online || !known);
  });
  return found == cluster.hosts.end() ? nullptr : &*found;
}

// Machines that a running resource no longer wants, and whose data may lie on a lost host that this
// leader never heard. Once forgotten, their disks would be removed when that host is back, although
// a service may still need them. While the brake is on that is all of them: they may have work.
// (scale_in.cpp)
[[nodiscard]] std::set<InstanceName> surplus_with_unknown_data(const ClusterState& cluster);

}  // namespace cierzo
