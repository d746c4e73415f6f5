#include "resources/backup/extract/guest_files.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <set>
#include <sstream>
#include <utility>
#include <vector>

#include "manifests/join.hpp"
#include "manifests/number.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

constexpr std::uint64_t partition_sector_bytes = 512;
constexpr std::size_t partitions_max = 128, guest_path_bytes_max = 2048;
// The list of entries is in memory. This is about a million files.
constexpr std::size_t listing_bytes_max = 128 << 20;

struct Partition {
  unsigned number = 0;
  std::uint64_t offset = 0;
  std::string type;  // As blkid names it: "ext4", "xfs", "LVM2_member".

  [[nodiscard]] std::string describe() const {
    return (number == 0 ? "the whole disk" : "partition " + std::to_string(number)) + " (" + type +
           ")";
  }
};

// Returns the partitions with a known content. A disk without a partition table is partition 0.
std::vector<Partition> list_partitions(const ConfinedDisk& disk, const TaskControl& control) {
  std::vector<Partition> found;
  const auto probe = [&](unsigned number, std::uint64_t offset, std::uint64_t bytes) {
    ConfinedProgram blkid(disk,
                          {"blkid", "-p", "-O", std::to_string(offset), "-S", std::to_string(bytes),
                           "-s", "TYPE", "-o", "value", confined_disk_path},
                          {}, control);
    const std::string type = blkid.read_until('\n').value_or("").substr(0, 40);
    if (blkid.finish() == 0 && !type.empty()) found.push_back({number, offset, type});
  };
  probe(0, 0, 0);
  ConfinedProgram partx(disk, {"partx", "-g", "-r", "-o", "NR,START,SECTORS", confined_disk_path},
                        {}, control);
  for (std::size_t count = 0; count < partitions_max; ++count) {
    std::istringstream line(partx.read_until('\n').value_or(""));
    unsigned number = 0;
    std::uint64_t start = 0, sectors = 0;
    if (!(line >> number >> start >> sectors)) break;
    probe(number, start * partition_sector_bytes, sectors * partition_sector_bytes);
  }
  (void)partx.finish();  // It fails without a partition table.
  return found;
}

std::string file_system_at(std::uint64_t offset) {
  return std::string(confined_disk_path) + "?offset=" + std::to_string(offset);
}

// One run of debugfs, which repeats each command before its output. Except for the user's path,
// they name inodes by their numbers, so no name from the guest becomes a part of one.
class Debugfs {
 public:
  Debugfs(const ConfinedDisk& disk, std::uint64_t offset, const std::string& commands,
          const TaskControl& control)
      : program(disk, {"debugfs", "-f", "-", file_system_at(offset)}, commands, control) {}

  void expect(const std::string& command) {
    if (program.read_until('\n') != prompt + command) fail();
  }
  // Returns the beginning of the current command's output. That ends with the command `next`, or
  // with the program if `next` is empty.
  std::string read_status(const std::string& next) {
    std::string text;
    for (std::optional<std::string> line; (line = program.read_until('\n'));) {
      if (!next.empty() && *line == prompt + next) return text;
      if (text.size() < status_bytes_max) text += *line + "\n";
    }
    if (!next.empty()) fail();
    return text;
  }
  // debugfs succeeds whatever happens. Its first message is its version.
  [[nodiscard]] std::string error() const {
    const std::string errors = program.errors();
    return brief(errors.starts_with("debugfs ") ? errors.substr(errors.find('\n') + 1) : errors);
  }
  void finish() {
    if (!program.read_some(1).empty() || program.finish() != 0 || !error().empty()) fail();
  }
  [[noreturn]] void fail() const {
    refuse("its file system cannot be read: " + (error().empty() ? "it is damaged" : error()));
  }

  ConfinedProgram program;

 private:
  static constexpr const char* prompt = "debugfs: ";
  static constexpr std::size_t status_bytes_max = 4096;
};

