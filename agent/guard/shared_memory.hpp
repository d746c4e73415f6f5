// The memory that the guard and the agent share: a file with a fixed layout in the run directory (a
// tmpfs). It survives the death of either process. Every field has one writer, and there are no
// locks.
//
// All accesses are sequentially consistent, and follow this order:
// - The agent writes the durations, then `late_extensions`, then `deadline`. The guard reads
// `deadline` first,
//   so it always knows whether an extension came too late.
// - The guard writes `pause_number` before it signals the process.
// - `doorbell` and `answers` are futexes. Each side increments its own after a change.
//
// Existing fields never move. A new version may only add fields before `slots` or at the end of
// Slot, and must raise layout_version. A guard can therefore convert the file of any other version,
// and an upgrade or downgrade does not disturb the VMs.
#pragma once
#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string>

#include "agent/guard/policy.hpp"

namespace cierzo::guard {

// Raise layout_version with every change of the layout. An agent and a guard cooperate only if
// their versions are equal.
// Only the pretended release of tests/upgrade changes it, before main().
inline std::uint32_t layout_version = 2;
inline constexpr std::uint32_t oldest_layout_version = 2;
inline constexpr std::size_t slots_max = 1024;
inline constexpr std::size_t name_max = 255;
inline constexpr const char* default_shared_memory = "/run/cierzo/guard.shm";

enum class SlotState : std::uint32_t {
  empty,    // Free. Set by the agent.
  offered,  // Filled in and waiting for the guard. Set by the agent.
  held,     // The guard has a pidfd for the process. Set by the guard.
  ended,    // The process has exited, or its PID was reused. Set by the guard.
};

// Only flag_released changes while the guard holds a slot. (rule 35: release from self-fencing)
enum SlotFlags : std::uint32_t {
  flag_ignore = 1,
  flag_shared = 2,
  flag_dma = 4,
  flag_released = 8
};

// A PID and a start time, which identify a process within one boot. PID 0 means none.
struct ProcessId {
  std::atomic<std::int64_t> pid;
  std::atomic<std::uint64_t> started;  // Ticks since boot, as in /proc/PID/stat.
};

struct Slot {
  std::atomic<SlotState> state;
  std::atomic<std::uint32_t> flags;  // The agent writes these four before it offers the slot.
  ProcessId process;
  std::atomic<std::uint64_t> serial;     // Orders two slots with the same name.
  std::array<char, name_max + 1> name;   // The instance's name.
  std::atomic<Generation> pause_number;  // Written by the guard.
  // Set by the agent, and cleared by the guard when it has answered.
  std::atomic<Generation> pause_to_end;
};

struct SharedMemory {
  std::array<char, 8> magic;
  std::uint32_t version;
  std::uint32_t size;
  std::array<char, 48> boot;  // The boot ID. Times from another boot mean nothing.
  // The offset, size and number of the slots.
  std::uint32_t slots_at, slot_size, slot_count, unused;

  // Written by the guard.
  std::atomic<std::int64_t> guard_beat;  // The time of the guard's last pass.
  ProcessId guard;
  std::atomic<std::uint32_t> answers;  // Futex.
  std::atomic<std::uint64_t> changes;  // Counts processes paused, resumed, killed or exited.
  std::atomic<Generation> generation;  // This member and the next three are the PauseState.
  std::atomic<std::uint64_t> late_extensions_seen;
  std::atomic<std::int64_t> paused_at;
  std::atomic<std::uint32_t> pausing;

  // Written by the agent.
  std::atomic<std::uint32_t> doorbell;   // Futex.
  std::atomic<std::int64_t> agent_beat;  // The time of the agent's last beat; 0 during startup.
  ProcessId agent;                       // PID 0 if the agent stopped cleanly or never ran.
  std::atomic<std::int64_t> deadline;    // This member and the next three are the LeaseState.
  std::atomic<std::uint64_t> late_extensions;
  std::atomic<std::int64_t> host_lease;
  std::atomic<std::int64_t> destroy_after;
  std::atomic<std::uint32_t> complete;  // Every VM that may be running has a slot.
  // The host lease of the cluster's timing, or 0. `host_lease` may be hours longer.
  // (rule 34: long leases)
  std::atomic<std::uint32_t> ordinary_lease_ms;
  std::atomic<std::uint64_t> serials;

