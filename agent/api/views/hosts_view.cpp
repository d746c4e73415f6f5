#include "agent/api/views/hosts_view.hpp"

#include <algorithm>

#include "agent/api/views/status_view.hpp"
#include "agent/proto/json.hpp"
#include "manifests/join.hpp"
#include "manifests/nearest.hpp"
#include "resources/common/text.hpp"
#include "resources/model/state_index.hpp"
#include "resources/reconciler/disk_decisions.hpp"
#include "resources/reconciler/snapshots/copies.hpp"
#include "resources/storage/promotion.hpp"
#include "resources/storage/records.hpp"

namespace cierzo {
namespace {

api::DrainMode::Value drain_mode(HostDrain drain) {
  if (drain == HostDrain::no) return api::DrainMode::no;
  return drain == HostDrain::all ? api::DrainMode::all : api::DrainMode::keep_disks;
}

constexpr api::Evacuation::Value evacuation_of(Leaving::State state) {
  return api::in_same_order(state, api::Evacuation::in_progress);
}
static_assert(evacuation_of(Leaving::State::blocked) == api::Evacuation::blocked);

std::string until(Duration left) {
  return left == Duration::zero() ? "" : " for another " + format_duration(left);
}

const DesiredResource* resource_of(const ClusterState& cluster, const InstanceName& name) {
  for (const DesiredResource& desired : cluster.desired) {
    if (std::ranges::count(desired.instances, name, &Instance::name) > 0) return &desired;
  }
  return nullptr;
}

// Precondition: an instance of the resource is stopped.
std::string describe_stop(const DesiredResource& desired) {
  return desired.resource->ensure == Ensure::stopped ? "its resource is stopped" : "it is stopped";
}

api::EvacuationRow& add_evacuation(api::DrainView& view, const std::string& instance,
                                   api::Evacuation::Value state, const std::string& reason) {
  api::EvacuationRow& row = *view.add_instances();
  row.set_instance(instance);
  row.set_state(state);
  row.set_reason(reason);
  return row;
}

// Describes an instance that the plan does not evacuate: it has left, or only its disk is there.
api::EvacuationRow row_of(const ClusterState& cluster, const Plan& plan, const Observed& seen) {
  api::EvacuationRow row;
  row.set_instance(seen.name.value);
  row.set_state(api::Evacuation::in_progress);
  const DesiredResource* desired = resource_of(cluster, seen.name);
  const bool stopped = desired && cluster.ensure_of(*desired, seen.name) == Ensure::stopped;
  if (stopped && seen.presence == Presence::absent) {
    row.set_state(api::Evacuation::disk_only);
    row.set_reason(describe_stop(*desired) + ", so its disk stays on this host");
    return row;
  }
  for (const Blocked& blocked : plan.blocked) {
    if (blocked.instance == seen.name) row.set_reason(blocked.reason.text);
  }
  for (const Action& action : plan.actions) {
    if (action.instance == seen.name) row.set_reason(action.reason);
  }
  if (row.reason().empty())
    row.set_reason("running on another host; the old disk is removed when the VM is ready");
  return row;
}

// The disk of a stopped resource stays, and so do its snapshots.
void add_snapshot_warnings(const ClusterState& cluster, HostId host, api::DrainView& view) {
  if (!cluster.snapshots || cluster.snapshots->names.empty()) return;
  const StateIndex index(cluster);
  const DiskRecords records(cluster, index);
  for (const DesiredResource& desired : cluster.desired) {
    if (desired.resource->ensure != Ensure::running) continue;
    for (const Instance& instance : desired.instances) {
      if (cluster.stopped.contains(instance.name)) continue;
      const SnapshotsOnHost found = find_snapshots_on(
          cluster, find_snapshot_copies(cluster, index, instance, records.of(instance)), host);
      const std::string& name = instance.name.value;
      if (!found.only_there.empty()) {
        view.add_snapshots_left_behind(
            name + " leaves these snapshots behind, and they are lost when the retained disk on " +
            view.host() + " expires: " + manifests::join(found.only_there, ", "));
      }
      if (!found.elsewhere_too.empty()) {
        view.add_snapshots_weakened(
            name + " keeps these snapshots, but a replica that replaces its copy on " +
            view.host() + " lacks them: " + manifests::join(found.elsewhere_too, ", "));
      }
    }
  }
}

// Adds what a drain must know about the replicated disks. It has no memory of where they were, so
// it waits for every sync of a disk that may be on the drained host.
class DrainedDisks {
 public:
  DrainedDisks(const ClusterState& cluster, HostId host)
      : cluster_(cluster),
        index_(cluster),
        host_(*index_.host(host)),
        only_copies_(find_replicas_on(cluster, host).only_copy) {}

  void add(const DiskRedundancy& disk, api::DrainView& view) const {
    auto& rows = *view.mutable_instances();
    auto* listed = find_by(rows, &api::EvacuationRow::instance, disk.instance.value);
    api::EvacuationRow row = describe(disk);
    if (row.state() == api::Evacuation::unknown) return;
    row.set_instance(disk.instance.value);
    if (listed == nullptr) {
      *view.add_instances() = std::move(row);
    } else if (listed->state() == api::Evacuation::disk_only) {
      *listed = std::move(row);
    }
  }

