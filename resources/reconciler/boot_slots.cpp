#include "resources/reconciler/boot_slots.hpp"

#include <algorithm>

#include "resources/model/network/unreachable_hosts.hpp"
#include "resources/model/restart_policy.hpp"
#include "resources/scheduler/action_slots.hpp"

namespace cierzo::reconciler {
namespace {

std::string describe_boots(int count) {
  return "queued: " + std::to_string(count) + (count == 1 ? " VM is" : " VMs are") +
         " already starting";
}

}  // namespace

bool boots_guest(const ActionSpec& work) {
  const auto* start = std::get_if<StartVm>(&work);
  return start ? start->standby == Incarnation{} : std::holds_alternative<StartStandby>(work);
}

BootSlots::BootSlots(const ClusterState& cluster, const StateIndex& index) : cluster_(cluster) {
  for (const InFlight& command : cluster.in_flight) {
    if (will_report_command_results(index.host(command.action.on))) count_boot(command.action);
  }
  const auto note_expiry = [&](Time at) { next_expiry_ = std::min(next_expiry_.value_or(at), at); };
  for (const Observed& seen : cluster.observed) {
    if (seen.presence != Presence::present || seen.run != RunState::running ||
        seen.readiness != Readiness::booting) {
      continue;
    }
    if (cluster.policy.starts_max > 0 && cluster.now < seen.since + usual_boot_time) {
      ++in_cluster_;
      note_expiry(seen.since + usual_boot_time);
    }
    // A guest that reboots itself must not block a failover, nor a silent one that has resumed.
    if (cluster.policy.host_starts_max > 0 && seen.just_started &&
        cluster.now < seen.since + busy_boot_time) {
      on_hosts_[seen.host][seen.resource].insert(seen.name);
      note_expiry(seen.since + busy_boot_time);
    }
  }
}

void BootSlots::count_boot(const Action& action) {
  if (!boots_guest(action.work)) return;
  ++in_cluster_;
  on_hosts_[action.on][action.resource].insert(action.instance);
}

std::string BootSlots::queue_reason(const HostView& host, const ResourceName& resource) const {
  if (cluster_.policy.starts_max > 0 && in_cluster_ >= cluster_.policy.starts_max) {
    return describe_boots(in_cluster_) + ", and recovery.max_concurrent_starts is " +
           std::to_string(cluster_.policy.starts_max);
  }
  const int limit = cluster_.policy.host_starts_max;
  const auto booting = on_hosts_.find(host.id);
  if (limit == 0 || booting == on_hosts_.end()) return {};
  // A large resource can boot for minutes, and must not block the failover of another.
  const int share = std::max(limit - spare_slots, 1);
  int all = 0, counted = 0;
  for (const auto& [owner, vms] : booting->second) {
    const int count = static_cast<int>(vms.size());
    all += count;
    counted += owner == resource ? count : std::min(count, share);
  }
  if (counted < limit) return {};
  return describe_boots(all) + " on " + host.name +
         ", and recovery.max_concurrent_starts_per_host is " + std::to_string(limit);
}

}  // namespace cierzo::reconciler
