#include "resources/reconciler/deletion/deleted_disks.hpp"

#include <algorithm>
#include <set>
#include <tuple>

#include "resources/desired/expand.hpp"
#include "resources/storage/pool_admission.hpp"
#include "resources/storage/records.hpp"

namespace cierzo {
namespace {

// No disk has this ID, so an instance with it in DiskRecord::undeleted waits.
constexpr const char* unknown_disk_id = "unknown";

// `own` is the deletion of `resource`, or null for a declared resource.
std::set<InstanceName> list_vms_of_others(const ClusterState& cluster, const Resource& resource,
                                          const Deletion* own) {
  std::set<InstanceName> names;
  const auto add = [&](const Resource& other) {
    for (const auto& [name, since] : list_all_vms(other)) names.insert(name);
  };
  for (const auto& deletion : cluster.deletions) {
    if (deletion.get() != own) add(deletion->resource);
  }
  for (const DesiredResource* desired : cluster.declared()) {
    const Resource& other = *desired->resource;
    if (other.ensure != Ensure::absent && (own || other.name != resource.name)) add(other);
  }
  return names;
}

std::vector<HostedDisk> collect_retained_disks(const ClusterState& cluster,
                                               const Resource& resource, const Deletion* deletion) {
  const auto vms = list_all_vms(resource);
  std::optional<std::set<InstanceName>> ambiguous;  // Most disks do not need this list.
  Incarnation after_earlier;                        // After a recovery, Slot::since is zero.
  for (const Deletion* earlier : find_deletions(cluster, resource.name)) {
    if (earlier == deletion) break;
    after_earlier = earlier->until;
  }
  const auto is_own = [&](const RetainedDisk& disk) {
    // A disk in Ceph keeps its ID when a later resource uses it.
    if (resource.inherited_disks.contains(disk.id) && (!deletion || disk.last < deletion->until))
      return true;
    const Incarnation* since = find_value(vms, disk.instance);
    if (since == nullptr) return false;
    const DiskRecord* record =
        deletion ? find_by(deletion->disk_records, &DiskRecord::instance, disk.instance)
                 : find_value(cluster.disk_records, disk.instance);
    if (record && is_undeleted_disk(*record, disk)) return true;
    if (disk.last != Incarnation{})
      return disk.last >= (*since == Incarnation{} ? after_earlier : *since) &&
             (!deletion || disk.last < deletion->until);
    if (!ambiguous) ambiguous = list_vms_of_others(cluster, resource, deletion);
    return !ambiguous->contains(disk.instance);
  };
  std::vector<HostedDisk> found;
  std::set<std::string> in_pool;  // Every host with Ceph lists these disks.
  for (const HostView& host : cluster.hosts) {
    for (const RetainedDisk& disk : host.retained) {
      if (!is_own(disk)) continue;
      if (!disk.pooled || (StateIndex::answers(host) && in_pool.insert(disk.id).second))
        found.push_back({&host, &disk});
    }
  }
  return found;
}

// True while a host that answers has a VM or a disk of this name that is not retained.
bool is_still_in_place(const ClusterState& cluster, const StateIndex& index,
                       const InstanceName& name) {
  const auto is_local = [&](const Observed* seen) {
    const HostView* host = index.host(seen->host);
    return host && StateIndex::answers(*host) &&
           (seen->has_local_disk || seen->presence != Presence::absent);
  };
  const auto is_pooled = [&](const HostView& host) {
    return StateIndex::answers(host) && std::ranges::count(host.pool.disks, name) > 0;
  };
  return index.in_flight(name) || std::ranges::any_of(index.observed(name), is_local) ||
         std::ranges::any_of(cluster.hosts, is_pooled);
}

// Returns the retained disk with all data of the record, or null. A disk from before `since`, the
// Slot::since of the deleted VM, was only inherited.
const HostedDisk* choose_deleted_disk(const std::vector<HostedDisk>& disks,
                                      const DiskRecord& record, Incarnation since) {
  const auto newness = [](const RetainedDisk& disk) {
    return std::tuple(disk.last, !disk.partial, disk.retained_at);
  };
  const HostedDisk* newest = nullptr;
  for (const HostedDisk& candidate : disks) {
    const RetainedDisk& disk = *candidate.disk;
    if (disk.instance != record.instance || disk.last == Incarnation{} || disk.outdated_replica)
      continue;
    if (disk.last < since && !is_undeleted_disk(record, disk)) continue;
    // A resume raises the incarnation of the record, but not that of a disk in the pool.
    if (disk.last < record.incarnation && (!disk.pooled || record.local) &&
        !is_undeleted_disk(record, disk))
      continue;
    if (record.abandoned && disk.last <= record.incarnation) continue;
    if (!newest || newness(disk) > newness(*newest->disk)) newest = &candidate;
  }
  return newest;
}

// Returns a host that does not answer and may have a newer disk than `found`, or null.
const HostView* find_silent_holder(const StateIndex& index, const DiskRecord& record,
                                   const HostedDisk* found) {
  for (const HostId id : {record.next_host, found ? found->host->id : record.host}) {
    const HostView* host = index.host(id);
    if (host && (!StateIndex::answers(*host) || (!found && host->may_have_unlisted_disks())))
      return host;
  }
  return nullptr;
}

// A stateless VM gets its last disk back if a host has it, and otherwise starts on a new one.
void restore_stateless_disk(const std::vector<HostedDisk>& disks, const Instance& instance,
                            UndeletePlan& plan) {
  const HostedDisk* newest = nullptr;
  for (const HostedDisk& candidate : disks) {
    const RetainedDisk& disk = *candidate.disk;
    if (disk.instance == instance.name && (!newest || disk.last > newest->disk->last))
      newest = &candidate;
  }
  if (!newest || newest->disk->partial || newest->disk->outdated_replica ||
      newest->disk->image != instance.image || !StateIndex::answers(*newest->host) ||
      newest->host->is_drained_for(instance))
    return;
  DiskRecord& record = plan.records.emplace_back();
  record.instance = instance.name;
  record.resource = instance.resource;
  record.restore = newest->disk->id;
  record.restore_host = newest->host->id;
  plan.effects.push_back(instance.name.value + " gets its disk " + record.restore + " back " +
                         (newest->disk->pooled ? "in Ceph" : "on " + newest->host->name));
}

}  // namespace

bool survives_deletion(const Resource& resource, const Instance& instance) {
  return instance.stateful && !resource.purge && !resource.temporary;
}

bool has_data_to_undelete(const DesiredResource& desired) {
  return std::ranges::any_of(desired.instances_and_surplus(), [&](const Instance* instance) {
    return survives_deletion(*desired.resource, *instance);
  });
}

Disposal disposal_at_deletion(const Resource& resource, const Instance& instance) {
  if (resource.purge || resource.temporary) return Disposal::erase;
  return instance.stateful ? Disposal::retain_stateful : Disposal::retain;
}

std::map<InstanceName, Incarnation> list_all_vms(const Resource& resource) {
  std::map<InstanceName, Incarnation> vms;
  for (const auto& [role, slots] : all_slots(resource)) {
    for (const Slot& slot : slots)
      vms.emplace(instance_name(resource.name, role, slot), slot.since);
  }
  for (const auto& [role, slot] : resource.removed) vms.emplace(slot.vm, slot.since);
  return vms;
}

bool was_declared(const ClusterState& cluster, const InstanceName& instance,
                  const ResourceName& resource) {
  return cluster.disk_records.contains(instance) || cluster.find_desired(resource) ||
         (cluster.recovered && cluster.recovered->settled.contains(resource)) ||
         std::ranges::any_of(cluster.desired,
                             [&](const DesiredResource& desired) {
                               return list_all_vms(*desired.resource).contains(instance);
                             }) ||
         std::ranges::any_of(cluster.deletions, [&](const auto& deletion) {
           return list_all_vms(deletion->resource).contains(instance);
         });
}

std::vector<const Deletion*> find_deletions(const ClusterState& cluster, const ResourceName& name) {
  std::vector<const Deletion*> found;
  for (const auto& deletion : cluster.deletions) {
    if (deletion->resource.name == name) found.push_back(deletion.get());
  }
  return found;
}

std::string undelete_command(const Deletion& deletion) {
  return "agentctl undelete " + deletion.resource.name.value + " --id " +
         std::to_string(deletion.id);
}

std::vector<HostedDisk> find_retained_disks(const ClusterState& cluster, const Resource& declared) {
  return collect_retained_disks(cluster, declared, nullptr);
}

std::vector<HostedDisk> find_retained_disks(const ClusterState& cluster, const Deletion& deletion) {
  return collect_retained_disks(cluster, deletion.resource, &deletion);
}

bool may_have_remains(const ClusterState& cluster, const Deletion& deletion) {
  const DesiredResource* declared = cluster.find_desired(deletion.resource.name);
  if (declared && declared->resource->ensure == Ensure::absent) return true;
  const auto vms = list_all_vms(deletion.resource);
  const auto may_have_some = [&](const HostView& host) {
    if (host.added) return false;
    const auto is_left = [&](const Replica& replica) {
      return !declared && vms.contains(replica.instance);
    };
    // A new resource of the same name retains the disk in the pool only at its first start.
    const auto is_unclaimed = [&](const InstanceName& name) {
      return vms.contains(name) && !cluster.disk_records.contains(name);
    };
    return !StateIndex::answers(host) || host.may_have_unlisted_disks() ||
           std::ranges::any_of(host.replicas, is_left) ||
           std::ranges::any_of(host.pool.disks, is_unclaimed);
  };
  const auto is_in_place = [&](const Observed& seen) {
    return vms.contains(seen.name) && seen.incarnation < deletion.until &&
           (seen.has_local_disk || seen.presence != Presence::absent);
  };
  return std::ranges::any_of(cluster.hosts, may_have_some) || is_ceph_pool_unreadable(cluster) ||
         std::ranges::any_of(cluster.observed, is_in_place) ||
         !find_retained_disks(cluster, deletion).empty();
}

UndeletePlan plan_undelete(const ClusterState& cluster, const Deletion& deletion,
                           const DesiredResource& declared) {
  const StateIndex index(cluster);
  const std::vector<HostedDisk> disks = find_retained_disks(cluster, deletion);
  const auto deleted_vms = list_all_vms(deletion.resource);
  UndeletePlan plan;
  for (const Instance* instance : declared.instances_and_surplus()) {
    const std::string& name = instance->name.value;
    if (is_still_in_place(cluster, index, instance->name))
      return {.wait_reason = name + " is still being shut down and removed"};
    if (!instance->stateful) {
      if (!declared.surplus.contains(instance->name))
        restore_stateless_disk(disks, *instance, plan);
      continue;
    }
    const DiskRecord* stored =
        find_by(deletion.disk_records, &DiskRecord::instance, instance->name);
    DiskRecord former = stored ? *stored : DiskRecord{};
    former.instance = instance->name;
    const StorageTraits storage = storage_traits(instance->disk);
    const Incarnation since = value_or(deleted_vms, instance->name);
    const HostedDisk* found = choose_deleted_disk(disks, former, since);
    const HostView* silent =
        storage.survives_host_loss ? nullptr : find_silent_holder(index, former, found);
    const bool had_data =
        former.host != HostId{} && !former.abandoned && !declared.surplus.contains(instance->name);
    if (!found && !silent && !had_data) continue;

    DiskRecord& record = plan.records.emplace_back();
    record.instance = instance->name;
    record.resource = instance->resource;
    record.host = silent ? silent->id : found ? found->host->id : former.host;
    record.incarnation = std::max(instance->since, deletion.until);
    record.local = !storage.survives_host_loss;
    record.storage = former.storage;
    record.last_rewind = former.last_rewind;
    record.left_behind = former.left_behind;
    if (silent) {
      const bool is_repeated = !former.undeleted.empty();
      record.undeleted = is_repeated ? former.undeleted : unknown_disk_id;
      record.undeleted_from =
          is_repeated ? former.undeleted_from : std::max(former.incarnation, since);
      record.undeleted_until = is_repeated ? former.undeleted_until : deletion.until;
      plan.missing.push_back("the disk of " + name + " is on " + silent->name +
                             ", which is offline or lacks a storage class");
    } else if (found) {
      record.undeleted = found->disk->id;
      plan.effects.push_back(name + " gets its disk " + record.undeleted + " back " +
                             (found->disk->pooled ? "in Ceph" : "on " + found->host->name));
    } else if (storage.managed) {
      if (storage.pooled && is_ceph_pool_unreadable(cluster))
        return {.wait_reason = "the disk of " + name + " is in Ceph, which no host can read"};
      record.undeleted = unknown_disk_id;
      plan.missing.push_back("the disk of " + name + " has expired, was purged, or is lost");
    }
  }
  return plan;
}

}  // namespace cierzo
