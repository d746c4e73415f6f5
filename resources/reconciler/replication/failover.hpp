// The failover of a replicated disk. The primary is the host with the disk that the VM uses. When
// that disk cannot be used, a replica on another host is promoted: it becomes the instance's disk.
// (rule 25: disk replication)
//
//   1. The instance's DiskRecord in the catalog names the replica as the next disk. From then on
//      no VM of the instance may run.
//   2. A VM that is still on the former primary is destroyed, or fenced with its host.
//   3. The replica's host stops accepting writes for it, and makes it the instance's newest disk.
//
// The instance then starts as on any local disk, and the former disk is retained when it reappears.
#pragma once
#include "resources/reconciler/context.hpp"
#include "resources/reconciler/steps/storage/image_distribution.hpp"

namespace cierzo::reconciler {

// True when the instance's newest known VM is on neither the current nor the next primary, as when
// a former primary returns after a promotion. What that VM reports about its replicas is outdated.
[[nodiscard]] bool has_superseded_vm(const Context& ctx, const Subject& s);

// Returns the best replica that has every acknowledged write and whose host answers, or nullptr. A
// host that can run the VM is preferred, but the caller must still check why_cannot_start().
// (rule 25.3: promotion)
[[nodiscard]] const HostedReplica* find_promotable_replica(Context& ctx, const Subject& s);

// Returns why the host could not start the VM if it had the disk, as a phrase that follows the
// host's name, such as "is in maintenance". The result is empty if it could.
[[nodiscard]] std::string why_cannot_start(Context& ctx, const Subject& s, const HostView& host);

// True when the instance's replica is in sync, and the VM could be restarted on its host now.
[[nodiscard]] bool can_restart_on_replica(Context& ctx, const Subject& s);

// Takes the next step of a promotion. It begins one if the primary is lost, is drained, has a
// network outage or cannot run the VM, if its disk fails, or if the VM is to start on the replica's
// host. It cancels a promotion that cannot end, and passes if none is needed.
Decision promote_replica(Context& ctx, ImageDistribution& images, const Subject& s);

// True when the command that promotes the replica in `record` has failed so often that the
// promotion may be canceled.
[[nodiscard]] bool promotion_keeps_failing(const ClusterState& cluster, const DiskRecord& record);

}  // namespace cierzo::reconciler