// Returns the word after the first `label` in the output of `stat`.
std::string word_after(const std::string& status, const std::string& label) {
  const std::size_t at = status.find(label);
  std::string word;
  if (at != status.npos) std::istringstream(status.substr(at + label.size())) >> word;
  return word;
}

std::string with_inode(const std::string& command, const GuestEntry& entry) {
  return command + " <" + std::to_string(entry.inode) + ">";
}

// Sets `problem` unless the partition has the path.
GuestEntry look_up(const ConfinedDisk& disk, const Partition& partition, const std::string& path,
                   const TaskControl& control, std::string& problem) {
  if (partition.type != "ext2" && partition.type != "ext3" && partition.type != "ext4") {
    problem = "is not supported";
    return {};
  }
  ConfinedProgram replay(
      disk, {"e2fsck", "-y", "-E", "journal_only", file_system_at(partition.offset)}, {}, control);
  if (const int status = replay.finish(); status < 0 || status >= 4) {  // It has left errors.
    problem = "cannot be opened: " + brief(replay.errors());
    return {};
  }
  std::string command = "stat \"";
  for (const char c : path) command.append(c == '"' ? 2 : 1, c);
  Debugfs debugfs(disk, partition.offset, command + "\"\n", control);
  debugfs.expect(command + "\"");
  const std::string status = debugfs.read_status({}), type = word_after(status, "Type:");
  if (debugfs.program.finish() != 0 || type.empty()) {
    const bool is_missing = debugfs.error().find("not found by") != std::string::npos;
    problem = is_missing ? "does not have it" : "cannot be read: " + debugfs.error();
  } else if (type != "regular" && type != "directory") {
    problem = type == "symlink" ? "has a symbolic link there, so name its target"
                                : "has a special file there";
  }
  using manifests::parse_number;
  return {{},
          type == "directory",
          parse_number<std::uint32_t>(word_after(status, "Inode:")).value_or(0),
          parse_number<std::uint32_t>(word_after(status, "Mode:"), 8).value_or(0),
          0,
          parse_number<std::uint64_t>(word_after(status, "Size:")).value_or(0)};
}

class GuestTreeReader {
 public:
  GuestTreeReader(const ConfinedDisk& disk, std::uint64_t offset, const GuestFileSink& sink,
                  TaskControl& control)
      : disk_(disk), offset_(offset), sink_(sink), control_(control) {}

  std::uint64_t read(const GuestEntry& top) {
    control_.begin_step("listing the files");
    add(top);
    while (!directories_.empty()) list_directories(std::exchange(directories_, {}));
    control_.begin_step("extracting " + counted(files_.size(), "file"), bytes_);
    read_files();
    return skipped_;
  }

 private:
  void add(GuestEntry entry) {
    listing_bytes_ += sizeof entry + entry.path.size();
    if (listing_bytes_ > listing_bytes_max)
      refuse("the directory has too many files; extract its subdirectories one at a time");
    if (!entry.is_directory) {
      bytes_ += entry.bytes;
      files_.push_back(std::move(entry));
    } else if (visited_.insert(entry.inode).second) {
      sink_.begin(entry);
      directories_.push_back(std::move(entry));
    } else {
      ++skipped_;  // It would be a loop.
    }
  }

  void list_directories(const std::vector<GuestEntry>& directories) {
    std::string commands;
    for (const GuestEntry& one : directories) commands += with_inode("ls -p", one) + "\n";
    Debugfs debugfs(disk_, offset_, commands, control_);
    for (const GuestEntry& one : directories) {
      debugfs.expect(with_inode("ls -p", one));
      for (std::string_view next; (next = debugfs.program.read_some(1)) != "\n";) {
        if (next != "/") debugfs.fail();
        add_listed(debugfs, one.path);
      }
    }
    debugfs.finish();
  }

