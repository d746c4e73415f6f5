// Reads ext2, ext3 and ext4 with e2fsck and debugfs, which need no VM.
#include <array>
#include <sstream>

#include "manifests/number.hpp"
#include "resources/backup/extract/file_system.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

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

std::string with_inode(const std::string& command, const GuestEntry& entry) {
  return command + " <" + std::to_string(entry.inode) + ">";
}

std::uint32_t modified_in(const std::string& status) {
  return manifests::parse_number<std::uint32_t>(word_after(status, "mtime: 0x").substr(0, 8), 16)
      .value_or(0);
}

class ExtFileSystem : public GuestFileSystem {
 public:
  ExtFileSystem(const ConfinedDisk& disk, std::uint64_t offset, const TaskControl& control)
      : disk_(disk), offset_(offset), control_(control) {}

  GuestEntry look_up(const std::string& path, std::string& problem) override {
    ConfinedProgram replay(disk_, {"e2fsck", "-y", "-E", "journal_only", file_system_at(offset_)},
                           "", control_);
    if (const int status = replay.finish(); status < 0 || status >= 4) {  // e2fsck has left errors.
      problem = "cannot be opened: " + brief(replay.errors());
      return {};
    }
    std::string command = "stat \"";
    for (const char c : path) command.append(c == '"' ? 2 : 1, c);
    Debugfs debugfs(disk_, offset_, command + "\"\n", control_);
    debugfs.expect(command + "\"");
    const std::string status = debugfs.read_status({}), type = word_after(status, "Type:");
    if (debugfs.program.finish() != 0 || type.empty()) {
      const bool is_missing = debugfs.error().contains("not found by");
      problem = is_missing ? "does not have it" : "cannot be read: " + debugfs.error();
    }
    using manifests::parse_number;
    const std::uint32_t kind = type == "regular"     ? S_IFREG
                               : type == "directory" ? S_IFDIR
                               : type == "symlink"   ? S_IFLNK
                                                     : 0;
    return {path, parse_number<std::uint32_t>(word_after(status, "Inode:")).value_or(0),
            kind | parse_number<std::uint32_t>(word_after(status, "Mode:"), 8).value_or(0), 0,
            parse_number<std::uint64_t>(word_after(status, "Size:")).value_or(0)};
  }

  void list(const std::vector<GuestEntry>& directories, const Visitor& visitor) override {
    std::string commands;
    for (const GuestEntry& directory : directories)
      commands += with_inode("ls -p", directory) + "\n";
    Debugfs debugfs(disk_, offset_, commands, control_);
    for (const GuestEntry& directory : directories) {
      debugfs.expect(with_inode("ls -p", directory));
      for (std::string_view next; (next = debugfs.program.read_some(1)) != "\n";) {
        if (next != "/") debugfs.fail();
        visit_listed(debugfs, directory, visitor);
      }
    }
    debugfs.finish();
  }

  void read_times(std::vector<GuestEntry>& entries) override {
    if (entries.empty()) return;
    std::string commands;
    for (const GuestEntry& entry : entries) commands += with_inode("stat", entry) + "\n";
    Debugfs debugfs(disk_, offset_, commands, control_);
    debugfs.expect(with_inode("stat", entries.front()));
    for (std::size_t next = 1; next <= entries.size(); ++next) {
      entries[next - 1].modified = modified_in(
          debugfs.read_status(next < entries.size() ? with_inode("stat", entries[next]) : ""));
    }
  }

  void read(const std::vector<GuestEntry>& files, const GuestFileSink& sink) override {
    std::string commands;
    for (const GuestEntry& guest_file : files)
      commands += with_inode("stat", guest_file) + "\n" + with_inode("cat", guest_file) + "\n";
    Debugfs debugfs(disk_, offset_, commands, control_);
    for (GuestEntry file : files) {
      debugfs.expect(with_inode("stat", file));
      file.modified = modified_in(debugfs.read_status(with_inode("cat", file)));
      sink.begin(file);
      for (std::uint64_t left = file.bytes; left > 0;) {
        const std::string_view piece = debugfs.program.read_some(left);
        if (piece.empty()) debugfs.fail();
        sink.append(piece);
        left -= piece.size();
      }
    }
    debugfs.finish();
  }

 private:
  // An entry is "/INODE/MODE/USER/GROUP/NAME/SIZE/". Its name may have any byte but a slash.
  static void visit_listed(Debugfs& debugfs, const GuestEntry& parent, const Visitor& visitor) {
    std::array<std::string, 6> fields;
    for (std::string& field : fields) field = debugfs.program.read_until('/').value_or("");
    const auto inode = manifests::parse_number<std::uint32_t>(fields[0]);
    const auto mode = manifests::parse_number<std::uint32_t>(fields[1], 8);
    if (debugfs.program.read_some(1) != "\n" || !inode || !mode) debugfs.fail();
    const std::string& name = fields[4];
    if (*inode == 0 || name == "." || name == "..") return;  // 0 is an unused entry.
    if (!visitor.wants(parent, name)) return;
    visitor.take({parent.path_of(name), *inode, *mode, 0,
                  manifests::parse_number<std::uint64_t>(fields[5]).value_or(0)});
  }

  const ConfinedDisk& disk_;
  const std::uint64_t offset_;
  const TaskControl& control_;
};

}  // namespace

std::string word_after(const std::string& status, const std::string& label) {
  const std::size_t at = status.find(label);
  std::string word;
  if (at != status.npos) std::istringstream(status.substr(at + label.size())) >> word;
  return word;
}

std::unique_ptr<GuestFileSystem> open_ext_file_system(const ConfinedDisk& disk,
                                                      std::uint64_t offset,
                                                      const TaskControl& control) {
  return std::make_unique<ExtFileSystem>(disk, offset, control);
}

}  // namespace cierzo