  // The plan does not describe the disks of scaled-in instances.
  void add_surplus(api::DrainView& view) const {
    for (const std::string& name : only_copies_) {
      if (resource_of(cluster_, {name}) || !cluster_.disk_records.at({name}).may_be_lost) continue;
      add_evacuation(view, name, api::Evacuation::blocked,
                     "its replica on this host is the only current copy, and the instance is "
                     "scaled in; scale its role out first");
    }
    for (const RetainedDisk& disk : host_.retained) {
      if (!is_only_copy_of_surplus(disk)) continue;
      add_evacuation(view, disk.instance.value, api::Evacuation::blocked,
                     "its retained disk on this host is the only current copy, and the instance is "
                     "scaled in; " +
                         advise_replica_host(disk) +
                         "scale its role out first, or delete the data: agentctl disk purge " +
                         disk.instance.value + " --id " + disk.id);
    }
  }

 private:
  [[nodiscard]] bool is_only_copy_of_surplus(const RetainedDisk& disk) const {
    const DiskRecord* found = find_value(cluster_.disk_records, disk.instance);
    const auto is_surplus = [&](const DesiredResource& one) {
      return one.surplus.contains(disk.instance);
    };
    if (!found || std::ranges::none_of(cluster_.desired, is_surplus)) return false;
    const DiskRecord& record = *found;
    const ReplicationState state = record.replication.state;
    return record.host == host_.id && record.incarnation == disk.last &&
           state != ReplicationState::none && find_replicas_in_sync(index_, record).empty();
  }

  // Returns "bring back node2, which has its replica, or " if that would help.
  [[nodiscard]] std::string advise_replica_host(const RetainedDisk& disk) const {
    const ReplicationRecord& record = cluster_.disk_records.at(disk.instance).replication;
    const HostView* host = index_.host(record.replica);
    if (record.state != ReplicationState::in_sync || !host || StateIndex::answers(*host)) return {};
    return "bring back " + host->name + ", which has its replica, or ";
  }

  static api::EvacuationRow make_row(api::Evacuation::Value state, const std::string& reason) {
    api::EvacuationRow row;
    row.set_state(state);
    row.set_reason(reason);
    return row;
  }

  // The state of the result is `unknown` if the disk does not concern the drain.
  [[nodiscard]] api::EvacuationRow describe(const DiskRedundancy& disk) const {
    const DesiredResource& desired = *resource_of(cluster_, disk.instance);
    const bool stopped = cluster_.ensure_of(desired, disk.instance) == Ensure::stopped;
    if (disk.state == ReplicationState::promoting && disk.replica == host_.id) {
      return make_row(api::Evacuation::in_progress, "its replica is being promoted on this host");
    }
    if (std::ranges::count(only_copies_, disk.instance.value) > 0) {
      return make_row(api::Evacuation::blocked,
                      "its replica on this host is the only current copy, because its disk on " +
                          index_.host_name(disk.primary) + " is unavailable");
    }
    if (disk.primary == host_.id)
      return stopped ? describe_stopped(disk, describe_stop(desired)) : api::EvacuationRow{};
    if (disk.target == host_.id || std::ranges::count(disk.in_sync, host_.id) > 0) {
      if (!stopped && !disk.blocked &&
          (disk.target != HostId{} || !disk.reason.empty() ||
           std::ssize(disk.in_sync) >= disk.copies)) {
        return make_row(api::Evacuation::syncing,
                        disk.reason.empty() ? "moving its replica" : disk.reason);
      }
      return make_row(api::Evacuation::replica_only, stopped        ? describe_stop(desired)
                                                     : disk.blocked ? disk.reason
                                                                    : "no other host can take it");
    }
    const Observed* vm = index_.may_run(disk.instance);
    const Instance& instance =
        *std::ranges::find(desired.instances, disk.instance, &Instance::name);
    if (disk.state == ReplicationState::in_sync || stopped || !pool_rank(instance, host_) || !vm ||
        vm->presence != Presence::present) {
      return {};
    }
    return make_row(disk.blocked ? api::Evacuation::degraded : api::Evacuation::syncing,
                    disk.reason.empty() ? "preparing a replica" : disk.reason);
  }

  [[nodiscard]] api::EvacuationRow describe_stopped(const DiskRedundancy& disk,
                                                    const std::string& why) const {
    const HostView* other = index_.host(disk.replica);
    if (disk.in_sync.empty() || !other || !StateIndex::answers(*other)) {
      return make_row(api::Evacuation::blocked,
                      "this host has the only current copy of its disk, and " + why);
    }
    return make_row(api::Evacuation::disk_only, "keeps its disk on this host, because " + why +
                                                    "; its replica on " + other->name +
                                                    " is in sync");
  }

