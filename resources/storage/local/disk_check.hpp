// Checks that the files of a replicated disk are intact and current. (rule 25.10)
//
// The cost depends on the metadata, which is 64 MiB for 512 GiB of data, and is limited in time.
// All functions block, throw Refused, and require that no process writes to the files. The kind of
// failure is `unfit` if a file is damaged or outdated.
#pragma once
#include <string>

#include "resources/model/action.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo {

// Checks the structure of qcow2 files. Leaked clusters, which any crash can leave, are no damage.
// Returns false if it could not finish within `limit`, and has only looked for a truncation.
[[nodiscard]] bool check_structure(const VolumePaths& files, Duration limit);

// Summarizes a qcow2 file without its backing file. It reads at most 512 MiB of data.
[[nodiscard]] DiskSample sample_disk(const std::string& path);

// Refuses if the disk that the start would reuse is damaged, has a file from before the last
// stamp_disk(), or is behind StartVm::replica. It changes nothing.
void check_disk(const Disks& disks, const StartVm& start);

// Writes a new stamp into each file of the disk, so that an older copy of a file can be recognized.
void stamp_disk(const Disks& disks, const StartVm& start);

// Marks the stamped files as those that the VM has left behind. No copy from earlier in that run
// has the mark, so a sealed file is current even if its replica differs.
void seal_disk(const Disks& disks, const InstanceName& name);

}  // namespace cierzo
