// The kinds of root disk, and what the rest of the code may know about each. Code outside the
// storage drivers asks for a trait and never compares kinds, so a new kind needs one row here and
// no search for the `else` branches that it would take. Pure.
#pragma once
#include <string_view>

namespace cierzo {

enum class Disk { local, shared, replicated, rbd };
inline constexpr Disk disk_kinds[] = {Disk::local, Disk::shared, Disk::replicated, Disk::rbd};

struct StorageTraits {
  std::string_view name;  // As in manifests and in a domain's metadata.
  // Cierzo creates the disk from the image, and retains or deletes it when it is superseded.
  bool managed;
  // The disk is located in the cluster and not on a host, so another host can start the VM on the
  // same data when the VM's host is lost.
  bool survives_host_loss;
  // No host has the only copy of the data, although a failover may need a promotion first.
  bool redundant;
  // A paused VM still holds the disk, so it must be destroyed before another one starts.
  // (rule 14: lost and stopped hosts)
  bool needs_fencing;
  // The destination of a live migration needs a copy of the disk, which may be its replica.
  bool copied_on_migration;

  // Each of the next two is true for one kind. Outside the code of that kind, ask for a property
  // above, or for the data that the question is about, such as has_replica() of the record.

  // A second host keeps a replica, which can be promoted to become the disk there.
  // (rule 25: disk replication)
  bool replicated = false;
  // The disk is in the Ceph pool and belongs to no host. A start fences the earlier VMs there.
  bool pooled = false;
};

[[nodiscard]] constexpr StorageTraits storage_traits(Disk disk) {
  switch (disk) {
    case Disk::local:
      return {.name = "local",
              .managed = true,
              .survives_host_loss = false,
              .redundant = false,
              .needs_fencing = false,
              .copied_on_migration = true};
    case Disk::replicated:
      return {.name = "replicated",
              .managed = true,
              .survives_host_loss = false,  // Only by way of a promotion.
              .redundant = true,
              .needs_fencing = false,
              .copied_on_migration = true,
              .replicated = true};
    case Disk::rbd:
      return {.name = "rbd",
              .managed = true,
              .survives_host_loss = true,
              .redundant = true,
              .needs_fencing = false,
              .copied_on_migration = false,
              .pooled = true};
    case Disk::shared:
      break;
  }
  return {.name = "shared",
          .managed = false,
          .survives_host_loss = true,
          .redundant = true,
          .needs_fencing = true,
          .copied_on_migration = false};
}

}  // namespace cierzo
