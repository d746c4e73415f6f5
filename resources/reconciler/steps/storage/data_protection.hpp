// The steps that protect data: waiting for a disk, restoring one, and removing a superseded one.
// (docs/design/STORAGE.md)
#pragma once
#include <string>

#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// True when a host that is not lost has reported a replica with every acknowledged write. No
// message then advises giving up the data.
[[nodiscard]] bool has_current_replica_in_reach(const Context& ctx, const Subject& s);

// Blocks a stateful instance while the disk with its data is unavailable. If that disk is in the
// retention area, it is restored instead.
Decision await_disk(Context& ctx, const Subject& s);

// Blocks a stateful instance while the drive of `disk` fails or is not mounted. `arrival` is the
// complete but unconfirmed result of a live migration from that disk.
Decision await_unusable_disk(Context& ctx, const Subject& s, const Observed& disk,
                             const Observed& arrival);

// Blocks an instance whose last start found its disk damaged or outdated.
// (rule 25.10: damaged or outdated disks)
Decision report_unfit_disk(Context& ctx, const Subject& s, const Observed& disk);

// Makes the instance wait while hosts have yet to report on its external disks.
Decision await_storage_reports(Context& ctx, const Subject& s);

// Carries out `agentctl disk restore`.
Decision restore_disk(Context& ctx, const Subject& s);

// Carries out `agentctl lab reimage`. It stops the VM and retains its disks, and then marks the
// disk as abandoned, so that the next start gets a new one. A replica stays in sync until then, so
// that either retained copy can undo the reset. This step must therefore precede promote_replica().
Decision reset_disk(Context& ctx, const Subject& s);

// Emits a StartVm or a Resume. A start is blocked if another VM has one of its writable disks. The
// host is noted in the disk record, so that the catalog has it before the command is sent.
Decision run_vm(Context& ctx, const Subject& s, HostId on, ActionSpec work, std::string reason,
                bool despite_maintenance = false);

// True for a disk that no VM has used, or whose last VM is known to precede `vm`.
[[nodiscard]] bool is_older_disk(const Observed& disk, const Observed& vm);
// True for an older disk that its host can neither remove nor start now, because its class is
// unavailable or its drive fails. Like a disk on a lost host, it delays nothing.
[[nodiscard]] bool is_stranded(const HostView& host, const Observed& disk, const Observed& vm);
// Returns the oldest of `s.copies.disks` that is not stranded, or nullptr.
[[nodiscard]] const Observed* find_disk_to_remove(const Context& ctx, const Subject& s);

// Removes an old disk once the VM serves on another one, so that it is never mistaken for the
// current disk. Until then the old disk may be all that is left. It is retained, unless a live
// migration has copied all of it.
Decision remove_stale_disk(Context& ctx, const Subject& s);

// Returns the remedies for a storage mismatch, as sentences to append; empty for other refusals.
[[nodiscard]] std::string storage_advice(const Instance& instance, const Reason& refusal);

// Takes the disk of an instance that is declared again out of the retention area, where it would
// expire. The instance may be stopped.
Decision take_back_retained_disk(Context& ctx, const Subject& s);

}  // namespace cierzo::reconciler