  std::array<Slot, slots_max> slots;
};
static_assert(std::atomic<std::uint64_t>::is_always_lock_free, "shared between processes");
// The sizes of version 2, which are the common prefix of all later versions.
inline constexpr std::size_t common_header_size = 224, common_slot_size = 304;
static_assert(offsetof(SharedMemory, slots) == common_header_size &&
              sizeof(Slot) == common_slot_size);

// Returns a slot of any version. Only the common prefix may be used.
[[nodiscard]] const Slot& slot_of(const SharedMemory& shm, std::size_t which);

// The guard process of an older version's shared memory. PID 0 means none.
struct OlderGuard {
  std::int64_t pid = 0;
  std::uint64_t started = 0;
};

// A mapping of the shared memory. The destructor closes the file but does not remove it.
class MappedMemory {
 public:
  // Tests pass another `version` to simulate other releases.
  explicit MappedMemory(std::uint32_t version = layout_version) : version_(version) {}
  MappedMemory(const MappedMemory&) = delete;
  MappedMemory& operator=(const MappedMemory&) = delete;
  ~MappedMemory();

  // For the guard: opens and locks the file. Creates it if there is none of this boot, and converts
  // one of another version. Throws std::runtime_error if the file is not writable, is locked by
  // another guard, or is corrupt.
  void create(const std::string& path, const std::string& boot);
  // For the agent: maps the file that a guard created. Returns an error message, or an empty string
  // on success. Sets `older` if the guard of an older version must be replaced first.
  [[nodiscard]] std::string open(const std::string& path, const std::string& boot,
                                 OlderGuard& older);
  void close();

  // True if create() converted the file of another version.
  [[nodiscard]] bool taken_over() const { return taken_over_; }
  [[nodiscard]] SharedMemory* get() const { return shm_; }
  // Like get(), but also returns another version's memory that open() found. Only the common fields
  // may be read.
  [[nodiscard]] const SharedMemory* seen() const { return shm_ != nullptr ? shm_ : other_; }
  // True if `path` still refers to the mapped file.
  [[nodiscard]] bool is_at(const std::string& path) const;

 private:
  void make(const std::string& path, const std::string& boot, const SharedMemory* other = nullptr);
  void take_over(const std::string& path, const std::string& boot, int fd);
  [[nodiscard]] std::string map(int fd);
  [[nodiscard]] std::string map_other(int fd);
  const std::uint32_t version_;
  SharedMemory* shm_ = nullptr;
  const SharedMemory* other_ = nullptr;
  std::size_t other_size_ = 0;
  int fd_ = -1;
  bool taken_over_ = false;
};

// Cross-process futex operations. futex_wake() increments `word` and wakes all waiters.
// futex_wait() returns when `word` differs from `seen`, after `most`, or on a signal.
void futex_wake(std::atomic<std::uint32_t>& word);
void futex_wait(std::atomic<std::uint32_t>& word, std::uint32_t seen, Duration most);

// A process's start time and state, or zeros if it does not exist. Reading them is
// async-signal-safe and allocates nothing.
struct ProcessStat {
  std::uint64_t started = 0;
  char state = 0;  // 'R', 'S', 'T', 'Z' ...
};
[[nodiscard]] ProcessStat read_process_stat(std::int64_t pid);

// Returns a pidfd for exactly that process, or -1 if it has exited. The caller closes it.
[[nodiscard]] int open_process(std::int64_t pid, std::uint64_t started);
// Returns false if the process has exited.
bool send_signal(int pidfd, int number);

}  // namespace cierzo::guard
