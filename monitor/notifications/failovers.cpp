#include "monitor/notifications/failovers.hpp"

#include <set>
#include <utility>

#include "manifests/join.hpp"

namespace cierzo::notify {
namespace {

bool has_failed(const HostView& host) {
  return host.state == HostState::lost && !host.vacated && !host.added;
}

bool is_stuck(ReasonCode code) {
  return code == ReasonCode::disk_unavailable ||
         (code >= ReasonCode::no_eligible_host && code <= ReasonCode::unknown_pool_host);
}

}  // namespace

void FailoverDetector::inherit(const Failovers& failovers) {
  for (const auto& [instance, from] : failovers) inherited_.insert({instance});
}

void FailoverDetector::update_last_hosts(const ClusterState& cluster) {
  std::map<InstanceName, HostId> homes;
  std::set<InstanceName> wanted;
  for (const DesiredResource& desired : cluster.desired) {
    if (desired.resource->temporary) continue;
    const Rollback* rollback =
        cluster.jobs.snapshots
            ? find_value(cluster.jobs.snapshots->rollbacks, desired.resource->name)
            : nullptr;
    for (const Instance& instance : desired.instances) {
      if (cluster.desired_state_of(desired, instance.name) != Ensure::running) continue;
      if (rollback && rollback->covers(instance.name)) continue;
      wanted.insert(instance.name);
      const HostId* home = find_value(homes_, instance.name);
      if (home == nullptr && (!is_first_ || cluster.cloud.launches.contains(instance.name)))
        continue;
      homes[instance.name] = home ? *home : HostId{};
    }
  }
  for (const Observed& seen : cluster.observed) {
    const HostView* host = find_by(cluster.hosts, &HostView::id, seen.host);
    if (!host || host->state != HostState::online || !wanted.contains(seen.name)) continue;
    const auto home = homes.find(seen.name);
    const bool is_unknown = home != homes.end() && home->second == HostId{};
    const bool runs = seen.presence == Presence::present && seen.arrival == Arrival::no;
    if (runs) shut_down_.erase(seen.name);
    if (runs || (is_unknown && seen.has_local_disk)) homes[seen.name] = seen.host;
  }
  for (const InstanceName& name : std::exchange(inherited_, {})) {
    if (value_or(homes, name) == HostId{}) homes.erase(name);
  }
  for (const InFlight& sent : cluster.in_flight) {
    if (is_graceful_stop(sent.action.work)) shut_down_.insert(sent.action.instance);
  }
  std::erase_if(shut_down_, [&](const InstanceName& name) { return !wanted.contains(name); });
  homes_ = std::move(homes);
  is_first_ = false;
}

Failovers FailoverDetector::take(const ClusterState& cluster, const Plan& plan) {
  update_last_hosts(cluster);
  std::map<InstanceName, HostId> moves;  // With the destination, which is zero for a cloud.
  std::set<InstanceName> promoted;
  for (const Action& action : plan.actions) {
    if (std::holds_alternative<StartVm>(action.work)) moves[action.instance] = action.on;
    if (is_graceful_stop(action.work)) shut_down_.insert(action.instance);
  }
  for (const LaunchOrder& order : plan.cloud.launches) moves[order.instance.name] = {};
  for (const DiskRedundancy& disk : plan.redundancy) {
    if (disk.state != ReplicationState::promoting) continue;
    moves[disk.instance] = disk.replica;
    promoted.insert(disk.instance);
  }
  std::vector<std::string> failed;
  for (const HostView& host : cluster.hosts) {
    if (has_failed(host)) failed.push_back(host.name);
  }
  // An instance that cannot start is a problem, and no failover until it starts.
  std::set<InstanceName> stuck;
  for (const Blocked& blocked : plan.blocked) {
    if (moves.contains(blocked.instance)) continue;
    // The instance waits for its host, and may yet resume there. (rule 33: failover delay)
    if (blocked.reason.code == ReasonCode::host_unreachable) stuck.insert(blocked.instance);
    if (!is_stuck(blocked.reason.code)) continue;
    stuck.insert(blocked.instance);
    // The instance may have waited since long before this leader, or never have run.
    if (value_or(homes_, blocked.instance) == HostId{}) homes_.erase(blocked.instance);
  }
  Failovers found;
  for (const auto& [name, to] : moves) {
    if (!homes_.contains(name)) continue;
    const HostId home = homes_.at(name);
    const HostView* host = find_by(cluster.hosts, &HostView::id, home);
    if (host ? has_failed(*host) : !failed.empty()) {
      const std::string from = host ? host->name : manifests::join(failed, " or ");
      std::erase_if(homes_, [&](const auto& entry) {
        if (entry.second != home || stuck.contains(entry.first)) return false;
        found[entry.first.value] = from;
        return true;
      });
      continue;
    }
    if (host == nullptr || to == home) continue;
    const bool is_planned = host->drain != HostDrain::no || host->vacated ||
                            cluster.jobs.requests.contains(name) || shut_down_.contains(name) ||
                            (cluster.move && cluster.move->instance == name);
    if (is_planned || (!promoted.contains(name) && !cluster.cut_from_ceph.contains(home))) continue;
    found[name.value] = host->name;
    homes_.erase(name);
  }
  return found;
}

}  // namespace cierzo::notify
