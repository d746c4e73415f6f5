#include "resources/reconciler/disk_decisions.hpp"

#include <algorithm>

#include "manifests/join.hpp"
#include "manifests/nearest.hpp"
#include "resources/model/availability.hpp"
#include "resources/reconciler/replication/failover.hpp"
#include "resources/scheduler/placement.hpp"
#include "resources/storage/promotion.hpp"
#include "resources/storage/records.hpp"
#include "resources/storage/same_storage.hpp"

namespace cierzo {
namespace {

using Verdict = DiskDecision::Outcome;

struct Found {
  const DesiredResource* desired = nullptr;
  const Instance* instance = nullptr;
  DiskDecision refusal{};  // Why there is none.
};

DiskDecision store_record(DiskRecord record, std::string text) {
  return {Verdict::changed, std::move(text), {}, std::move(record)};
}

DiskDecision refuse_while_unknown(const InstanceName& name, const Copies& copies) {
  if (const HostView* host = copies.released_on) {
    return {Verdict::refused, name.value + " may still be running on " + host->name,
            "power off the host, then run: agentctl host confirm-lost " + host->name};
  }
  return {Verdict::refused, name.value + " may still be running: " + copies.unknown,
          "wait until its host is lost, or if the host is powered off, run: agentctl "
          "host confirm-lost HOST"};
}

DiskDecision refuse_during_restore(const InstanceName& name, const DiskRecord& record) {
  return {Verdict::refused, "disk " + record.restore + " of " + name.value + " is being restored",
          "wait for that restore to finish; see: agentctl disk list " + name.value};
}

Found find_wanted(const ClusterState& cluster, const InstanceName& name) {
  std::vector<std::string> names;
  for (const DesiredResource& desired : cluster.desired) {
    if (desired.resource->ensure == Ensure::absent) continue;
    if (desired.surplus.contains(name)) {
      return {.refusal = {Verdict::refused, name.value + " is scaled in",
                          "scale out its role first: agentctl scale " +
                              desired.resource->name.value + " ROLE=N"}};
    }
    for (const Instance& instance : desired.instances) {
      if (instance.name == name) return {&desired, &instance};
      // In a lab, a similar name would be that of another user's VM.
      if (!desired.type->has_seats) names.push_back(instance.name.value);
    }
  }
  for (const DesiredResource& lab : cluster.desired) {
    const auto is_it = [&](const LeavingSlot& leaving) { return leaving.slot.vm == name; };
    if (!lab.type->has_seats || std::ranges::none_of(lab.resource->removed, is_it)) continue;
    return {.refusal = {
                Verdict::unknown_name, "no manifest declares an instance " + name.value,
                "to bring a removed seat back, add its user to the roster and apply the manifest"}};
  }
  return {.refusal = {
              Verdict::unknown_name, "no manifest declares an instance " + name.value,
              manifests::did_you_mean(name.value, names, "list the instances: agentctl status")}};
}

// True when no host where the instance could start has the storage that it has written to.
bool lacks_storage(const ClusterState& cluster, const Instance& instance, const DiskRecord& record,
                   const Copies& copies) {
  if (record.storage.empty()) return false;
  return std::ranges::none_of(cluster.hosts, [&](const HostView& host) {
    const bool has_disk = copies.disks.empty() || copies.disks.front()->host == host.id;
    return has_disk && StateIndex::answers(host) && pool_rank(instance, host) &&
           storage_problem(instance, record, host, false).empty();
  });
}

std::string describe_fallback(const StateIndex& index, const DiskRecord& record,
                              const Copies& copies) {
  if (copies.current_vm()) return "its paused VM on " + index.host_name(copies.current_vm()->host);
  if (!copies.arrivals.empty() && copies.arrivals.front()->arrival == Arrival::whole &&
      record.replication.state == ReplicationState::none)
    return "its migrated copy on " + index.host_name(copies.arrivals.front()->host);
  if (const Observed* disk = find_fallback_disk(record, copies))
    return "its older disk on " + index.host_name(disk->host);
  const bool awaits_older = !record.abandoned && record.host != HostId{};
  if (awaits_older)
    return "its older disk on " + index.host_name(record.host) + " once that is back";
  return "an empty disk";
}

// Returns the replica that has every acknowledged write, if its host answers.
const HostedReplica* find_replica_in_sync(const StateIndex& index, const DiskRecord& record) {
  const auto found = find_replicas_in_sync(index, record);
  return found.empty() ? nullptr : found.front();
}

// Refuses to give up a missing disk whose data a replica has.
std::optional<DiskDecision> protect_replica(const ClusterState& cluster, const StateIndex& index,
                                            const DiskRecord& record, bool disk_is_missing) {
  const std::string& name = record.instance.value;
  const HostView* host = index.host(record.replication.replica);
  if (record.replication.state == ReplicationState::promoting && host &&
      host->state != HostState::lost && !reconciler::promotion_keeps_failing(cluster, record)) {
    return DiskDecision{Verdict::refused,
                        "the replica of " + name + " is being promoted on " + host->name,
                        "nothing was changed; see its state: agentctl describe " + name};
  }
  const HostedReplica* current = find_replica_in_sync(index, record);
  if (!disk_is_missing || !current) return std::nullopt;
  return DiskDecision{
      Verdict::refused,
      "the replica of " + name + " on " + current->host->name + " has all of its data",
      "to continue on it, run: agentctl disk promote " + name};
}

std::string describe_unused_replica(const StateIndex& index, const DiskRecord& record) {
  const HostedReplica* old = find_complete_replica(index, record.instance);
  if (!old || !record.abandoned) return {};
  return "; its replica on " + old->host->name +
         " is not used either (to keep that data: agentctl disk promote " + record.instance.value +
         " --force)";
}

DiskDecision refuse_without_replica(const StateIndex& index, const InstanceName& name,
                                    const ReplicationRecord& replication) {
  if (replication.state == ReplicationState::in_sync) {
    return {Verdict::refused,
            "the replica of " + name.value + " on " + index.host_name(replication.replica) +
                " is unavailable",
            "bring that host back; see: agentctl host list"};
  }
  return {Verdict::refused, "no online host has a complete replica of " + name.value,
          "list its replicas: agentctl disk list " + name.value};
}

// If the disk's owner file does not name the image, only the image's file name is known.
bool is_based_on(const RetainedDisk& disk, const std::string& image) {
  return image == disk.image || image.ends_with("/" + disk.image);
}

// Returns a host that lists the retained disk, or nullptr. All hosts list a disk in the Ceph pool,
// so the VM's own host is preferred, and then any that may run the instance.
const HostView* find_restore_host(const ClusterState& cluster, const Instance& instance,
                                  const std::string& id, const Observed* vm) {
  const auto suitability = [&](const HostView& host) {
    return std::pair(
        StateIndex::answers(host) && !is_host_closed(host, &instance) && pool_rank(instance, host),
        vm && vm->host == host.id);
  };
  const HostView* best = nullptr;
  for (const HostView& host : cluster.hosts) {
    const RetainedDisk* disk = find_retained(&host, id);
    if (disk == nullptr || disk->instance != instance.name) continue;
    if (!best || suitability(host) > suitability(*best)) best = &host;
  }
  return best;
}

}  // namespace

DiskDecision abandon_disk(const ClusterState& cluster, const InstanceName& name) {
  const Found found = find_wanted(cluster, name);
  if (!found.instance) return found.refusal;
  const Instance& instance = *found.instance;
  const StateIndex index(cluster);
  const Copies copies = index.copies(instance);
  DiskRecord record = DiskRecords(cluster, index).of(instance);
  const auto awaited = find_awaited_disk(cluster, index, *found.desired, instance, record, copies);
  const Observed* vm = copies.current_vm();
  const bool is_stale_vm =
      vm && vm->run == RunState::paused && awaited && awaited->host != vm->host;
  if ((vm && !is_stale_vm) || index.in_flight(name)) {
    return {Verdict::refused,
            name.value + " is running or starting, so it is not waiting for a disk",
            "nothing was changed; see its state: agentctl describe " + name.value};
  }
  if (!copies.unknown.empty()) return refuse_while_unknown(name, copies);
  if (auto refusal = protect_replica(cluster, index, record, awaited.has_value())) return *refusal;
  // A guard only pauses such a VM, which then still has its external disks open.
  // (rule 14: lost and stopped hosts)
  if (const HostView* lost = awaited ? index.host(awaited->host) : nullptr;
      lost && lost->state == HostState::lost && lost->fencing_status != FencingStatus::proven &&
      !instance.external_disks.empty()) {
    return {Verdict::refused,
            "a paused VM on " + lost->name + " may still have " +
                instance.external_disks.front().source + " open",
            "power off the host, then run: agentctl host confirm-lost " + lost->name};
  }
  // The instance may continue on an older copy of its disk.
  note_data_rollback(record, instance, "abandon-" + to_string(record.incarnation));
  if (!awaited && lacks_storage(cluster, instance, record, copies)) {
    const std::string sources =
        manifests::join(record.storage, ", ", &StorageIdentities::value_type::first);
    record.storage.clear();
    return store_record(
        record,
        name.value +
            " abandons the storage that it has written to, and will use whatever its next host "
            "has at " +
            sources);
  }
  if (storage_traits(instance.disk).pooled && record.host != HostId{} && !record.abandoned) {
    record.abandoned = true;
    return store_record(
        record,
        name.value + " abandons its RBD disk, which is retained, and continues with an empty disk");
  }
  const bool has_data = has_local_data(instance) && record.local && !record.abandoned;
  if (!awaited && !has_data) return {Verdict::unchanged, name.value + " is not waiting for a disk"};
  const HostId host = awaited ? awaited->host : record.host;
  note_lost_writes(cluster, record);
  // Only the newest disk is given up. An older one may still hold most of the data.
  if (host != record.next_host || record.host == HostId{}) record.abandoned = true;
  record.next_host = {};
  return store_record(record, name.value + " abandons its disk on " + index.host_name(host) +
                                  " and continues with " +
                                  describe_fallback(index, record, copies) +
                                  describe_unused_replica(index, record));
}

DiskDecision request_promotion(const ClusterState& cluster, const InstanceName& name, bool force) {
  const Found found = find_wanted(cluster, name);
  if (!found.instance) return found.refusal;
  const StateIndex index(cluster);
  const Copies copies = index.copies(*found.instance);
  DiskRecord record = DiskRecords(cluster, index).of(*found.instance);
  if (record.replication.state == ReplicationState::promoting) {
    return {Verdict::unchanged, "the replica of " + name.value + " is already being promoted on " +
                                    index.host_name(record.replication.replica)};
  }
  if (!copies.live.empty() || !copies.arrivals.empty() || index.in_flight(name)) {
    return {Verdict::refused, name.value + " is running or starting, so it keeps its disk",
            "stop it first: agentctl stop " + found.instance->resource.value};
  }
  if (!copies.unknown.empty()) return refuse_while_unknown(name, copies);
  if (!record.restore.empty()) return refuse_during_restore(name, record);
  const HostedReplica* in_sync = find_replica_in_sync(index, record);
  const HostedReplica* replica = in_sync ? in_sync : find_complete_replica(index, name);
  if (!replica || !has_local_data(*found.instance)) {
    return refuse_without_replica(index, name, record.replication);
  }
  const HostView& host = *replica->host;
  const std::string subject = "the replica of " + name.value + " on " + host.name;
  if (!in_sync && !force) {
    return {Verdict::refused, subject + " is not in sync, so it may lack the latest writes",
            "to give up those writes, run: agentctl disk promote " + name.value + " --force"};
  }
  if (host.maintenance || cluster.maintenance) {
    return {Verdict::refused, subject + " cannot be promoted during maintenance",
            "end the maintenance first: agentctl maintenance off"};
  }
  if (!pool_rank(*found.instance, host)) {
    return {Verdict::refused, subject + " is outside the instance's pool",
            "add the host to `pool` in the manifest first"};
  }
  const std::string former = record.host == HostId{}
                                 ? ""
                                 : "; its disk on " + index.host_name(record.host) + " is retained";
  record.instance = name;
  record.resource = found.instance->resource;
  if (!in_sync) note_lost_writes(cluster, record);
  begin_promotion(cluster, index, record, *replica);
  if (!in_sync) {
    begin_timeline(record.replication);
    note_data_rollback(record, *found.instance, "promotion-" + to_string(record.incarnation));
    record.volumes.clear();  // The replica may be older than some of them.
  }
  return store_record(record,
                      name.value + " continues on its replica on " + host.name +
                          (in_sync ? ", which is in sync"
                                   : " and loses all writes since that replica was last in sync") +
                          former);
}

DiskDecision request_restore(const ClusterState& cluster, const InstanceName& name,
                             const std::string& id) {
  const Found found = find_wanted(cluster, name);
  if (!found.instance) return found.refusal;
  const Instance& instance = *found.instance;
  const StateIndex index(cluster);
  const Observed* vm = index.copies(instance).current_vm();
  const HostView* host = find_restore_host(cluster, instance, id, vm);
  if (host == nullptr) {
    return {Verdict::unknown_name, name.value + " has no retained disk " + id,
            "list its disks: agentctl disk list " + name.value};
  }
  const RetainedDisk& disk = *find_retained(host, id);
  const std::string subject = "disk " + id + " of " + name.value;
  const std::string on_host = subject + " is on " + host->name + ", which ";
  if (!StateIndex::answers(*host)) {
    return {Verdict::refused, on_host + "is offline", "bring the host back, then try again"};
  }
  if (const std::string why = why_host_is_closed(cluster, *host, &instance); !why.empty())
    return {Verdict::refused, on_host + why, advice_to_open(*host, instance)};
  if (!pool_rank(instance, *host)) {
    return {Verdict::refused, on_host + "is not in the instance's pool",
            "add the host to `pool` in the manifest first"};
  }
  const StorageTraits storage = storage_traits(instance.disk);
  const bool same_kind = storage.managed && storage.survives_host_loss == disk.pooled;
  if (!same_kind || !is_based_on(disk, instance.image)) {
    return {Verdict::refused,
            subject + (disk.pooled ? " is an RBD" : " is a local") + " disk based on " +
                disk.image + ", but the manifest now " +
                (same_kind ? "names " + instance.image
                           : "says disk_mode: " + std::string(storage.name)),
            "go back to that image: agentctl rollback " + instance.resource.value +
                ". If a volume has grown since, keep its size, and change the manifest instead"};
  }
  // The next start would retain them again.
  const auto is_declared = [&](const std::string& volume) {
    return instance.volumes.contains(volume);
  };
  if (!disk.only_volumes.empty() && std::ranges::none_of(disk.only_volumes, is_declared)) {
    return {Verdict::refused,
            subject + " has only volumes that the manifest does not declare: " +
                manifests::join(disk.only_volumes, ", "),
            "declare them and apply the manifest, then try again"};
  }
  CapacityLedger ledger(cluster, index);
  DiskRecord record = ledger.records().of(instance);
  const HostId home = vm ? vm->host : record.abandoned ? HostId{} : record.host;
  if (disk.partial && home != HostId{} && home != host->id) {
    const std::string other = index.host_name(home);
    const HostView* there = index.host(home);
    std::string advice = "bring that host back";
    if (there && StateIndex::answers(*there)) {
      advice = "move the running VM to " + host->name +
               " first: limit its `pool` to these two hosts, and run: agentctl host drain " + other;
    } else if (disk.last == Incarnation{}) {  // Volumes can be restored alone; a root disk cannot.
      advice += ", or stop the resource and give up the rest: agentctl disk abandon " + name.value;
    }
    return {Verdict::refused,
            subject + " on " + host->name +
                " has only a part of the VM's disks, and the rest is on " + other,
            advice};
  }
  // The VM must not be shut down if it could not start again.
  const bool needs_capacity =
      cluster.desired_state_of(*found.desired, instance.name) == Ensure::running &&
      (!vm || vm->host != host->id);
  Reason problem = ledger.storage_problem(instance, *host);
  if (problem.empty() && needs_capacity) {
    problem = why_host_cannot_run(capacity_for_local_restart(*ledger.of(host->id)), instance);
  }
  if (!problem.empty()) {
    return {Verdict::refused, on_host + problem.text,
            "fix that on " + host->name + ", then try again"};
  }
  if (!record.restore.empty() && record.restore != id) return refuse_during_restore(name, record);
  record.instance = name;
  record.resource = instance.resource;
  // A user who can see the present disk chooses against it. One whose host is down has no choice.
  const HostView* disk_host = index.host(record.host);
  if (has_local_data(instance) && disk_host && !StateIndex::answers(*disk_host))
    note_lost_writes(cluster, record);
  record.reset = false;
  record.restore = id;
  record.restore_host = host->id;
  std::string text = name.value + " will be shut down and restarted with disk " + id + " on " +
                     host->name + "; its current disk will be retained";
  for (const std::string& other : describe_unrestored_disks(instance)) text += "; " + other;
  return store_record(record, std::move(text));
}

DiskDecision request_reset(const ClusterState& cluster, const Instance& instance) {
  const std::string& name = instance.name.value;
  const StateIndex index(cluster);
  DiskRecord record = DiskRecords(cluster, index).of(instance);
  for (const ExternalDisk& disk : instance.external_disks) {
    if (disk.source == pool_source) continue;
    return {Verdict::refused, name + " writes to " + disk.source + ", which Cierzo cannot replace",
            "nothing was changed"};
  }
  if (!record.restore.empty()) return refuse_during_restore(instance.name, record);
  record.instance = instance.name;
  record.resource = instance.resource;
  record.reset = true;
  return store_record(record, "it gets new disks; its current disks are retained");
}

std::vector<std::string> instances_needing_host(const ClusterState& cluster, HostId lost) {
  const StateIndex index(cluster);
  const DiskRecords records(cluster, index);
  std::vector<std::string> names;
  for (const DesiredResource& desired : cluster.desired) {
    if (desired.resource->ensure == Ensure::absent) continue;
    for (const Instance& instance : desired.instances) {
      const Copies copies = index.copies(instance);
      const auto awaited =
          find_awaited_disk(cluster, index, desired, instance, records.of(instance), copies);
      const bool has_other_copy = find_replica_in_sync(index, records.of(instance)) != nullptr;
      if (awaited && awaited->host == lost && copies.live.empty() && !has_other_copy) {
        names.push_back(instance.name.value);
      }
    }
  }
  return names;
}

HostedReplicas find_replicas_on(const ClusterState& cluster, HostId host) {
  const StateIndex index(cluster);
  HostedReplicas found;
  for (const auto& entry : cluster.disk_records) {
    const InstanceName& name = entry.first;
    const DiskRecord& record = entry.second;
    const ReplicationState state = record.replication.state;
    const RecordedReplica* own = replica_on(record.replication, host);
    const bool is_promoted =
        state == ReplicationState::promoting && record.replication.replica == host;
    if (!is_promoted && !(own && own->in_sync)) continue;
    const HostView* primary = index.host(record.host);
    const auto reports = index.observed(name);
    const bool has_disk = primary && StateIndex::answers(*primary) &&
                          std::ranges::any_of(reports, [&](const Observed* seen) {
                            return seen->host == record.host &&
                                   (seen->has_local_disk || seen->presence == Presence::present);
                          });
    const auto is_elsewhere = [&](const HostedReplica* hosted) { return hosted->host->id != host; };
    const bool is_spare =
        state == ReplicationState::in_sync &&
        (has_disk || std::ranges::any_of(find_replicas_in_sync(index, record), is_elsewhere));
    (is_spare ? found.spare : found.only_copy).push_back(name.value);
  }
  return found;
}

}  // namespace cierzo
