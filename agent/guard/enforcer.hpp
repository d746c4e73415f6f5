// The guard at work: looks at the page again and again, and sends signals. Everything it needs was
// allocated and opened before: a look takes no memory, no lock, no libvirtd, and no file but those
// of /proc where it takes over a process.
#pragma once
#include <array>
#include <optional>
#include <string>
#include <vector>

#include "agent/guard/shared_memory.hpp"
#include "agent/guard/stderr_log.hpp"
#include "agent/runtime/clock.hpp"

namespace cierzo::guard {

struct EnforcerConfig {
  std::string shared_memory = default_shared_memory;
  // Starts the agent again where nothing else does (systemd does): a program and its words. Empty:
  // not this guard's business.
  std::vector<std::string> agent;
  std::uint32_t version = layout_version;  // See MappedMemory.
};

class Enforcer {
 public:
  // Takes the page and what an earlier guard left in it. Throws std::runtime_error with a sentence.
  explicit Enforcer(EnforcerConfig config);
  Enforcer(const Enforcer&) = delete;
  Enforcer& operator=(const Enforcer&) = delete;
  ~Enforcer();

  // One look at everything; then waits until there is more to do, or a signal arrives, or
  // `check_interval` has passed.
  void run_once();

  // The guard ends for good: what is paused is killed, unless it stands down. (rule 13)
  void end();

  // How often it looks, whatever happens; its beat in the page.
  static constexpr Duration check_interval = std::chrono::milliseconds(20);

 private:
  void take_over();
  void enforce();
  [[nodiscard]] LeaseState lease_state() const;
  void apply_orders();
  void adopt();
  void reap();
  void release(std::size_t which);

  // The agent (rules 8, 13): one that hangs is killed, and started again.
  void watch_agent(Time now);
  void start_agent(Time now);

  const EnforcerConfig config_;
  const StderrLog logger_;
  Clock clock_;
  MappedMemory mapped_{config_.version};
  SharedMemory& shm_;
  std::array<int, slots_max> pidfds_{};  // -1: none.
  // What the rules are about: the slots that are held, and which those are.
  std::vector<Process> processes_;
  std::vector<Generation> asked_;  // What each was asked to continue under, beside them.
  std::vector<std::size_t> slots_, offered_;
  std::optional<std::uint32_t> adopted_;  // The doorbell when offers were looked for last.
  PauseState memory_;
  Time next_{};

  int agent_pidfd_ = -1;
  std::int64_t agent_pid_ = 0;
  std::int64_t agent_beat_ = 0;
  Duration agent_silent_{};  // While this guard looked: a host that was frozen blames nobody.
  bool agent_killed_ = false;
  std::int64_t other_agent_ = 0;       // It was named by the page of another version; 0: none was.
  std::optional<std::int64_t> child_;  // An agent that this guard has started.
  Time last_check_{}, start_agent_at_{};
};

}  // namespace cierzo::guard
