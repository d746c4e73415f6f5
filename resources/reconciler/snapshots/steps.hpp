// The planner's part of snapshots: it rolls disks back, and deletes the snapshots that the catalog
// does not have. (docs/design/SNAPSHOTS.md)
#pragma once
#include "resources/reconciler/context.hpp"
#include "resources/reconciler/steps/stop.hpp"

namespace cierzo::reconciler {

// Stops the instance while a rollback covers it, and rolls its disk back once the catalog
// says so. It passes only if there is no such rollback.
Decision roll_back_instance(Context& ctx, Shutdown& shutdown, const Subject& s);

// True when the instance's copy on `host` has a snapshot that no current copy has, and so must be
// retained and not erased. `replica` is the generation of a replica, or 0 for the disk.
[[nodiscard]] bool is_needed_for_snapshots(const Context& ctx, const Subject& s, HostId host,
                                           std::uint64_t replica = 0);

// Deletes the snapshots that the catalog does not list. Call it after the steps of all instances.
// It never makes an instance wait.
void delete_orphaned_snapshots(Context& ctx);

// Returns the IDs of the snapshots that a new copy of the VM's disk gets.
[[nodiscard]] std::set<std::string> snapshots_to_copy(const Context& ctx, const Subject& s);

}  // namespace cierzo::reconciler
