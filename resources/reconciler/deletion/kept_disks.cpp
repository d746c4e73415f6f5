#include "resources/reconciler/deletion/kept_disks.hpp"

#include <algorithm>

#include "manifests/join.hpp"
#include "resources/reconciler/deletion/deleted_disks.hpp"
#include "resources/reconciler/snapshots/copies.hpp"
#include "resources/storage/records.hpp"

namespace cierzo {
namespace {

// A replica names no VM. It is retained whole only if it may have data that the disk lacks, and one
// of another image was given up with the change of the manifest.
bool has_lost_writes(const ClusterState& cluster, const RetainedDisk& disk,
                     const Instance& instance, const DiskRecord& record) {
  if (!disk.stateful || disk.spare) return false;
  if (disk.outdated_replica)
    return (cluster.recovered || !record.left_behind.empty()) && disk.image == instance.image;
  return std::ranges::any_of(record.left_behind, [&](const LeftBehind& writes) {
    return disk.last >= writes.from && (writes.until == Incarnation{} || disk.last < writes.until);
  });
}

bool is_replaced_root(const RetainedDisk& disk, const Instance& instance) {
  return instance.standby && instance.stateful && disk.stateful && disk.partial && !disk.switched &&
         !disk.outdated_replica && disk.only_volumes.empty() && disk.image == instance.image;
}

// A copy on a lost host may never return, and a suspect one may be damaged.
bool has_current_copy(const ClusterState& cluster, const SnapshotCopies& copies,
                      const std::string& id, const std::string& volume) {
  return std::ranges::any_of(copies, [&](const SnapshotCopy& copy) {
    const SnapshotFiles* files = find_value(copy.holder->snapshots, id);
    return copy.is_current() && copy.host->state != HostState::lost && files != nullptr &&
           files->volumes.contains(volume) &&
           !is_suspect_snapshot(cluster, id, copy.holder->instance, copy.host->id);
  });
}

std::set<std::string> find_sole_snapshots(const ClusterState& cluster, const SnapshotCopies& copies,
                                          const KeptDisk& kept) {
  const auto& catalog = cluster.jobs.snapshots;
  std::set<std::string> names;
  for (const SnapshotCopy& copy : copies) {
    if (copy.holder->retained != kept.disk->id) continue;
    for (const auto& [id, files] : copy.holder->snapshots) {
      const auto is_only_here = [&](const std::string& volume) {
        return !has_current_copy(cluster, copies, id, volume);
      };
      const bool is_wanted = !catalog || catalog->may_be_wanted(id, copy.host->id) ||
                             cluster.may_be_newer_than_catalog(kept.instance->resource);
      if (is_wanted && std::ranges::any_of(files.volumes, is_only_here))
        names.insert(catalog ? value_or(catalog->names, id, id) : id);
    }
  }
  return names;
}

}  // namespace

std::map<std::string, KeptDisk> find_kept_disks(const ClusterState& cluster) {
  std::map<InstanceName, std::vector<KeptDisk>> retained;
  for (const HostView& host : cluster.hosts) {
    for (const RetainedDisk& disk : host.retained)
      retained[disk.instance].push_back({&host, &disk});
  }
  std::map<std::string, KeptDisk> found;
  if (retained.empty()) return found;
  const StateIndex index(cluster);
  const DiskRecords records(cluster, index);
  for (const DesiredResource* desired : cluster.declared()) {
    if (desired->resource->ensure == Ensure::absent) continue;
    for (const Instance* declared : desired->instances_and_surplus()) {
      const Instance& instance = *declared;
      const auto disks = retained.find(instance.name);
      if (disks == retained.end()) continue;
      const DiskRecord& record = records.of(instance);
      const SnapshotCopies copies = find_snapshot_copies(cluster, index, instance, record);
      for (KeptDisk& kept : disks->second) {
        const Incarnation& last = kept.disk->last;
        if (last != Incarnation{} && is_from_deleted_resource(instance, last) &&
            !desired->resource->inherited_disks.contains(kept.disk->id))
          continue;
        kept.instance = &instance;
        kept.snapshots = find_sole_snapshots(cluster, copies, kept);
        kept.has_lost_writes = has_lost_writes(cluster, *kept.disk, instance, record);
        kept.is_replaced_root = is_replaced_root(*kept.disk, instance);
        if (!kept.snapshots.empty() || kept.has_lost_writes || kept.is_replaced_root)
          found.emplace(kept.disk->id, std::move(kept));
      }
    }
  }
  return found;
}

std::vector<std::string> list_expendable_disks(const ClusterState& cluster, HostId host) {
  std::vector<std::string> ids;
  const HostView* view = find_by(cluster.hosts, &HostView::id, host);
  if (view == nullptr) return ids;
  const auto kept = find_kept_disks(cluster);
  for (const RetainedDisk& disk : view->retained) {
    // The disk may belong to a resource that this leader cannot read, or that a recovery has lost.
    const bool is_unknown =
        disk.stateful && (!cluster.unreadable.empty() ||
                          (cluster.recovered && !was_declared(cluster, disk.instance, {})));
    if (!kept.contains(disk.id) && !is_unknown) ids.push_back(disk.id);
  }
  std::ranges::sort(ids);
  return ids;
}

std::string describe_kept_disk(const KeptDisk& kept) {
  std::vector<std::string> parts;
  if (kept.has_lost_writes) {
    parts.emplace_back(kept.disk->outdated_replica ? "data that the VM's present disk may lack"
                                                   : "writes that the VM's present disk lacks");
  }
  if (kept.is_replaced_root) parts.emplace_back("the root disk from before a standby's takeover");
  if (!kept.snapshots.empty()) {
    parts.push_back(std::string("the last copy of snapshot") +
                    (kept.snapshots.size() > 1 ? "s " : " ") +
                    manifests::join(kept.snapshots, ", "));
  }
  return manifests::join(parts, ", and ");
}

}  // namespace cierzo
