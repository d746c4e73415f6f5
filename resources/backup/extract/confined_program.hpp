// Runs the programs that parse a guest's disk. A guest can craft a partition table or a file system
// that takes such a program over, so it runs as a user without privileges, has no network,
// and sees only /usr and that disk. Its output is not trusted.
//
// It needs root. One thread uses it. Every call blocks, obeys the task's cancellation, and throws
// Refused.
#pragma once
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "resources/os/child.hpp"
#include "resources/os/confinement.hpp"
#include "resources/os/task_control.hpp"

namespace cierzo {

inline constexpr const char* confined_disk_path = "/disk";  // As the programs see it.

// A raw disk that is private to the task. The programs may write to it, until the file system of
// `root` has only the reserve of require_free_space() left.
struct ConfinedDisk {
  std::string file;
  std::string root;                   // A directory on the file system that gets those writes.
  std::vector<std::string> prefix{};  // A command that enters the mount namespace of the file.
};

class ConfinedProgram {
 public:
  // Without `input`, the program reads what write() gives it. `confinement` need not list the disk.
  ConfinedProgram(const ConfinedDisk& disk, const std::vector<std::string>& words,
                  const std::optional<std::string>& input, const TaskControl& control,
                  Confinement confinement = {Confinement::Kind::single_thread_parser});

  // Does nothing once the program has ended.
  void write(std::string_view input);
  // Passes on the output before `marker`, after which the program must wait for input. Returns
  // false if the output ends without it.
  [[nodiscard]] bool read_answer(std::string_view marker,
                                 const std::function<void(std::string_view)>& consume);
  // Returns the output up to the next `delimiter`, or none at its end. It drops all but the first
  // 4 KiB.
  [[nodiscard]] std::optional<std::string> read_until(char delimiter);
  // Returns at most `count` bytes, and none only at the end. They are valid until the next call.
  [[nodiscard]] std::string_view read_some(std::size_t count);
  // Drops the remaining output, and returns the exit status.
  [[nodiscard]] int finish();
  [[nodiscard]] std::string errors() const { return child_.errors(); }

 private:
  [[nodiscard]] bool read_more_output();  // Returns false at the end of the output.
  void enforce_limits(Time since) const;

  const std::string name_, root_;
  const TaskControl& control_;
  Child child_;
  std::vector<char> buffer_;
  std::string_view unread_;
};

}  // namespace cierzo
