// The guard's self-fencing policy as a pure state machine (rule 13: self-fencing; rule 14: lost and
// stopped hosts). Enforcer drives it with shared memory and real signals, and the cluster simulator
// with fakes.
//
// The guard lets this host's hypervisor processes run until a deadline and then stops them, without
// help from the agent or libvirtd. It resumes a process only on a request that names the pause. The
// policy reads no clock and allocates nothing. All its state is in PauseState and Process, which
// are kept in shared memory, so a new guard continues where a killed one stopped.
#pragma once
#include <bitset>
#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <string_view>

#include "resources/common/ids.hpp"

namespace cierzo::guard {

// Numbers the pauses of a host, starting from 1.
using Generation = std::uint64_t;

// The deadline of a disarmed guard, which lets all VMs run. It is set on a clean stop of the agent,
// after the host was recorded as stopped.
inline constexpr Time disarmed = Time{std::numeric_limits<std::int64_t>::max()};

// How far the clocks of two processes on one host may differ, because each process measures a
// suspend by itself. See agent/runtime/clock.hpp.
inline constexpr Duration max_clock_skew = std::chrono::milliseconds(5);

// The host lease, as the agent writes it to the shared memory.
struct LeaseState {
  Time deadline{};         // The end of the lease, `disarmed`, or zero before the first lease.
  std::uint64_t late = 0;  // The number of extensions written after the deadline had passed.
  Duration host_lease{};   // The longest lease. No valid deadline lies further ahead.
  Duration destroy_after{};
};

struct Process {
  // These are fixed while the process is managed.
  bool ignore = false;  // `on_isolation: ignore`: never paused.
  bool shared = false;  // Has a shared disk: killed `destroy_after` after the lease expires.
  bool dma = false;     // Has a device that does DMA: killed instead of paused.

  // It cannot fail over, so it is not paused. (rule 35: release from self-fencing)
  bool released = false;
  Generation stopped_under = 0;   // The generation under which it is paused, or 0.
  Generation continue_under = 0;  // The generation of the agent's resume request, or 0.

  // The signal that the caller must send. Processes are signaled in list order.
  enum class Order { none, stop, resume, kill } order = Order::none;
};

struct PauseState {
  Generation generation = 0;
  std::uint64_t late_seen = 0;
  Time paused_at{};      // The last expired deadline, or the next one while the lease is valid.
  bool pausing = false;  // The lease is still expired.
};

struct Evaluation {
  Time next = Time::max();  // When to evaluate again if nothing changes.
  // Evaluate again with a fresh clock right after the signals. (rule 13: self-fencing)
  bool again = false;
  bool paused = false;  // A new pause has begun.
};

// Switches that disable one rule each, to show that a test detects its absence. For tests only.
enum class Mutation {
  pause,       // nothing is paused when the deadline passes
  thaw,        // a late extension forces no pause
  generation,  // a resume request of any generation is granted
  beyond,      // a deadline may lie any distance ahead
  starting,    // a process registered after the deadline keeps running
  destroy,     // VMs with shared disks are not killed
  count
};
using Mutations = std::bitset<static_cast<std::size_t>(Mutation::count)>;
// "13-pause", "13-thaw", "13-generation", "13-beyond", "17-starting", "14-destroy".
[[nodiscard]] std::optional<Mutation> mutation_named(std::string_view name);

// True if the host lease has expired or its deadline is invalid.
[[nodiscard]] bool is_expired(const LeaseState& lease_state, Time now,
                              const Mutations& mutations = {});

// Sets the order of every process and updates `memory`. The caller must store these changes before
// it sends the signals, so that the next guard finishes the work if this one dies in between.
[[nodiscard]] Evaluation evaluate(const LeaseState& lease_state, Time now, PauseState& memory,
                                  std::span<Process> processes, const Mutations& mutations = {});

// Orders the paused processes killed when the guard shuts down, unless it is disarmed. Otherwise
// other programs, such as systemd, could resume them. (rule 13: self-fencing)
void end(const LeaseState& lease_state, std::span<Process> processes);

}  // namespace cierzo::guard