  const ClusterState& cluster_;
  const StateIndex index_;
  const HostView& host_;
  const std::vector<std::string> only_copies_;
};

}  // namespace

std::string suggest_host(const std::string& name, const std::vector<HostFacts>& hosts) {
  std::vector<std::string> known;
  for (const HostFacts& host : hosts) known.push_back(host.name);
  return manifests::did_you_mean(name, known, "see: agentctl hosts");
}

api::NetworkRow network_row(const NetworkConfig& network) {
  api::NetworkRow row;
  row.set_name(network.name);
  row.set_cidr(network.cidr);
  row.set_bridge(network.bridge);
  row.set_gateway(network.gateway);
  api::append(*row.mutable_dns(), network.dns);
  row.set_vlan(network.vlan);
  api::append(*row.mutable_dhcp_servers(), network.dhcp_servers);
  return row;
}

void add_maintenance(api::HostRow& row, const HostMaintenance& maintenance, Duration left) {
  const HostId host{row.id()};

  row.set_drain(drain_mode(value_or(maintenance.drained, host, HostDrain::no)));
  if (maintenance.drained.contains(host)) {
    add_reason(row, api::HostReason::drained,
               "drained; to accept VMs again, run: agentctl undrain " + row.name());
  }
  if (maintenance.shutdowns.contains(host) && row.state() == api::HostState::online) {
    add_reason(row, api::HostReason::shutdown,
               "shutting down; if it stays on, run: agentctl undrain " + row.name());
  }
  const bool alone = maintenance.maintenance.contains(host);
  row.set_maintenance(alone || maintenance.maintenance.contains(HostId{}));
  if (alone) {
    add_reason(row, api::HostReason::maintenance,
               "in maintenance" + until(left) +
                   "; to resume management, run: agentctl maintenance off " + row.name());
  }
}

std::string cluster_in_maintenance(Duration left) {
  return "the cluster is in maintenance" + until(left) +
         ": no VM is started, stopped or repaired; to end it, run: agentctl maintenance off";
}

api::DrainView drain_view(const ClusterState& cluster, const Plan& plan, HostId host) {
  api::DrainView view;
  if (const HostView* one = find_by(cluster.hosts, &HostView::id, host)) {
    view.set_host(one->name);
    view.set_drain(drain_mode(one->drain));
    // The catalog has the instances of a stopped host, and those of a lost one fail over.
    view.set_unreported(!one->inventory_known && one->state != HostState::stopped &&
                        one->state != HostState::lost);
  }
  std::set<std::string> listed;
  for (const Leaving& one : plan.leaving) {
    if (one.host != host) continue;
    listed.insert(one.instance.value);
    auto& row = add_evacuation(view, one.instance.value, evacuation_of(one.state), one.reason);
    row.set_loses_disk(one.loses_disk);
    row.set_live(one.live);
  }
  for (const Observed& seen : cluster.observed) {
    const bool there = seen.presence != Presence::absent || seen.overlay;
    if (seen.host != host || !there || !listed.insert(seen.name.value).second) continue;
    *view.add_instances() = row_of(cluster, plan, seen);
  }
  for (const InFlight& sent : cluster.in_flight) {
    const std::string& name = sent.action.instance.value;
    if (std::holds_alternative<Replicate>(sent.action.work)) continue;
    if (sent.action.on != host || !listed.insert(name).second) continue;
    add_evacuation(view, name, api::Evacuation::in_progress, "an action is in progress");
  }
  if (view.drain() == api::DrainMode::no) return view;
  const DrainedDisks disks(cluster, host);
  for (const DiskRedundancy& disk : plan.redundancy) disks.add(disk, view);
  disks.add_surplus(view);
  add_snapshot_warnings(cluster, host, view);
  return view;
}

std::vector<std::string> find_snapshots_left_behind(const ClusterState& cluster, const Move& move) {
  const DesiredResource* desired = resource_of(cluster, move.instance);
  if (!cluster.snapshots || cluster.snapshots->names.empty() || desired == nullptr) return {};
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
  for (const RebalanceMove& one : better) {
    api::MoveRow& row = *view.add_moves();
    row.set_instance(one.move.instance.value);
    row.set_from(name_of(one.move.from));
    row.set_to(name_of(one.move.to));
    row.set_reason(one.reason);
    row.set_loses_disk(one.loses_disk);
    row.set_live(one.live);
    api::append(*row.mutable_snapshots_left_behind(),
                find_snapshots_left_behind(cluster, one.move));
  }
  api::append(*view.mutable_pinned(), bound_by_storage(cluster));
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
    const DesiredResource* desired = resource_of(cluster, seen.name);
    const bool stopped =
        desired && desired->resource->name == resource &&
        (desired->resource->ensure == Ensure::stopped || starting.contains(seen.name));
    if (!stopped || seen.presence != Presence::absent || !seen.overlay) continue;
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
  return api::refused("the resource would start on other hosts with empty disks", std::move(errors),
                      "undrain the host first: agentctl undrain " + left.begin()->first);
}

}  // namespace cierzo
