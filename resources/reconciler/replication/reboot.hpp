// Keeps the copies of a replicated disk on their hosts while those reboot, because a replica on
// another host costs a full copy and has no snapshots. These rules only delay a sync or a live
// migration, and never a failover. Pure. (docs/design/STORAGE.md, "Reboots")
//
// Precondition of all functions: the instance has a VM.
#pragma once
#include <optional>

#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// True when the host has announced its absence, and the disk is to wait for as long as a server may
// take to boot. A shutdown may be for good, so a disk that `is_small` waits only for its snapshots.
[[nodiscard]] bool awaits_reboot(const Context& ctx, const Subject& s, const HostView& host,
                                 bool is_small);

// Returns why no other host gets a replica just after the VM has left a host that is drained for a
// reboot; otherwise empty. That host may not have reported its disk and its free memory yet.
[[nodiscard]] Reason await_former_primary(Context& ctx, const Subject& s);

// For a VM whose host is about to reboot, and which no replica's host can take now. Returns its
// entry for Plan::leaving if it is to wait for such a host instead of migrating to a third one.
[[nodiscard]] std::optional<Leaving> wait_for_replica_host(const Context& ctx, const Subject& s);

}  // namespace cierzo::reconciler
