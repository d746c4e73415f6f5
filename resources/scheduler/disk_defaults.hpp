// Chooses the kind of disk for the roles whose manifest names none, and checks that the cluster can
// replicate the disks that are to be replicated. Pure.
//
// The choice is made once, when a manifest is applied, and is stored as the role's override. The
// loss of a host therefore never changes the kind of an existing disk.
#pragma once
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

struct RoleDisk {
  RoleName role;
  Disk disk = Disk::local;
  bool declared = false;  // The manifest, the revision or the export names this kind.
  std::string reason;     // "the default, because its pool has 3 hosts"
  // The role may have RBD disks that no host can list, so the manifest must name the kind.
  bool is_guess = false;
};

// Resolves Resource::default_disk, and returns the kind of each stateful role. A role keeps the
// kind that its disks have in `before`, which is the stored resource or null. A new role is
// replicated if its pool has two hosts that can replicate, whether they are online or not.
// Resolves Resource::default_scsi too: a role with volumes keeps their bus, and the first volumes
// of a replicated role get SCSI if that is safe.
[[nodiscard]] std::vector<RoleDisk> choose_disks(Resource& resource, const Type& type,
                                                 const DesiredResource* before,
                                                 const ClusterState& cluster);

// A stateful role that is local only by default, although its disks could now be replicated.
struct UnreplicatedRole {
  RoleName role;
  std::vector<InstanceName> instances;  // Never empty.
};
[[nodiscard]] std::vector<UnreplicatedRole> find_unreplicated_roles(const DesiredResource& desired,
                                                                    const ClusterState& cluster);
// Returns the resource as choose_disks() would have left it with a second host for that role.
[[nodiscard]] Resource with_replicated_role(const DesiredResource& desired, const RoleName& role);

struct ReplicationProblem {
  std::string text;  // The text begins with "type.resource.role" and ends with advice.
  // The change itself asks for something that cannot work. Otherwise the problem is a warning,
  // because a cluster that has lost a host must still accept its manifests.
  bool is_error = false;
};

// Finds the replicated roles that cannot get replicas: their pool has one host, its hosts have
// different images, or only one of them has the space. Warns of new disks that get no replica.
[[nodiscard]] std::vector<ReplicationProblem> find_replication_problems(
    const std::vector<RoleDisk>& disks, const DesiredResource* before, const DesiredResource& after,
    const ClusterState& cluster);

}  // namespace cierzo
