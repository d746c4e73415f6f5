// The commands that an image build runs in its guest, as arguments for `exec`. Each one is short
// and can be repeated after a lost response. They need only a POSIX shell and BusyBox. Pure.
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "resources/recipe/recipe.hpp"

namespace cierzo {

struct GuestCall {
  std::vector<std::string> command;
  std::string input{};
};

// The exit status of every call once the guest has rebooted, or has been replaced by a new one.
inline constexpr int guest_restarted_status = 99;

class GuestCalls {
 public:
  // `directory` must be one that a reboot clears. Scripts and their logs never reach the image.
  explicit GuestCalls(std::string directory = "/run/cierzo-build")
      : directory_(std::move(directory)) {}

  [[nodiscard]] GuestCall begin() const;
  // Returns the calls that write a file in the guest. The last one replaces the file atomically.
  [[nodiscard]] std::vector<GuestCall> write(const RecipeFile& file) const;
  // Starts a script in the background, because it can outlast any request. It runs only once.
  [[nodiscard]] std::vector<GuestCall> start(std::size_t step, const std::string& script) const;
  // Asks for the script's state, and for its output after `offset` bytes. See read_script_poll().
  [[nodiscard]] GuestCall poll(std::size_t step, std::uint64_t offset) const;
  // Removes what must differ between the VMs of an image, such as the machine ID and the SSH host
  // keys, and flushes the disk. `root` is the guest's root directory, without its last slash.
  [[nodiscard]] GuestCall generalize(const std::string& root = {}) const;

 private:
  [[nodiscard]] GuestCall call(std::string_view script, std::vector<std::string> arguments) const;

  std::string directory_;
};

struct ScriptPoll {
  bool ended = false;
  std::optional<int> status{};  // None if it has not ended, or was killed with its shell.
  std::string output{};         // Part of the output. Once it has ended, poll until this is empty.
};
[[nodiscard]] ScriptPoll read_script_poll(std::string_view printed);

}  // namespace cierzo
