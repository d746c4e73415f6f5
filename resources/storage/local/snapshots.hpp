// External snapshots of a disk. `virsh snapshot-create-as --disk-only`, as scripts for backups call
// it, lets a running VM write to a new file beside its disk (NAME.SNAPSHOT beside NAME.qcow2),
// until `virsh blockcommit --pivot`. Where the VM ends in between, its last writes are in that file
// only.
#pragma once
#include <string>
#include <vector>

namespace cierzo {

// What lies upon the disk, the lowest first; beside it and named by libvirt's rule. Throws Refused
// where that cannot be looked at.
[[nodiscard]] std::vector<std::string> snapshots_on(const std::string& disk);

// Writes what they hold into the disk, and removes them; repeated where it was cut short. Throws
// Refused, with nothing lost, where that fails. Precondition: no VM has the disk.
void commit_snapshots(const std::string& disk);

// Removes them with what they hold: their disk is given up, or gone already. Upon another one they
// would be rubbish. Throws Refused where one cannot be removed.
void drop_snapshots(const std::string& disk);

}  // namespace cierzo
