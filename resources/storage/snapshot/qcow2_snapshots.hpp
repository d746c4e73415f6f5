// The internal snapshots of one qcow2 file. The functions block, and throw Refused.
#pragma once
#include <optional>
#include <set>
#include <string>

#include "resources/model/storage/snapshot_transfer.hpp"
#include "resources/storage/nbd/client.hpp"

namespace cierzo {

// Returns the names of the file's snapshots. It costs one read if there is none, and runs no
// program, so a poll can call it. The file may be in use.
[[nodiscard]] std::set<std::string> list_snapshots(const std::string& path);

// Returns ranges that cover every difference between the file and one of its snapshots. It reads
// only the tables that they do not share. Returns none if their sizes differ, or if the file has an
// unusual layout. Precondition: no process writes to the file.
[[nodiscard]] std::optional<Extents> find_changes_since(const std::string& path,
                                                        const std::string& snapshot);

// Answers the request from the file, which may be in use. Its snapshots must not change meanwhile.
[[nodiscard]] SnapshotBlocks read_snapshot_blocks(const std::string& path,
                                                  const SnapshotRequest& request);

// True if QEMU can delete the snapshot and give its space to the file system within about a second
// (pitfall L22: internal snapshots). The file may be in use. Any error gives false.
[[nodiscard]] bool can_return_space(const std::string& path, const std::string& snapshot);

// Gives the file the content and the size of the snapshot. With `keeps_bitmaps`, its valid bitmaps
// get the blocks that this changes, so a replica and the next backup need only those. Any bitmap
// that cannot be kept is removed. After an interruption, repeat the call without `keeps_bitmaps`.
void roll_back_file(const std::string& path, const std::string& snapshot, bool keeps_bitmaps);

// Writes the content of the snapshot to `to`, as a sparse raw file with mode 0600. The file may be
// in use, but its snapshots must not change. It keeps the reserve of require_free_space().
void export_snapshot(const std::string& path, const std::string& snapshot, const std::string& to,
                     const TaskControl& control);

}  // namespace cierzo
