// Fails an instance over from a host whose disk hangs or fails. (rule 37: hung disks)
#pragma once
#include <string>

#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// Has the VM on a hung disk killed if it can continue elsewhere. For a replicated disk, it first
// records the promotion. promote_replica() continues from there, or start_vm() for a stateless VM.
// This step comes before the wait for commands in flight, because those may hang with the disk.
Decision fail_over_from_hung_disk(Context& ctx, const Subject& s);

// True when the host's test writes keep failing, and the VM on this local disk has had an I/O error
// too. (rule 37.9: failing disks)
[[nodiscard]] bool has_dead_disk(const HostView& host, const Observed& seen);
// Returns the reason that messages give for such a disk.
[[nodiscard]] std::string describe_dead_disk(const HostView& host);

// Powers off a stateless VM with a dead disk if another host can replace it. start_vm() then gives
// that disk up.
Decision stop_vm_on_dead_disk(Context& ctx, const Subject& s);

}  // namespace cierzo::reconciler
