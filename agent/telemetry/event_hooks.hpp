// Programs of the administrator that run when something happens on this host or, while it leads, in
// its cluster: every executable of one folder (/etc/cierzo/hooks.d), each time. docs/monitoring.md
// is their manual.
//
// Nothing they do can hold the agent up: they run on threads of their own, a few at once, each in a
// process group of its own that is killed when its time is over. Main loop only.
#pragma once
#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "resources/common/executor.hpp"

namespace cierzo {

inline constexpr Duration hook_limit = std::chrono::seconds(30);  // For one program, one event.
inline constexpr Duration hook_queue_timeout = std::chrono::minutes(10);  // Then it does not begin.
inline constexpr Duration hook_stop_grace = std::chrono::seconds(3);      // When the agent stops.
inline constexpr std::size_t hooks_waiting_max = 1000;  // Beyond: not run, and that is logged.

// What a hook learns from its environment and its standard input. See HookView in api.proto.
struct HookEvent {
  std::string event{}, time{}, agent{};
  std::uint64_t term = 0;
  std::string host{}, instance{}, role{}, message{};
};

struct HookResult {
  bool ok = false;
  std::string output;  // What it printed, or why it failed.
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

// The executables of `folder`, by name, but for hidden files and copies that editors and dpkg
// leave. Those that others than root or the agent's own user may write to are left out, and logged.
[[nodiscard]] std::vector<std::string> hook_programs(const std::string& folder);
// The environment that a program gets: CIERZO_EVENT and the other fields, PATH, and nothing else.
[[nodiscard]] std::vector<std::string> hook_environment(const HookEvent& what);
// `over`: as ProgramOptions.
[[nodiscard]] HookResult run_hook(const std::string& program, const HookEvent& what, int over = -1);
[[nodiscard]] std::shared_ptr<HookPrograms> hook_directory(const std::string& folder);

class EventHooks {
 public:
  EventHooks(Executor& executor, std::shared_ptr<HookPrograms> programs);
  ~EventHooks();  // What runs then has a moment to end: the agent does not wait for longer.
  EventHooks(const EventHooks&) = delete;
  EventHooks& operator=(const EventHooks&) = delete;

  // The same program never runs twice at once, and sees everything in the order of its happening.
  void run(const HookEvent& what);

 private:
  bool admit();
  void ended();
  void begin(const std::string& program, const HookEvent& what);

  Executor& executor_;
  const std::shared_ptr<HookPrograms> programs_;  // Shared with the calls that are running.
  std::size_t waiting_ = 0;                       // Or running.
  std::size_t left_out_ = 0;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace cierzo
