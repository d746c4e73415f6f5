// Keeps the copies of a replicated disk on their hosts while those reboot, because a replica on
// another host costs a full copy. These rules only delay a sync or a live
// migration, and never a failover. Pure. (docs/design/STORAGE.md, "Reboots")
//
// Precondition of all functions: the instance has a VM.
#pragma once
#include <optional>

#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// True when the host is expected back from a reboot, so that even a small disk waits for its copy
// there: the host is drained for a reboot, or is back and about to be ready. A shutdown without
// such a drain does not count. It may be permanent, and no administrator has agreed to run with a
// single copy.
[[nodiscard]] bool is_expected_after_reboot(const HostView& host);

// Returns a reason to postpone a new replica for a few seconds after the VM has left a host that is
// drained for a reboot; otherwise empty. That host's former disk is the best replica, but the host
// may not have reported it and its free memory yet.
[[nodiscard]] Reason why_sync_awaits_former_primary(Context& ctx, const Subject& s);

// Returns an entry for Plan::leaving if the VM should wait for the host of one of its replicas,
// rather than migrate to a third host with a full copy. Call it for a VM whose host is drained for
// a reboot, and which no replica's host can take now.
[[nodiscard]] std::optional<Leaving> describe_wait_for_replica_host(const Context& ctx,
                                                                    const Subject& s);

}  // namespace cierzo::reconciler
