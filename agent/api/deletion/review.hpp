// What every request that gives up data has in common: it shows that data, respects `protected`,
// and counts against the quota of a limited token. Pure. (docs/design/DELETION.md)
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "agent/cluster/backup_records.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/request.hpp"
#include "resources/reconciler/deletion/data_loss.hpp"

namespace cierzo::api {

// A limited token may leave this many retained disks for each stateful instance of a resource.
inline constexpr std::size_t retained_by_token_max = 3;

// Returns the response that refuses to delete or replace data, or none without `protected`.
[[nodiscard]] std::optional<ApiResponse> refuse_if_protected(
    const Resource& resource, const std::vector<std::string>& effects = {});

// Returns the response that refuses to end a VM whose process may have the only copy of a disk, or
// none. The request ends the VM of `only`, or all VMs of the resource if that name is empty.
[[nodiscard]] std::optional<ApiResponse> refuse_end_of_only_copy(const ClusterState& cluster,
                                                                 const DesiredResource& desired,
                                                                 const InstanceName& only = {});

// The same for a deletion without `purge`, which promises to retain the disks.
[[nodiscard]] std::optional<ApiResponse> refuse_deletion_without_undo(
    const ClusterState& cluster, const DesiredResource& desired);

// Returns the response for a client that has no confirmation, if one of the rows gives up data.
[[nodiscard]] std::optional<ApiResponse> refuse_unconfirmed(const std::vector<ChangeRow>& rows);

class DataReview {
 public:
  // Both references must outlive this object. `now` is in seconds since 1970.
  DataReview(const ClusterState& cluster, const BackupRecords& backups, std::int64_t now)
      : cluster_(cluster), backups_(backups), now_(now) {}

  // Returns "db-1 gives up: root disk (20 GiB); its newest backup is 3 h old".
  [[nodiscard]] std::string describe(const Instance& instance, const DiskNames& disks) const;
  [[nodiscard]] std::string describe(const Instance& instance) const {
    return describe(instance, list_disks_of(instance));
  }
  // Returns "its newest backup is 3 h old" or "it has no backup", also for a removed instance.
  [[nodiscard]] std::string describe_backup(const InstanceName& instance) const;

  // Adds the data that the change gives up to `row`, with the rollback that undoes it. `after` is
  // null for a deletion. Returns the response that refuses the change, or none.
  [[nodiscard]] std::optional<ApiResponse> review(const DesiredResource& before,
                                                  const DesiredResource* after,
                                                  const Identity& client, ChangeRow& row) const;

  // Returns the refusal for a limited token whose resource has too many retained disks, or none.
  [[nodiscard]] std::optional<ApiResponse> check_token_quota(const DesiredResource& desired,
                                                             const Identity& client) const;

 private:
  const ClusterState& cluster_;
  const BackupRecords& backups_;
  const std::int64_t now_;
};

}  // namespace cierzo::api
