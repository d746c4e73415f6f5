#include "agent/api/views/hosts_view.hpp"

#include <algorithm>

#include "agent/api/views/status_view.hpp"
#include "agent/proto/json.hpp"
#include "manifests/join.hpp"
#include "manifests/nearest.hpp"
#include "monitor/health/degraded_hosts.hpp"
#include "resources/common/text.hpp"
#include "resources/model/state_index.hpp"
#include "resources/reconciler/snapshots/copies.hpp"
#include "resources/storage/records.hpp"

namespace cierzo {
namespace {

std::string until(Duration left) {
  return left == Duration::zero() ? "" : " for another " + format_duration(left);
}

}  // namespace

std::string suggest_host(const std::string& name, const std::vector<HostFacts>& hosts) {
  std::vector<std::string> known;
  for (const HostFacts& host : hosts) known.push_back(host.name);
  return manifests::did_you_mean(name, known, "see: agentctl host list");
}

void add_maintenance(api::HostRow& row, const HostMaintenance& maintenance, Duration left,
                     const Report* report, const std::string& upgrade) {
  const HostId host{row.id()};
  const DrainOrder order = value_or(maintenance.drained, host);
  // An administrator who reads "drained" may power the host off.
  const auto is_vm = [](const Observed& seen) { return seen.presence != Presence::absent; };
  const bool may_run_vms = report ? std::ranges::any_of(report->instances, is_vm)
                                  : row.state() == api::HostState::online;
  const std::string state =
      may_run_vms && row.state() != api::HostState::lost ? "draining" : "drained";
  const std::string drained = state + (order.for_reboot ? " for a reboot" : "");
  row.set_drain(drain_mode(order.vms));
  row.set_drained_for_reboot(order.for_reboot);
  if (maintenance.drained.contains(host) && upgrade.empty() &&
      row.state() == api::HostState::lost) {
    // An undrain does not help a lost host, so it must not displace the advice for the loss.
    const bool has_advice = row.reason_has_advice();
    add_reason(row, api::HostReason::drained, drained);
    row.set_reason_has_advice(has_advice);
  } else if (maintenance.drained.contains(host)) {
    add_reason(row, api::HostReason::drained,
               upgrade.empty()
                   ? drained + "; to accept VMs again, run: agentctl host undrain " + row.name()
                   : state + " for its upgrade, job " + upgrade + "; see: agentctl job list");
  }
  if (maintenance.shutdowns.contains(host) && row.state() == api::HostState::online) {
    add_reason(row, api::HostReason::shutdown,
               "shutting down; if it stays on, run: agentctl host undrain " + row.name());
  }
  const bool alone = maintenance.maintenance.contains(host);
  row.set_maintenance(alone || maintenance.maintenance.contains(HostId{}));
  if (alone) {
    add_reason(row, api::HostReason::maintenance,
               "in maintenance" + until(left) +
                   "; to resume management, run: agentctl maintenance off " + row.name());
  }
}

std::string describe_network_maintenance(const election::NetworkMaintenanceStatus& status,
                                         const election::Members& members) {
  if (status.left > Duration::zero()) {
    return "the network is in maintenance" + until(status.left) +
           ": the VMs of an unreachable host keep running, and do not fail over; to end it, run: "
           "agentctl maintenance off --network-outage";
  }
  std::string text;
  for (const auto& [host, lease] : status.unreachable) {
    text += (text.empty() ? "" : "; ") + members.name(host) +
            " has missed the end of the network maintenance, so its VMs cannot fail over" +
            until(lease) + "; if it is powered off, run: agentctl host confirm-lost " +
            members.name(host);
  }
  return text;
}

void add_degradation(api::HostRow& row, const DegradedRecords& degraded) {
  const DegradedRecord* record = find_value(degraded, HostId{row.id()});
  if (record == nullptr) return;
  row.set_degraded(to_string(record->kind));
  row.set_healthy(false);
  add_reason(row, api::HostReason::degraded,
             "degraded: " + record->measurement + ". It is used again after " +
                 format_duration(required_fault_free_time(*record)) +
                 " without a fault; after a repair, run: agentctl host undrain " + row.name());
}

std::uint32_t common_format_level(const std::vector<api::HostRow>& hosts) {
  const auto lowest = std::ranges::min_element(hosts, {}, &api::HostRow::highest_format_level);
  return lowest == hosts.end() ? 0 : lowest->highest_format_level();
}

std::string cluster_in_maintenance(Duration left) {
  return "the cluster is in maintenance" + until(left) +
         ": no VM is started, stopped or repaired; to end it, run: agentctl maintenance off";
}

std::vector<std::string> find_snapshots_left_behind(const ClusterState& cluster, const Move& move) {
  const DesiredResource* desired = find_declaring_resource(cluster, move.instance);
  if (!cluster.jobs.snapshots || cluster.jobs.snapshots->names.empty() || desired == nullptr)
    return {};
  const Instance& instance = *find_by(desired->instances, &Instance::name, move.instance);
  const StateIndex index(cluster);
  const DiskRecords records(cluster, index);
  const SnapshotCopies copies =
      find_snapshot_copies(cluster, index, instance, records.of(instance));
  const auto to = move.to == HostId{} ? std::nullopt : std::optional(move.to);
  return find_snapshots_on(cluster, copies, move.from, to).only_there;
}

api::RebalanceView rebalance_view(const ClusterState& cluster, const Plan& plan,
                                  const std::vector<RebalanceMove>& better) {
  const auto name_of = [&](HostId id) {
    const auto found = std::ranges::find(cluster.hosts, id, &HostView::id);
    return found == cluster.hosts.end() ? std::string() : found->name;
  };
  api::RebalanceView view;
  for (const RebalanceMove& proposal : better) {
    api::MoveRow& row = *view.add_moves();
    row.set_instance(proposal.move.instance.value);
    row.set_from(name_of(proposal.move.from));
    row.set_to(name_of(proposal.move.to));
    row.set_reason(proposal.reason);
    row.set_loses_disk(proposal.loses_disk);
    row.set_live(proposal.live);
    api::append(*row.mutable_snapshots_left_behind(),
                find_snapshots_left_behind(cluster, proposal.move));
  }
  api::append(*view.mutable_pinned(), describe_storage_bound_vms(cluster));
  if (!cluster.move || plan.move_over) return view;
  view.set_current(cluster.move->instance.value);
  view.clear_moves();  // The next moves are unknown until this one has finished.
  for (const Blocked& blocked : plan.blocked) {
    if (blocked.instance != cluster.move->instance) continue;
    view.set_reason(blocked.reason.text);
    view.set_failed(!blocked.waiting);
  }
  return view;
}

std::map<std::string, std::string> disks_on_drained_hosts(const ClusterState& cluster,
                                                          const ResourceName& resource,
                                                          const std::set<InstanceName>& starting) {
  std::map<std::string, std::string> left;
  for (const Observed& seen : cluster.observed) {
    const DesiredResource* desired = find_declaring_resource(cluster, seen.name);
    const bool stopped =
        desired && desired->resource->name == resource &&
        (desired->resource->ensure == Ensure::stopped || starting.contains(seen.name));
    if (!stopped || seen.presence != Presence::absent || !seen.has_local_disk) continue;
    // Such an instance does not depend on this disk.
    const auto instance = std::ranges::find(desired->instances, seen.name, &Instance::name);
    if (storage_traits(instance->disk).redundant) continue;
    for (const HostView& host : cluster.hosts) {
      if (host.id == seen.host && host.drain == HostDrain::all) left[host.name] = seen.name.value;
    }
  }
  return left;
}

api::ApiResponse would_lose_disks(const std::map<std::string, std::string>& left) {
  std::vector<std::string> errors;
  for (const auto& [host, instance] : left) {
    errors.push_back("the disk of " + instance + " is on " + host + ", which is drained");
  }
  return api::refused("the resource would start on other hosts with empty disks", errors,
                      "undrain the host first: agentctl host undrain " + left.begin()->first);
}

}  // namespace cierzo
