#include "resources/reconciler/snapshots/copies.hpp"

#include <algorithm>

#include "resources/storage/promotion.hpp"
#include "resources/storage/records.hpp"

namespace cierzo {
namespace {

using CopyPlace = SnapshotCopy::Place;

constexpr std::uint32_t snapshot_copies_level = 2;  // From it on, every host can copy snapshots.

// Returns the host with the instance's local disk, or zero.
HostId find_disk_host(const StateIndex& index, const Instance& instance, const DiskRecord& record) {
  const Copies copies = index.copies(instance);
  if (const Observed* vm = copies.current_vm()) return vm->host;
  if (record.abandoned) return {};
  if (has_local_data(instance) && record.host != HostId{}) return record.host;
  return copies.disks.empty() ? HostId{} : copies.disks.front()->host;
}

CopyPlace place_of_holder(const SnapshotHolder& holder, HostId host, HostId disk_host,
                          const ReplicationRecord& record) {
  if (!holder.retained.empty()) return CopyPlace::retained_disk;
  if (holder.replica == 0)
    return holder.pooled || host == disk_host ? CopyPlace::disk : CopyPlace::older_disk;
  const RecordedReplica* recorded = replica_on(record, host);
  const bool in_sync = recorded && recorded->in_sync && recorded->generation == holder.replica;
  return in_sync ? CopyPlace::replica : CopyPlace::outdated_replica;
}

std::string describe_left_behind(const SnapshotCopy& copy) {
  const std::string& host = copy.host->name;
  switch (copy.place) {
    case CopyPlace::replica:
      return "it is only on the replica on " + host + ", where a rollback moves the VM";
    case CopyPlace::retained_disk:
      return "it is only on the retained disk " + copy.holder->retained +
             (copy.holder->pooled ? "" : " on " + host);
    default:
      return "it is only on an outdated copy on " + host + ", which is about to be retained";
  }
}

}  // namespace

SnapshotCopies find_snapshot_copies(const ClusterState& cluster, const StateIndex& index,
                                    const Instance& instance, const DiskRecord& record) {
  SnapshotCopies copies;
  std::optional<HostId> disk_host;
  for (const HostView& host : cluster.hosts) {
    for (const SnapshotHolder& holder : host.snapshot_holders) {
      if (holder.instance != instance.name || holder.pooled != storage_traits(instance.disk).pooled)
        continue;
      if (holder.pooled && !StateIndex::answers(host)) continue;
      if (!disk_host) disk_host = find_disk_host(index, instance, record);
      copies.push_back(
          {place_of_holder(holder, host.id, *disk_host, record.replication), &host, &holder});
    }
  }
  std::ranges::stable_sort(copies, {}, &SnapshotCopy::place);
  return copies;
}

bool has_last_snapshot_copy(const ClusterState& cluster, const SnapshotCopies& copies, HostId host,
                            std::uint64_t replica) {
  const auto is_last = [&](const auto& snapshot) {
    const auto is_kept = [&](const SnapshotCopy& other) {
      return other.is_current() && other.holder->snapshots.contains(snapshot.first) &&
             !is_suspect_snapshot(cluster, snapshot.first, other.holder->instance, other.host->id);
    };
    return (!cluster.jobs.snapshots ||
            cluster.jobs.snapshots->may_be_wanted(snapshot.first, host)) &&
           std::ranges::none_of(copies, is_kept);
  };
  return std::ranges::any_of(copies, [&](const SnapshotCopy& copy) {
    return copy.host->id == host && copy.holder->replica == replica &&
           copy.holder->retained.empty() && std::ranges::any_of(copy.holder->snapshots, is_last);
  });
}

std::string describe_snapshot_risk(const ClusterState& cluster, const StateIndex& index,
                                   const Instance& instance, const DiskRecord& record,
                                   const SnapshotCopies& copies, const std::string& id) {
  const auto best = std::ranges::find_if(copies, [&](const auto& copy) { return copy.has(id); });
  if (best == copies.end()) return "no host reports it";
  if (best->place != CopyPlace::disk) {
    const auto online = std::find_if(best, copies.end(), [&](const SnapshotCopy& copy) {
      return copy.has(id) && StateIndex::answers(*copy.host);
    });
    return describe_left_behind(online == copies.end() ? *best : *online);
  }
  const StorageTraits storage = storage_traits(instance.disk);
  if (storage.survives_host_loss) return {};
  const std::string only = "it is only on " + best->host->name + ", so it does not survive ";
  const bool is_copied = find_snapshots_to_copy(cluster, copies).contains(id);
  if (!storage.replicated)
    return only + (is_copied ? "the loss of that host" : "a failover or a live migration");
  std::string lacking;
  bool is_replicated = false;
  for (const RecordedReplica& replica : record.replication.replicas) {
    const bool has_it = std::ranges::any_of(copies, [&](const SnapshotCopy& copy) {
      return copy.host->id == replica.host && copy.holder->replica == replica.generation &&
             copy.has(id);
    });
    is_replicated = is_replicated || has_it;
    if (!has_it) lacking += (lacking.empty() ? "" : " or ") + index.host_name(replica.host);
  }
  if (lacking.empty())
    return is_replicated ? "" : only + "a failover while the disk has no replica";
  return (is_replicated ? "it does not survive " : only) + "a failover or a live migration to " +
         lacking;
}

std::set<std::string> find_snapshots_to_copy(const ClusterState& cluster,
                                             const SnapshotCopies& copies) {
  std::set<std::string> ids;
  if (cluster.format_level < snapshot_copies_level) return ids;
  for (const SnapshotCopy& copy : copies) {
    if (copy.place != CopyPlace::disk || copy.holder->pooled) continue;
    for (const auto& [id, files] : copy.holder->snapshots) {
      const auto& catalog = cluster.jobs.snapshots;
      if (copy.has(id) && (!catalog || catalog->may_be_wanted(id, copy.host->id)) &&
          !is_suspect_snapshot(cluster, id, copy.holder->instance, copy.host->id))
        ids.insert(id);
    }
  }
  return ids;
}

SnapshotsOnHost find_snapshots_on(const ClusterState& cluster, const SnapshotCopies& copies,
                                  HostId host, std::optional<HostId> destination) {
  SnapshotsOnHost found;
  std::set<std::string> copied = find_snapshots_to_copy(cluster, copies);
  // The VM may migrate onto a replica, whose snapshots the later replicas then get.
  std::erase_if(copied, [&](const std::string& id) {
    const auto has_it = [&](const SnapshotCopy& copy) {
      return copy.place == CopyPlace::replica && copy.has(id);
    };
    const DiskRecord record = value_or(cluster.disk_records, copies.front().holder->instance);
    return std::ranges::count_if(copies, has_it) <
           std::ranges::count(record.replication.replicas, true, &RecordedReplica::in_sync);
  });
  for (const SnapshotCopy& copy : copies) {
    if (!copy.is_current() || copy.host->id != host || copy.holder->pooled) continue;
    for (const auto& snapshot : copy.holder->snapshots) {
      // Without the records, every snapshot may be wanted, and its ID stands in for its name.
      const std::string* name = cluster.jobs.snapshots
                                    ? find_value(cluster.jobs.snapshots->names, snapshot.first)
                                    : &snapshot.first;
      if (name == nullptr || copied.contains(snapshot.first)) continue;
      const bool is_elsewhere = std::ranges::any_of(copies, [&](const SnapshotCopy& other) {
        return other.is_current() && other.holder->snapshots.contains(snapshot.first) &&
               (destination ? other.host->id == *destination : other.host->id != host);
      });
      (is_elsewhere ? found.elsewhere_too : found.only_there).push_back(*name);
    }
  }
  std::ranges::sort(found.only_there);
  std::ranges::sort(found.elsewhere_too);
  return found;
}

}  // namespace cierzo
