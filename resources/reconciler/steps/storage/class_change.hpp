// The steps that bring a disk into its declared storage class. Pure.
// (docs/design/STORAGE.md, "Storage classes")
#pragma once
#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// Returns why the disk's host cannot use the class that the disk is in; usually empty.
[[nodiscard]] Reason own_class_problem(const Context& ctx, const Observed& disk);
// Returns the instance to start on the disk. While the declared class is unavailable, it has the
// disk's class, so that the VM serves and is outdated.
[[nodiscard]] Instance in_available_class(const Context& ctx, const Subject& s,
                                          const Observed& disk);
// Moves a disk without a VM. Passes once it is in the declared class, or if its VM is to run and
// the move cannot succeed.
Decision move_to_class(Context& ctx, const Subject& s, const Observed& disk);
// Like move_to_class(), for the newest disk of a stopped instance.
Decision move_stopped_disk(Context& ctx, const Subject& s);
// Reports a VM that runs although its disk has not moved.
Decision report_failed_move(Context& ctx, const Subject& s);
// Returns why the host of the instance's VM could not move its disk; empty if it could or need not.
[[nodiscard]] Reason class_change_problem(Context& ctx, const Subject& s);

}  // namespace cierzo::reconciler
