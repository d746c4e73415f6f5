// Questions about hosts that do not report.
#pragma once
#include <algorithm>
#include <set>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// True when the end of the host's commands will be reported soon. That is false for a host that is
// removed (null), lost, stopped or unreachable without a guard, or whose hypervisor hangs. Those
// states can last for days, so such commands must not count against a shared limit.
[[nodiscard]] inline bool will_report_command_results(const HostView* host) {
  return host != nullptr && host->state != HostState::lost && host->state != HostState::stopped &&
         host->fencing_due == Time{} && host->hypervisor_answers;
}

// Returns a host that may still have VMs or disks of a deleted resource, or nullptr. The resource
// stays in the catalog until that host has reported or is lost.
[[nodiscard]] inline const HostView* find_unreported_host(const ClusterState& cluster) {
  const auto found = std::ranges::find_if(cluster.hosts, [](const HostView& host) {
    const bool known = host.inventory_known && host.hypervisor_answers;
    return host.state != HostState::lost && (host.state != HostState::online || !known);
  });
  return found == cluster.hosts.end() ? nullptr : &*found;
}

// Returns the surplus instances whose data may be on a lost host without a report. They must stay
// in the catalog, or their disks would be removed when the host returns. During a mass failure that
// applies to all surplus instances, which may have unfinished work. (scale_in.cpp)
[[nodiscard]] std::set<InstanceName> surplus_with_unknown_data(const ClusterState& cluster);

}  // namespace cierzo
