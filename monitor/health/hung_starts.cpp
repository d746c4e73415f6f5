#include "monitor/health/hung_starts.hpp"

#include "resources/model/state_index.hpp"

namespace cierzo {
namespace {

// How long a start hangs before it times out, and how long it counts afterward.
constexpr Duration hung_start_window = std::chrono::minutes(2);

}  // namespace

HostFaults find_hung_starts(const ClusterState& cluster) {
  HostFaults faults;
  std::optional<StateIndex> index;
  std::map<HostId, std::set<ResourceName>> resources;
  for (const Observed& hung : cluster.observed) {
    if (!hung.start.timed_out || cluster.now - hung.start.last > hung_start_window) continue;
    if (cluster.is_temporary(hung.name)) continue;  // A test must not move other VMs.
    if (!index) index.emplace(cluster);
    std::set<HostId> have_started;
    const Observed* moved = nullptr;
    bool hangs_elsewhere = false;
    for (const Observed& other : cluster.observed) {
      const bool is_same_vm = other.name == hung.name && other.host != hung.host;
      hangs_elsewhere = hangs_elsewhere || (is_same_vm && other.start.timed_out);
      if (other.presence != Presence::present || other.run != RunState::running ||
          other.since < hung.start.last - hung_start_window) {
        continue;
      }
      have_started.insert(other.host);
      if (is_same_vm) moved = &other;
    }
    if (hangs_elsewhere || have_started.empty() || have_started.contains(hung.host)) continue;
    resources[hung.host].insert(index->resource_of(hung.name));
    if (!moved && resources[hung.host].size() < 2) continue;
    faults[hung.host] = {HostFault::Kind::hung_starts,
                         "its hypervisor timed out starting " + hung.name.value +
                             (moved ? ", which then started on " + index->host_name(moved->host)
                                    : " and other VMs, while other hosts start theirs")};
  }
  return faults;
}

}  // namespace cierzo
