#include "agent/leader/snapshots/assignment.hpp"

#include <algorithm>

#include "resources/reconciler/snapshots/copies.hpp"
#include "resources/storage/damage.hpp"
#include "resources/storage/promotion.hpp"
#include "resources/storage/records.hpp"
#include "resources/storage/same_storage.hpp"

namespace cierzo {
namespace {

Assignment left_out(const Instance& instance, const std::string& why) {
  return {.warnings = {instance.name.value + " is not in the snapshot: " + why}};
}

Assignment taken_on(HostId host) {
  backup::Part part;
  part.set_host(host.value);
  return {{part}};
}

Assignment locate_pooled_disk(const ClusterState& cluster, const Instance& instance,
                              const DiskRecord& record) {
  if (record.host == HostId{} || record.abandoned) return left_out(instance, "it has no disk yet");
  for (const HostView& host : cluster.hosts) {
    if (StateIndex::answers(host) && std::ranges::count(host.pool.disks, instance.name) > 0 &&
        storage_problem(instance, record, host, false).empty()) {
      return taken_on(host.id);
    }
  }
  return {.wait_reason = "no host can reach the RBD disk of " + instance.name.value};
}

Assignment locate_stopped_disk(const ClusterState& cluster, const StateIndex& index,
                               const DesiredResource& desired, const Instance& instance,
                               const DiskRecord& record) {
  const std::string& name = instance.name.value;
  const Copies copies = index.copies(instance);
  if (!copies.unknown.empty())
    return {.wait_reason = name + ": " + copies.unknown, .permanent = !copies.is_awaited()};
  if (!copies.live.empty() || index.in_flight(instance.name) || !record.restore.empty() ||
      record.replication.state == ReplicationState::promoting) {
    return {.wait_reason = name + " has not stopped yet"};
  }
  if (storage_traits(instance.disk).pooled) return locate_pooled_disk(cluster, instance, record);
  if (const auto awaited = find_awaited_disk(cluster, index, desired, instance, record, copies))
    return {.wait_reason = name + ": " + awaited->where, .permanent = true};
  if (copies.disks.empty() || copies.disks.front()->disk_unused || record.abandoned)
    return left_out(instance, "it has no disk yet");
  return taken_on(copies.disks.front()->host);
}

// A stopped VM's replica on an offline host is left out. A running VM is about to lose it.
Assignment add_replica_parts(const StateIndex& index, const DiskRecord& record,
                             Assignment located) {
  const backup::Part disk = located.parts.front();
  const InstanceName name{disk.instance()};
  const Assignment unsettled{.wait_reason = "a replica of " + name.value + " is changing"};
  const auto replicas = find_replicas_in_sync(index, record);
  if (index.replicating(name, {disk.host()}) ||
      (disk.running() && replicas.size() != record.replication.replicas.size())) {
    return unsettled;
  }
  for (const HostedReplica* hosted : replicas) {
    if (!hosted->replica->complete || index.replicating(name, hosted->host->id)) return unsettled;
    backup::Part& part = located.parts.emplace_back(disk);
    part.set_host(hosted->host->id.value);
    part.set_replica(hosted->replica->generation);
  }
  return located;
}

Assignment assign_instance(const ClusterState& cluster, const StateIndex& index,
                           const DesiredResource& desired, const Instance& instance,
                           const DiskRecord& record, bool stopped) {
  const Copies copies = index.copies(instance);
  if (!storage_traits(instance.disk).managed) return left_out(instance, "it has disk_mode: shared");
  if (copies.launch) return left_out(instance, "it runs in a cloud");
  // A stateless instance that cannot start must not keep the others from their snapshot.
  if (!instance.stateful && !stopped && !copies.current_vm() && !index.in_flight(instance.name))
    return left_out(instance, "it is not running");
  if (has_interrupted_rollback(cluster, index, instance, record))
    return left_out(instance, "its last rollback was interrupted");
  Assignment located = stopped ? locate_stopped_disk(cluster, index, desired, instance, record)
                               : locate_disks(cluster, index, desired, instance);
  if (located.parts.empty()) return located;
  located.parts.front().set_instance(instance.name.value);
  if (const std::string warning = damage_warning(cluster, instance.name); !warning.empty())
    located.warnings.push_back(warning);
  for (const ExternalDisk& disk : instance.external_disks) {
    if (disk.source == pool_source) continue;
    located.warnings.push_back("the snapshot lacks the disk " + disk.source + " of " +
                               instance.name.value);
  }
  return add_replica_parts(index, record, std::move(located));
}

}  // namespace

bool has_interrupted_rollback(const ClusterState& cluster, const StateIndex& index,
                              const Instance& instance, const DiskRecord& record) {
  const auto is_incomplete = [](const SnapshotCopy& copy) {
    return copy.place == SnapshotCopy::Place::disk && copy.holder->is_rolling_back;
  };
  return std::ranges::any_of(find_snapshot_copies(cluster, index, instance, record), is_incomplete);
}

Assignment assign_snapshot(const ClusterState& cluster, const DesiredResource& desired,
                           const std::set<InstanceName>& instances, bool stopped) {
  const StateIndex index(cluster);
  const DiskRecords records(cluster, index);
  Assignment all;
  for (const Instance& instance : desired.instances) {
    if (!instances.contains(instance.name)) continue;
    Assignment instance_assignment =
        assign_instance(cluster, index, desired, instance, records.of(instance),
                        stopped || cluster.stopped_by(instance.name));
    if (!instance_assignment.wait_reason.empty()) return instance_assignment;
    all.parts.insert(all.parts.end(), instance_assignment.parts.begin(),
                     instance_assignment.parts.end());
    all.warnings.insert(all.warnings.end(), instance_assignment.warnings.begin(),
                        instance_assignment.warnings.end());
  }
  return all;
}

Assignment check_snapshot(const ClusterState& cluster, const DesiredResource& desired,
                          const jobs::Job& job) {
  const StateIndex index(cluster);
  const DiskRecords records(cluster, index);
  Assignment checked;
  for (const backup::Part& part : job.parts()) {
    const std::string& name = part.instance();
    const Instance* instance = find_instance(desired, name);
    if (instance == nullptr) return {.wait_reason = name + " was removed", .permanent = true};
    // No host would notice that another one starts a VM on an RBD disk.
    if (!part.running() && (index.may_run(instance->name) || index.in_flight<StartVm>({name})))
      return {.wait_reason = name + " was started meanwhile", .permanent = true};
    const DiskRecord& record = records.of(*instance);
    const SnapshotCopies copies = find_snapshot_copies(cluster, index, *instance, record);
    const bool is_reported = std::ranges::any_of(copies, [&](const SnapshotCopy& copy) {
      return copy.host->id.value == part.host() && copy.holder->replica == part.replica() &&
             (copy.is_current() || part.replica() != 0) && copy.has(job.id());
    });
    if (!is_reported)
      checked.wait_reason = index.host_name({part.host()}) + " has not reported it for " + name;
    const std::string risk =
        describe_snapshot_risk(cluster, index, *instance, record, copies, job.id());
    if (part.replica() == 0 && !risk.empty()) checked.warnings.push_back(name + ": " + risk);
  }
  return checked;
}

Assignment check_deletion(const ClusterState& cluster, const DesiredResource& desired,
                          const std::string& id) {
  const StateIndex index(cluster);
  const DiskRecords records(cluster, index);
  Assignment checked;
  std::set<std::string> warnings;  // Every host with Ceph reports the same.
  for (const Instance& instance : desired.instances) {
    const std::string& name = instance.name.value;
    for (const SnapshotCopy& copy :
         find_snapshot_copies(cluster, index, instance, records.of(instance))) {
      if (!copy.holder->snapshots.contains(id)) continue;
      const HostView& host = *copy.host;
      if (copy.place == SnapshotCopy::Place::retained_disk) {
        warnings.insert("its space in the retained disk " + copy.holder->retained + " of " + name +
                        " is freed when that disk expires");
        continue;
      }
      const Failure* failure = cluster.failure_of(instance.name, host.id, DeleteSnapshot{id});
      const std::string delay = !StateIndex::answers(host)                ? "that host is offline"
                                : host.maintenance || cluster.maintenance ? "it is in maintenance"
                                : failure                                 ? failure->error
                                : !copy.is_current()                      ? "it is not in use"
                                                                          : "";
      if (delay.empty()) checked.wait_reason = "deleting it for " + name + " on " + host.name;
      warnings.insert("its copy for " + name + " on " + host.name + " is deleted later" +
                      (delay.empty() ? "" : ": " + delay));
    }
  }
  checked.warnings.assign(warnings.begin(), warnings.end());
  return checked;
}

}  // namespace cierzo