  // An entry is "/INODE/MODE/USER/GROUP/NAME/SIZE/". Its name may have any byte but a slash.
  void add_listed(Debugfs& debugfs, const std::string& parent) {
    std::array<std::string, 6> fields;
    for (std::string& field : fields) field = debugfs.program.read_until('/').value_or("");
    const auto inode = manifests::parse_number<std::uint32_t>(fields[0]);
    const auto mode = manifests::parse_number<std::uint32_t>(fields[1], 8);
    if (debugfs.program.read_some(1) != "\n" || !inode || !mode) debugfs.fail();
    const std::string& name = fields[4];
    if (*inode == 0 || name == "." || name == "..") return;  // 0 is an unused entry.
    const std::string path = parent.empty() ? name : parent + "/" + name;
    if (!(S_ISREG(*mode) || S_ISDIR(*mode)) || name.empty() || path.size() > guest_path_bytes_max) {
      ++skipped_;
      return;
    }
    add({path, S_ISDIR(*mode), *inode, *mode, 0,
         manifests::parse_number<std::uint64_t>(fields[5]).value_or(0)});
  }

  void read_files() {
    std::string commands;
    for (const GuestEntry& one : files_)
      commands += with_inode("stat", one) + "\n" + with_inode("cat", one) + "\n";
    Debugfs debugfs(disk_, offset_, commands, control_);
    std::uint64_t done = 0;
    for (GuestEntry& file : files_) {
      debugfs.expect(with_inode("stat", file));
      const std::string time =
          word_after(debugfs.read_status(with_inode("cat", file)), "mtime: 0x");
      file.modified = manifests::parse_number<std::uint32_t>(time.substr(0, 8), 16).value_or(0);
      sink_.begin(file);
      for (std::uint64_t left = file.bytes; left > 0;) {
        const std::string_view piece = debugfs.program.read_some(left);
        if (piece.empty()) debugfs.fail();
        sink_.append(piece);
        left -= piece.size();
        control_.set_done(done += piece.size());
      }
    }
    debugfs.finish();
  }

  const ConfinedDisk& disk_;
  const std::uint64_t offset_;
  const GuestFileSink& sink_;
  TaskControl& control_;
  std::vector<GuestEntry> directories_, files_;  // The directories are those not yet listed.
  std::set<std::uint32_t> visited_;              // The inodes of all directories.
  std::uint64_t bytes_ = 0, listing_bytes_ = 0, skipped_ = 0;
};

}  // namespace

GuestFiles find_guest_files(const ConfinedDisk& disk, const std::string& path, unsigned partition,
                            const TaskControl& control) {
  std::vector<GuestFiles> found;
  std::vector<std::string> holders, problems;
  bool has_unsupported = false;
  for (const Partition& one : list_partitions(disk, control)) {
    if (partition != 0 && one.number != partition) continue;
    std::string problem;
    const GuestEntry top = look_up(disk, one, path, control, problem);
    if (problem.empty()) {
      found.push_back({one.number, one.offset, top});
      holders.push_back(one.describe());
    } else {
      problems.push_back(one.describe() + " " + problem);
      has_unsupported = has_unsupported || !one.type.starts_with("ext");
    }
  }
  if (found.size() == 1) return found.front();
  if (found.size() > 1)
    refuse("it is in " + manifests::join(holders, " and ") + "; choose one with --partition");
  if (problems.empty()) {
    problems.push_back(partition == 0 ? "the disk has no known file system"
                                      : "the disk has no file system in partition " +
                                            std::to_string(partition));
    has_unsupported = true;
  }
  refuse(manifests::join(problems, ", and ") +
         (has_unsupported ? ". Only ext2, ext3 and ext4 without LVM or encryption can be read; for "
                            "others, restore a copy with: agentctl backup restore --as"
                          : ""));
}

std::uint64_t read_guest_files(const ConfinedDisk& disk, const GuestFiles& files,
                               const GuestFileSink& sink, TaskControl& control) {
  return GuestTreeReader(disk, files.offset, sink, control).read(files.top);
}

}  // namespace cierzo
