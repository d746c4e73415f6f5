// Learns whether cloud-init has finished and how it has failed: from its files in a guest that runs
// commands, and from the serial console of any other guest. Pure.
#pragma once
#include <string>
#include <string_view>

namespace cierzo {

// The file in the guest that keeps a failure. cloud-init forgets its errors at the next boot, but
// does not repeat the failed work. The file goes when cloud-init is made to start over.
inline constexpr std::string_view cloud_init_failure_file =
    "/var/lib/cloud/instance/cierzo-failure";

struct CloudInitResult {
  enum class State { unknown, running, finished };
  State state = State::unknown;
  std::string error{};  // One line of limited length; empty unless cloud-init has failed.
  bool operator==(const CloudInitResult&) const = default;
};

// Returns the shell code for a boothook, which makes the snippets below examine the first boot.
// It defines the function `is_first_boot`.
[[nodiscard]] std::string mark_first_boot_snippet();

// Returns the shell code that waits for up to a minute until cloud-init has finished, and keeps its
// errors in cloud_init_failure_file. The code exits with 1 if cloud-init is missing or still runs.
[[nodiscard]] std::string await_cloud_init_snippet();

// Returns the shell code that prints the lines for read_cloud_init_line(). It starts no process
// once a disk's first setup is over.
[[nodiscard]] std::string probe_cloud_init_snippet();
// Adds a line of the probe's output to the result. Returns false if it is about something else.
bool read_cloud_init_line(std::string_view line, CloudInitResult& result);

// Returns what the last run of cloud-init has printed on the console, which must have no control
// characters.
[[nodiscard]] CloudInitResult read_cloud_init_console(std::string_view console);

}  // namespace cierzo
