// Generates the /bin/sh scripts that run in guests. Pure: the worker sends them to a guest channel.
//
// The guest records its own state (docs/design/RESOURCES.md). /run/cierzo has the boot ID and the
// input digest of each role's last successful `start`. A new leader therefore neither repeats nor
// skips a script, and a rebooted guest is configured again. The members that `join` added are
// recorded on disk, in /var/lib/cierzo, because they still need a `leave` after a reboot.
#pragma once
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "resources/guest/cloud_init_result.hpp"
#include "resources/guest/command.hpp"
#include "resources/guest/volumes.hpp"
#include "resources/model/cluster_state.hpp"
#include "resources/model/network/network.hpp"

namespace cierzo {

// Returns the script that sets a guest's addresses (network_script.hpp), its host name and
// /etc/hosts. The script is idempotent, and works with or without systemd.
//
// With cloud-init it waits up to a minute, fails if an address is not set, and writes only
// /etc/hosts. With `guest_setup: image` it changes nothing.
//
// In every case it mounts the volumes and grows the file systems, before it sets an address.
[[nodiscard]] std::string configure_script(const Configure& configure,
                                           const std::vector<GuestInterface>& interfaces,
                                           const GuestDisks& disks = {});

// Returns the script that waits until a standby has booted, and then does in advance the setup that
// would otherwise delay its takeover. The script changes nothing once it has succeeded in this
// boot, so it cannot harm a guest that has taken over.
[[nodiscard]] std::string standby_script(const GuestDisks& disks);

// Returns the script that runs a role's `prepare_standby` in a standby, unless that has succeeded
// with this digest in this boot. It first kills a `prepare_standby` that is still running. The
// first configure_script() of a takeover kills it too, and after that this script does nothing.
[[nodiscard]] std::string standby_role_script(const StandbyScript& script,
                                              const std::string& digest);

// Returns the script that runs after the `prepare_standby` scripts, and stops the processes that
// they have left running on the mount points.
[[nodiscard]] std::string standby_cleanup_script(const GuestDisks& disks);

// Returns the script that wraps a role's script: it writes /run/cierzo/resource.json, runs the
// role's text, records the result and exits with the same status. The input's environment may have
// secrets, so it goes into GuestCommand::environment instead. The scripts of one role run one at a
// time in a guest. A start fails unless the VM's `volumes` are mounted, because the guest may have
// rebooted since it was configured.
[[nodiscard]] std::string role_script(const RunScript& run, const Volumes& volumes = {});

// Returns the rest of the last line that begins with the tag in a script's output, or "".
[[nodiscard]] std::string read_tagged_line(std::string_view printed, std::string_view tag);
inline constexpr std::string_view event_tag = "cierzo-event: ", problem_tag = "cierzo-problem: ";

// Returns the command that runs a role's script with its input. The other arguments are members of
// GuestCommand.
[[nodiscard]] GuestCommand make_role_command(std::string script, const ScriptInput& input,
                                             std::string log, Duration timeout);

// Returns the script that runs a health check. It records nothing in the guest and, for a shell
// script, starts no extra process.
[[nodiscard]] std::string check_script(const RoleCheck& check);

// Like check_script(), for a role's metrics script.
[[nodiscard]] std::string metrics_script(const RoleCheck& metrics);
// Returns N from the last line "load=N" in the output of a metrics script, or none.
[[nodiscard]] std::optional<int> read_load(std::string_view printed);

// Like check_script(), for the text of a role's "pre-backup" or "post-backup" script.
[[nodiscard]] std::string backup_script(const RoleName& role, const std::string& kind,
                                        const std::string& text);

// Returns the script that prints the guest's state for read_probe(), one fact per line. It uses
// only shell builtins, because an emulated guest needs 30 to 50 ms to start a process.
[[nodiscard]] std::string probe_script();

// The state that a guest has recorded, as probe_script() prints it.
struct ProbeResult {
  std::string boot;            // The guest's boot ID; empty if the text was not a probe's.
  std::string network_digest;  // The digest of this boot's Configure.
  std::map<RoleName, std::string> configured;  // The digest of each role's last good start.
  std::map<RoleName, Outputs> outputs;         // The outputs of those starts.
  std::map<RoleName, std::string> stopped;     // The digest of a stop that followed it.
  struct Drained {
    bool done = false;
    Duration asked_at{};  // Since the guest booted.
    bool operator==(const Drained&) const = default;
  };
  std::map<RoleName, Drained> drained;  // Drains since the last start in this boot.
  std::vector<Joined> joined;           // Ordered by role and name, without failures.
  Duration up{};                        // The guest's uptime.
  bool was_standby = false;             // The guest was prepared as a standby in this boot.
  CloudInitResult cloud_init;
};
[[nodiscard]] ProbeResult read_probe(std::string_view printed);

}  // namespace cierzo
