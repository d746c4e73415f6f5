// What the leader can ask of a host. Plain values: the plan makes them, the leader numbers and
// sends them, the worker on the host performs them through the provider.
#pragma once
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "resources/common/ids.hpp"
#include "resources/model/image.hpp"
#include "resources/model/instance.hpp"

namespace cierzo {

// Create the domain and let it run. On an existing overlay of the instance unless `new_disk`.
struct StartVm {
  Instance instance;
  Incarnation incarnation;
  bool new_disk = false;
  // In place of what a lost host ran, or of a disk that is given up. For people: it is not sent.
  bool replaces = false;
  bool existing_disk = false;  // The start fails rather than create the instance's first disk here.
};

// ACPI shutdown, then destroy when `grace` has passed (0: destroy at once); verified gone. Only the
// copy with this incarnation: of two copies the wrong one is meant, and nothing else. Stopping what
// is absent is success.
struct StopVm {
  Incarnation incarnation;
  Duration grace{};
  bool remove_disk = false;
  Disposal disposal = Disposal::retain;  // Applies with `remove_disk`.
};

// Removes the local disk of an instance that has no VM on that host.
struct RemoveDisk {
  Disposal disposal = Disposal::retain;
  bool switched = false;  // Becomes RetainedDisk::switched.
};

// Makes a retained disk the instance's disk on that host, and retains the one that it replaces.
struct RestoreDisk {
  std::string id;
  Incarnation incarnation;  // The disk counts as last used by it, which makes it the newest.
};

struct ResetVm {
  Incarnation incarnation;
};

// Let a paused copy run again, under a new incarnation. (rule 16: a permit resumes nothing)
struct Resume {
  Incarnation paused, incarnation;
  // Of the pause that is to end, as the host reported it: its guard refuses any other, since the
  // copy may have been replaced in the later one. 0: not its guard has paused it. (rule 13)
  std::uint64_t generation = 0;
};

// Give the guest its address, host name and /etc/hosts, through the guest agent, or what is left of
// these to do (NetworkBy). Idempotent.
struct Configure {
  Incarnation incarnation;
  std::string address;  // The host adds prefix, gateway and DNS from the network that holds it.
  std::string mac;      // Of the interface that gets it.
  std::string hostname, hosts_file;
  std::string digest;  // Of all of these; the guest keeps it until it reboots.
  NetworkBy network = NetworkBy::agent;
};

// drain: asks for the end of the work in this guest. join, leave: tell it of another machine.
enum class ScriptKind { start, stop, drain, join, leave };
[[nodiscard]] std::string_view to_string(ScriptKind kind);

struct RunScript {
  Incarnation incarnation;
  RoleName role;
  ScriptKind kind = ScriptKind::start;
  std::string text;  // Of the script: hosts need no types of their own.
  ScriptInput input;
  Duration timeout{};
  Member member{};       // Of join and leave only: whom it is about.
  bool repairs = false;  // It runs again since its check fails. For people: it is not sent.
};

// From now on the host checks these roles of the instance, and reports what it sees. Replaces what
// was attended.
struct RoleCheck {
  RoleName role;
  std::string text;
  ScriptInput input;
  Duration every{}, timeout{};
  int failures = 3;
  bool without_start = false;  // The role has no `start`: the guest starts its service itself.
};
struct SetHealthChecks {
  Incarnation incarnation;
  std::vector<RoleCheck> checks;
  std::string digest;
  std::vector<RoleCheck> metrics{};  // Run likewise: what they print is how busy the role is.
};

// The host forgets what it has counted against this role of the instance: failed starts, restarts,
// and, where no other role was restarted, resets of the VM. The ladder begins at its foot, and
// without a wait.
struct ForgetFailures {
  Incarnation incarnation;
  RoleName role;
};

// The host gets an image from another one, for the instance. Done as soon as it has begun: how far
// it has come is in what the host reports.
struct CopyImage {
  std::string image;
  HostId from;
  std::string from_name;  // For people.
  ImageContent content;   // What it has to be in the end, whatever `from` sends.
};

// The domain moves to another host while it runs, with what is on its disk. There it stays paused
// until it is resumed; what it leaves behind is its disk. (rule 24)
struct MigrateVm {
  Instance instance;  // As it runs.
  Incarnation incarnation;
  HostId to;
  std::string to_name;  // For people.
};

// Each alternative has its ActionTraits in action.cpp.
using ActionSpec = std::variant<StartVm, StopVm, RemoveDisk, ResetVm, Resume, Configure, RunScript,
                                SetHealthChecks, ForgetFailures, CopyImage, MigrateVm, RestoreDisk>;

// True when the hypervisor carries the action out, so that it counts against the limit per host.
// The other actions run in the guest, for as long as a script takes, or complete at once in the
// agent.
[[nodiscard]] bool loads_host(const ActionSpec& work);

struct Action {
  InstanceName instance;
  HostId on;
  ActionSpec work;
  std::string reason;  // "host node1 lost", "declared", "check of server failed 3 times: ..."
};

// Identifies the repeats of one action, for its backoff.
struct ActionKey {
  InstanceName instance;
  HostId on;
  std::size_t kind = 0;  // ActionSpec::index()
  std::string detail;    // Which script, image or disk.
  auto operator<=>(const ActionKey&) const = default;
};
[[nodiscard]] ActionKey action_key(const InstanceName& instance, HostId on, const ActionSpec& work);

// "start myweb-server-1 on node2: host node1 lost". `host` is the name of action.on.
[[nodiscard]] std::string to_string(const Action& action, const std::string& host);

// Describes the action while it is in flight: "starting on node1". `host` performs it.
[[nodiscard]] std::string progress_of(const ActionSpec& work, const std::string& host);

// Returns the action's stable name for JSON and metrics: start, stop, start-role, ...
[[nodiscard]] std::string action_name(const ActionSpec& work);

}  // namespace cierzo
