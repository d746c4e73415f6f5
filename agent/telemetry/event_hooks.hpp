// Runs the administrator's hooks: every executable in one directory, on each event. See
// docs/reference/metrics.md. Main loop only.
//
// Hooks cannot block the agent. They run on separate threads, a few at a time, each in a process
// group that is killed on timeout.
#pragma once
#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "agent/runtime/lifetime.hpp"
#include "resources/common/executor.hpp"

namespace cierzo {

inline constexpr Duration hook_limit = std::chrono::seconds(30);  // The timeout of one run.
// The longest wait in the queue.
inline constexpr Duration hook_queue_timeout = std::chrono::minutes(10);
inline constexpr Duration hook_stop_grace = std::chrono::seconds(3);  // When the agent stops.
inline constexpr std::size_t hooks_waiting_max = 1000;  // Further runs are dropped and logged.

// The content of a hook's environment and standard input. See HookView in api.proto.
struct HookEvent {
  std::string event{}, time{}, agent{};
  std::uint64_t term = 0;
  std::string host{}, instance{}, role{}, message{};
  std::string resource{};
};

struct HookResult {
  bool ok = false;
  std::string output;  // The hook's output, or the reason for its failure.
};

// The administrator's programs, or a fake. list() and run() are called on threads of the executor.
class HookPrograms {
 public:
  virtual ~HookPrograms() = default;

  // Returns the programs' absolute paths, in the order in which they are started.
  [[nodiscard]] virtual std::vector<std::string> list() = 0;
  [[nodiscard]] virtual HookResult run(const std::string& program, const HookEvent& event) = 0;
  // Makes the running programs end within hook_stop_grace.
  virtual void stop() {}
};

// Returns the executables in `directory`, sorted, without hidden and backup files. It logs and
// skips those that are writable by users other than root and the agent's own.
[[nodiscard]] std::vector<std::string> hook_programs(const std::string& directory);
// Returns a hook's whole environment: PATH, LANG and the CIERZO_ variables.
[[nodiscard]] std::vector<std::string> hook_environment(const HookEvent& event);
// The hook is killed when `stop_fd` becomes readable.
[[nodiscard]] HookResult run_hook(const std::string& program, const HookEvent& event,
                                  int stop_fd = -1);
[[nodiscard]] std::shared_ptr<HookPrograms> hook_directory(const std::string& directory);

class EventHooks {
 public:
  EventHooks(Executor& executor, std::shared_ptr<HookPrograms> programs);
  ~EventHooks();  // Running hooks get hook_stop_grace to finish.
  EventHooks(const EventHooks&) = delete;
  EventHooks& operator=(const EventHooks&) = delete;

  // Queues the event for all hooks. Each hook receives its events one at a time and in order.
  void run(const HookEvent& event);

 private:
  bool admit();
  void ended();
  void begin(const std::string& program, const HookEvent& event);

  Executor& executor_;
  const std::shared_ptr<HookPrograms> programs_;  // Shared with the calls that are running.
  std::size_t waiting_ = 0;                       // Queued or running.
  std::size_t dropped_ = 0;
  Lifetime lifetime_;
};

}  // namespace cierzo
