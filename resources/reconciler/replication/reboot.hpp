// Keeps the copies of a replicated disk on their hosts while those reboot, because a replica on
// another host costs a full copy and has no snapshots. These rules only delay a sync or a live
// migration, and never a failover. Pure. (docs/design/STORAGE.md, "Reboots")
//
// Precondition of all functions: the instance has a VM.
#pragma once
#include <optional>

#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// True when disks wait for the host whatever their size: it is drained for a reboot, or it is back
// and about to be ready. A shutdown without such a drain may be permanent, and no administrator has
// then agreed to run with a single copy.
[[nodiscard]] bool awaits_reboot(const HostView& host);

// Returns why no other host gets a replica just after the VM has left a host that is drained for a
// reboot; otherwise empty. That host may not have reported its disk and its free memory yet.
[[nodiscard]] Reason await_former_primary(Context& ctx, const Subject& s);

// For a VM whose host is drained for a reboot, and which no replica's host can take now. Returns
// its entry for Plan::leaving if it is to wait for such a host instead of migrating to a third one.
[[nodiscard]] std::optional<Leaving> wait_for_replica_host(const Context& ctx, const Subject& s);

}  // namespace cierzo::reconciler
