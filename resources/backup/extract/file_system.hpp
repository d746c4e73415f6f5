// One file system on a guest's disk. Everything that it returns is chosen by the guest. One thread
// uses it. The methods block, and throw Refused with a text that does not name the disk.
#pragma once
#include <sys/stat.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "resources/backup/extract/confined_program.hpp"

namespace cierzo {

// The longest path that is read from a guest's disk. Even with every byte escaped, it fits into the
// 8 KiB of a guestfish command line.
inline constexpr std::size_t guest_path_bytes_max = 2000;

// A partition, a logical volume, or a disk without a partition table.
struct GuestPartition {
  std::string name;  // "2", "GROUP/VOLUME", or "0" for the whole disk.
  std::string type;  // As blkid names it: "ext4", "xfs", "LVM2_member".
  std::uint64_t bytes = 0;
  std::uint64_t offset = 0;  // In bytes. A logical volume has none.

  [[nodiscard]] bool is_whole_disk() const { return name == "0"; }
  [[nodiscard]] bool is_logical() const { return name.contains('/'); }
  [[nodiscard]] std::string describe() const {
    return (is_whole_disk() ? "the whole disk"
                            : (is_logical() ? "logical volume " : "partition ") + name) +
           " (" + type + ")";
  }
};

struct GuestEntry {
  std::string path;
  std::uint64_t inode = 0;
  std::uint32_t mode = 0;      // With the type, as in stat(2).
  std::uint32_t modified = 0;  // In seconds since 1970; 0 if it was not read.
  std::uint64_t bytes = 0;

  [[nodiscard]] bool is_directory() const { return S_ISDIR(mode); }
  [[nodiscard]] bool is_file() const { return S_ISREG(mode); }
  [[nodiscard]] std::string path_of(const std::string& name) const {
    return (path == "/" ? path : path + "/") + name;
  }
};

struct GuestFileSink {
  std::function<void(const GuestEntry&)> begin;  // A directory precedes its entries.
  std::function<void(std::string_view)> append;  // The content of the file that has begun.
};

// All paths are absolute.
class GuestFileSystem {
 public:
  struct Visitor {
    std::function<bool(const GuestEntry& directory, const std::string& name)> wants;
    std::function<void(GuestEntry)> take;  // The callback must not use the file system.
  };
  virtual ~GuestFileSystem() = default;

  // Call this first. It replays the journal, as a mount would. If it cannot return the entry, it
  // sets `problem` to a phrase that follows the name of the partition.
  [[nodiscard]] virtual GuestEntry look_up(const std::string& path, std::string& problem) = 0;
  // Offers the entries of the directories, without "." and "..".
  virtual void list(const std::vector<GuestEntry>& directories, const Visitor& visitor) = 0;
  // Sets the times that list() has left out.
  virtual void read_times(std::vector<GuestEntry>& /*entries*/) {}
  // Streams the contents of the files to the sink, exactly GuestEntry::bytes for each.
  virtual void read(const std::vector<GuestEntry>& files, const GuestFileSink& sink) = 0;
};

// Reads ext2, ext3 or ext4 at that byte of the disk with e2fsprogs. It keeps the references.
[[nodiscard]] std::unique_ptr<GuestFileSystem> open_ext_file_system(const ConfinedDisk& disk,
                                                                    std::uint64_t offset,
                                                                    const TaskControl& control);

// Returns the word after the first `label` in the output of a program's `stat`.
[[nodiscard]] std::string word_after(const std::string& status, const std::string& label);

}  // namespace cierzo
