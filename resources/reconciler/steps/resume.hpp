// The steps for a VM that exists but does not run.
#pragma once

#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

class Evacuation;

// Lets a drain or a change of the storage class move a VM that is paused for lack of space.
Decision move_vm_without_space(Context& ctx, Evacuation& evacuation, const Subject& s);

// Resumes a paused VM, unless it was superseded or may have been.
// (rule 16: resume and incarnations)
Decision resume_vm(Context& ctx, const Subject& s);

// Makes the instance wait while a VM must stay paused, because its disk lacks space or keeps
// failing. The first failure is retried at once.
Decision back_off_resume(Context& ctx, const Observed& vm);

// Removes a VM that is shut off or has crashed and keeps its disk, so that the next plan starts it.
Decision remove_halted_vm(Context& ctx, const Subject& s);

inline constexpr const char* closed_disk_text =
    "QEMU has closed its disk after an error, and only a restart can open it again";

// Powers off a VM that has lost a disk. Its next start is like that after a crash: it checks the
// disk, and a replica that was in sync replaces a damaged one.
Decision stop_vm_with_closed_disk(Context& ctx, const Subject& s);

}  // namespace cierzo::reconciler
