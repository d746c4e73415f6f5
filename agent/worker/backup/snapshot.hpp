// The task that takes the snapshot of one disk or of one replica. (docs/design/SNAPSHOTS.md)
#pragma once
#include "agent/worker/jobs/task.hpp"
#include "resources/providers/snapshots.hpp"

namespace cierzo {

// Runs on the task's thread, blocks, and throws Refused. `backups` provides a work directory.
void perform_snapshot_task(RunningTask& running, SnapshotDriver& snapshots, BackupDriver& backups);

}  // namespace cierzo
