// Finds and reads files in the partitions of a guest's disk, with confined programs: partx, blkid,
// and those of e2fsprogs for ext2, ext3 and ext4. The functions block, and throw Refused with a
// text that does not name the disk.
#pragma once
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "resources/backup/extract/confined_program.hpp"

namespace cierzo {

// A regular file or a directory.
struct GuestEntry {
  std::string path;  // Below the extracted directory; empty for the extracted file or directory.
  bool is_directory = false;
  std::uint32_t inode = 0, mode = 0;
  std::uint32_t modified = 0;  // Of a file, in seconds since 1970.
  std::uint64_t bytes = 0;
};

struct GuestFiles {
  unsigned partition = 0;    // 0 if the file system has the whole disk.
  std::uint64_t offset = 0;  // Of the file system, in bytes.
  GuestEntry top{};
};

// Finds the absolute path in the partition, or with 0 in the only one that has it. It replays the
// journal of each file system that it searches, as a mount would.
[[nodiscard]] GuestFiles find_guest_files(const ConfinedDisk& disk, const std::string& path,
                                          unsigned partition, const TaskControl& control);

struct GuestFileSink {
  std::function<void(const GuestEntry&)> begin;  // A directory precedes its entries.
  std::function<void(std::string_view)> append;  // The content of the file that has begun.
};

// Passes on the file, or the directory with everything below it. Returns the number of entries that
// it leaves out: symbolic links, special files, and what only a damaged file system has.
[[nodiscard]] std::uint64_t read_guest_files(const ConfinedDisk& disk, const GuestFiles& files,
                                             const GuestFileSink& sink, TaskControl& control);

}  // namespace cierzo
