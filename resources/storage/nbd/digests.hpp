// Finds the blocks in which two copies of a disk differ, without sending their data.
// (rule 25.12: bitmap validity)
//
// A digest file has the SHA-256 of each block at the block's index. That of a block of zeros is
// zeros, so the file is as sparse as its disk. The functions block, and throw Refused.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <string>

#include "resources/storage/nbd/client.hpp"

namespace cierzo {

// The unit of comparisons and of dirty bitmaps. It is the cluster size of our disks.
inline constexpr std::uint64_t block_bytes = 64 << 10;

// Makes the digest file of a disk that has only zeros. An existing file keeps its inode, so that a
// server that exports it sees the change.
void clear_digests(const std::string& path, std::uint64_t disk_bytes);

// Writes the digests of qcow2 files, which may be in use (NbdClient::File). `files` maps each disk
// to its digest file. It reads `rate` bytes per second at most; 0 means no limit.
void hash_disks(const std::map<std::string, std::string>& files, std::uint64_t rate,
                TaskControl& control);

// Like hash_disks(), for a scrub. A block that cannot be read gets a random digest, and `pace` is
// called with the size of each read.
void hash_readable_blocks(const std::map<std::string, std::string>& files,
                          const std::function<void(std::uint64_t)>& pace, TaskControl& control);

// Gives these blocks an invalid digest, so that a comparison reports them as different.
void invalidate_digests(const std::string& path, const Extents& blocks);

// Returns the blocks whose digests differ between an exported digest file and a local one.
[[nodiscard]] Extents find_differences(NbdClient& remote, const std::string& local,
                                       std::uint64_t disk_bytes);

// Closes the smallest gaps until at most `count` extents are left. `count` is at least 1.
[[nodiscard]] Extents coarsen(const Extents& extents, std::size_t count);

}  // namespace cierzo
