// Promotes the replica of an instance whose own disk cannot be used. (rule 25: disk replication)
//
//   1. The record names the replica as the next disk. From then on no VM of the instance may run.
//   2. A VM that is still on the former primary is destroyed, or fenced with its host.
//   3. The replica's host ends its server, and makes the replica the instance's newest disk.
//
// The instance then starts as on any local disk, and the former disk is retained when it reappears.
#pragma once
#include "resources/reconciler/context.hpp"
#include "resources/reconciler/steps/storage/image_distribution.hpp"

namespace cierzo::reconciler {

// True when the only known VM is on a former primary, which has returned after a promotion. Its
// link says nothing about the current replica.
[[nodiscard]] bool has_superseded_vm(const Context& ctx, const Subject& s);

// Returns a replica that has every acknowledged write and whose host answers.
// (rule 25.3: promotion)
[[nodiscard]] const HostedReplica* find_promotable(Context& ctx, const Subject& s);

// Returns why the VM could not start on its disk if that were on this host; empty when it could.
[[nodiscard]] std::string why_cannot_start(Context& ctx, const Subject& s, const HostView& host);

// True when the instance's replica is in sync, and the VM could be restarted on its host now.
[[nodiscard]] bool can_restart_on_replica(Context& ctx, const Subject& s);

// Begins a promotion if the primary is lost, is drained, or cannot run the VM, or continues one.
Decision promote_replica(Context& ctx, ImageDistribution& images, const Subject& s);

// True when the promotion of the record's replica has failed so often that it may be given up.
[[nodiscard]] bool promotion_keeps_failing(const ClusterState& cluster, const DiskRecord& record);

}  // namespace cierzo::reconciler
