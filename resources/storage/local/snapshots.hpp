// External snapshots of a disk. After `virsh snapshot-create-as --disk-only`, which backup scripts
// use, a VM writes to NAME.SNAPSHOT instead of NAME.qcow2 until `virsh blockcommit --pivot`. If the
// VM stops in between, only that file has its latest writes.
#pragma once
#include <string>
#include <vector>

namespace cierzo {

// Returns the disk's chain of snapshots, the lowest first. It finds those that are next to the disk
// and have libvirt's default names. Throws Refused.
[[nodiscard]] std::vector<std::string> snapshots_on(const std::string& disk);

// Commits the snapshots into the disk and removes them. It can be repeated after an interruption,
// and loses nothing if it throws Refused. Precondition: no VM uses the disk.
void commit_snapshots(const std::string& disk);

// Deletes the snapshots of a disk that is gone or given up, since they would corrupt its successor.
// Throws Refused.
void drop_snapshots(const std::string& disk);

}  // namespace cierzo
