#include "agent/leader/drain_view.hpp"

#include <algorithm>
#include <set>

#include "agent/proto/json.hpp"
#include "manifests/join.hpp"
#include "resources/model/state_index.hpp"
#include "resources/reconciler/disk_decisions.hpp"
#include "resources/reconciler/snapshots/copies.hpp"
#include "resources/reconciler/steps/storage/data_protection.hpp"
#include "resources/storage/promotion.hpp"
#include "resources/storage/records.hpp"

namespace cierzo {
namespace {

constexpr api::Evacuation::Value evacuation_of(Leaving::State state) {
  return api::in_same_order(state, api::Evacuation::in_progress);
}
static_assert(evacuation_of(Leaving::State::blocked) == api::Evacuation::blocked);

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

constexpr const char* quarantined_owner = "its resource is quarantined or unreadable";

// Describes an instance that the plan does not evacuate: it has left, or only its disk is there.
api::EvacuationRow row_of(const ClusterState& cluster, const Plan& plan, const Observed& seen) {
  api::EvacuationRow row;
  row.set_instance(seen.name.value);
  row.set_state(api::Evacuation::in_progress);
  if (cluster.unreadable.contains(seen.resource) ||
      cluster.unreadable.contains(value_or(cluster.disk_records, seen.name).resource)) {
    row.set_state(seen.presence == Presence::absent ? api::Evacuation::disk_only
                                                    : api::Evacuation::blocked);
    row.set_reason(std::string(quarantined_owner) +
                   ", and can be neither moved nor stopped; see: agentctl status");
    return row;
  }
  const DesiredResource* desired = find_declaring_resource(cluster, seen.name);
  const bool stopped = desired && cluster.desired_state_of(*desired, seen.name) == Ensure::stopped;
  if (stopped && seen.presence == Presence::absent) {
    row.set_state(api::Evacuation::disk_only);
    row.set_reason(describe_stop(*desired) + ", so its disk stays on this host");
    return row;
  }
  const HostView* host = find_by(cluster.hosts, &HostView::id, seen.host);
  const auto has_replaced_it = [&](const Observed& vm) {
    return vm.name == seen.name && vm.presence == Presence::present &&
           reconciler::is_stranded(*host, seen, vm);
  };
  if (host && seen.presence == Presence::absent &&
      std::ranges::any_of(cluster.observed, has_replaced_it)) {
    row.set_state(api::Evacuation::disk_only);
    row.set_reason("it runs on another host, and its older disk stays on the unusable storage");
    return row;
  }
  if (host && host->state == HostState::lost && cluster.releases.contains(seen.name))
    row.set_state(api::Evacuation::waiting);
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

// Names the replicated disks that the drain copies, and those that it leaves with one copy.
void add_copy_forecast(const ClusterState& cluster, const Plan& plan, HostId host,
                       api::DrainView& view) {
  for (const DiskRedundancy& disk : plan.redundancy) {
    std::set<HostId> holders(disk.in_sync.begin(), disk.in_sync.end());
    holders.insert({disk.primary, disk.replica, disk.target});
    holders.erase(HostId{});
    if (holders.erase(host) == 0) continue;
    const Leaving* leaving = find_by(plan.leaving, &Leaving::instance, disk.instance);
    if (leaving && leaving->host != host) leaving = nullptr;
    if (!view.for_reboot() || (leaving && leaving->replaces_copy)) {
      const DesiredResource* desired = find_declaring_resource(cluster, disk.instance);
      if (desired && cluster.desired_state_of(*desired, disk.instance) == Ensure::running)
        view.add_full_copy(disk.instance.value);
    } else if (holders.size() == 1 || (holders.empty() && leaving)) {
      view.add_single_copy(disk.instance.value);
    }
  }
}

// The disk of a stopped resource stays, and so do its snapshots.
void add_snapshot_warnings(const ClusterState& cluster, HostId host, api::DrainView& view) {
  if (!cluster.jobs.snapshots || cluster.jobs.snapshots->names.empty()) return;
  const StateIndex index(cluster);
  const DiskRecords records(cluster, index);
  for (const DesiredResource& desired : cluster.desired) {
    if (desired.resource->ensure != Ensure::running) continue;
    for (const Instance& instance : desired.instances) {
      const bool keeps_copy = view.for_reboot() &&
                              records.of(instance).replication.state != ReplicationState::none &&
                              std::ranges::count(view.full_copy(), instance.name.value) == 0;
      if (keeps_copy || cluster.stopped_by(instance.name)) continue;
      const SnapshotsOnHost found = find_snapshots_on(
          cluster, find_snapshot_copies(cluster, index, instance, records.of(instance)), host);
      const std::string& name = instance.name.value;
      if (!found.only_there.empty()) {
        view.add_snapshots_left_behind(
            name + " leaves these snapshots behind, on a retained disk on " + view.host() + ": " +
            manifests::join(found.only_there, ", ") +
            (view.for_reboot() ? "; to keep them, stop the VM until the host is undrained" : ""));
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
    if (!find_declaring_resource(cluster_, disk.instance)) return;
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

  // The replicas of a quarantined resource stay, and are not replaced if they fall behind.
  void add_quarantined(api::DrainView& view) const {
    for (const auto& [name, record] : cluster_.disk_records) {
      if (!cluster_.unreadable.contains(record.resource)) continue;
      if (std::ranges::count(only_copies_, name.value) > 0) {
        add_evacuation(view, name.value, api::Evacuation::blocked,
                       std::string("its replica on this host is the only current copy, and ") +
                           quarantined_owner);
      } else if (replica_on(record.replication, host_.id)) {
        add_evacuation(view, name.value, api::Evacuation::replica_only, quarantined_owner);
      }
    }
  }

  // The plan does not describe the disks of scaled-in instances.
  void add_surplus(api::DrainView& view) const {
    for (const std::string& name : only_copies_) {
      const DiskRecord& record = cluster_.disk_records.at({name});
      if (find_declaring_resource(cluster_, {name}) || !record.may_be_lost ||
          cluster_.unreadable.contains(record.resource))
        continue;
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
    const auto is_surplus = [&](const DesiredResource& desired) {
      return desired.surplus.contains(disk.instance);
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
    const DesiredResource& desired = *find_declaring_resource(cluster_, disk.instance);
    const bool stopped = cluster_.desired_state_of(desired, disk.instance) == Ensure::stopped;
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
      if (host_.drained_for_reboot && !disk.blocked) return {};  // See DrainView.single_copy.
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

api::DrainMode::Value drain_mode(HostDrain drain) {
  if (drain == HostDrain::no) return api::DrainMode::no;
  return drain == HostDrain::all ? api::DrainMode::all : api::DrainMode::leave_vms;
}

const DesiredResource* find_declaring_resource(const ClusterState& cluster,
                                               const InstanceName& name) {
  for (const DesiredResource& desired : cluster.desired) {
    if (std::ranges::count(desired.instances, name, &Instance::name) > 0) return &desired;
  }
  return nullptr;
}

api::DrainView drain_view(const ClusterState& cluster, const Plan& plan, HostId host) {
  api::DrainView view;
  if (const HostView* host_view = find_by(cluster.hosts, &HostView::id, host)) {
    view.set_host(host_view->name);
    view.set_drain(drain_mode(host_view->drain));
    view.set_for_reboot(host_view->drained_for_reboot);
    // The catalog has the instances of a stopped host, and those of a lost one fail over.
    view.set_unreported(!host_view->inventory_known && host_view->state != HostState::stopped &&
                        host_view->state != HostState::lost);
  }
  std::set<std::string> listed;
  for (const Leaving& leaving : plan.leaving) {
    if (leaving.host != host) continue;
    listed.insert(leaving.instance.value);
    auto& row =
        add_evacuation(view, leaving.instance.value, evacuation_of(leaving.state), leaving.reason);
    row.set_loses_disk(leaving.loses_disk);
    row.set_live(leaving.live);
    row.set_restart(leaving.why_restarted);
  }
  for (const Observed& seen : cluster.observed) {
    const bool there = seen.presence != Presence::absent || seen.has_local_disk;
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
  disks.add_quarantined(view);
  disks.add_surplus(view);
  add_copy_forecast(cluster, plan, host, view);
  add_snapshot_warnings(cluster, host, view);
  return view;
}

}  // namespace cierzo
