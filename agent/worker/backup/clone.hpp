// Copies the disks of a VM on this host. (docs/design/CLONES.md) The functions run on the thread of
// a task, block, and throw Refused. `state_directory` is as for perform_backup_task().
#pragma once
#include <string>
#include <thread>

#include "agent/worker/jobs/task.hpp"
#include "resources/providers/backup.hpp"
#include "resources/providers/drivers.hpp"

namespace cierzo {

// Starts a thread that cancels the task once the rest of its step would take the reservations of
// other disks, or the margin in which the host pauses VMs. `need` is a clause for that error.
// (rule C5: disk headroom)
[[nodiscard]] std::jthread watch_headroom(const HostDrivers& drivers,
                                          const std::string& storage_class, const std::string& need,
                                          TaskControl& control);

// Writes the disks of the instance `part.source()` to `directory`, as raw files that
// BackupDriver::retain() and Sandbox::start() take. They are those of one instant, with the scripts
// and the freeze of a backup. `part` is from locate_for_copy(). It changes no data of the source.
[[nodiscard]] FetchedDisks copy_present_disks(const DesiredResource& source,
                                              const backup::Part& part, const HostDrivers& drivers,
                                              const std::string& state_directory,
                                              const std::string& directory, TaskControl& control);

// Makes the disks or the snapshot of the part's source a retained disk of its instance.
void perform_clone_task(RunningTask& running, const HostDrivers& drivers,
                        const std::string& state_directory);

}  // namespace cierzo
