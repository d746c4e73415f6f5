// Finds the copies of snapshots in the hosts' reports, and says what a snapshot survives. Pure.
// (docs/design/SNAPSHOTS.md)
#pragma once
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "resources/model/state_index.hpp"

namespace cierzo {

// One of an instance's disks or replicas that has snapshots. It points into the cluster state.
struct SnapshotCopy {
  // Where the copy is, in the order in which a rollback prefers them. A `replica` is in sync.
  enum class Place { disk, replica, older_disk, retained_disk, outdated_replica };
  Place place = Place::disk;
  const HostView* host = nullptr;  // It may have gone offline since its report.
  const SnapshotHolder* holder = nullptr;

  // True for the disk in use, and for a replica that is in sync.
  [[nodiscard]] bool is_current() const { return place <= Place::replica; }
  // True when its root disk has the snapshot.
  [[nodiscard]] bool has(const std::string& id) const {
    const SnapshotFiles* files = find_value(holder->snapshots, id);
    return files != nullptr && files->volumes.contains("");
  }
};
// An instance's disks and replicas, ordered by Place. An RBD disk is listed once per Ceph host.
using SnapshotCopies = std::vector<SnapshotCopy>;

// Returns the instance's disks and replicas that have snapshots. `record` is its disk record, as
// DiskRecords::of() returns it.
[[nodiscard]] SnapshotCopies find_snapshot_copies(const ClusterState& cluster,
                                                  const StateIndex& index, const Instance& instance,
                                                  const DiskRecord& record);

// True when the host's copy of the instance's snapshot may be damaged.
[[nodiscard]] inline bool is_suspect_snapshot(const ClusterState& cluster, const std::string& id,
                                              const InstanceName& instance, HostId host) {
  return cluster.jobs.snapshots && cluster.jobs.snapshots->suspect.contains({id, instance, host});
}

// True when a copy on `host` has a snapshot that no current copy has, so that it must be retained
// and not erased. `replica` is the generation of a replica, or 0 for the disk.
[[nodiscard]] bool has_last_snapshot_copy(const ClusterState& cluster, const SnapshotCopies& copies,
                                          HostId host, std::uint64_t replica);

// Returns a warning if the snapshot `id` would not survive a failover or a live migration of the
// instance, or is no longer on its current disk. Otherwise the result is empty.
[[nodiscard]] std::string describe_snapshot_risk(const ClusterState& cluster,
                                                 const StateIndex& index, const Instance& instance,
                                                 const DiskRecord& record,
                                                 const SnapshotCopies& copies,
                                                 const std::string& id);

// Returns the IDs of the snapshots that a new replica or a live migration copies from the
// instance's disk. A suspect snapshot is not copied, because its copy would pass for a sound one.
[[nodiscard]] std::set<std::string> find_snapshots_to_copy(const ClusterState& cluster,
                                                           const SnapshotCopies& copies);

// The names of the snapshots that an instance has in a current copy on one host, and that no
// migration and no new replica takes along.
struct SnapshotsOnHost {
  std::vector<std::string> only_there, elsewhere_too;
};
// Lists the instance's snapshots on `host`, and whether another current copy has them too. With
// `destination`, only a copy on that host counts as another one.
[[nodiscard]] SnapshotsOnHost find_snapshots_on(const ClusterState& cluster,
                                                const SnapshotCopies& copies, HostId host,
                                                std::optional<HostId> destination = {});

}  // namespace cierzo
