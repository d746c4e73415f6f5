// Safe mode: an agent that keeps failing does only what keeps the running VMs running, and tries
// normal work again with a backoff. Main loop only. (rule 32: safe mode)
#pragma once
#include <string>

#include "resources/common/ids.hpp"

namespace cierzo {

class SafeMode {
 public:
  // Begins a period, unless one is running. Each relapse doubles its length.
  void enter(Time now, std::string reason);
  [[nodiscard]] bool is_on(Time now) const { return now < until_; }
  [[nodiscard]] Time until() const { return until_; }
  // Says why it is on and for how long; empty if it is off.
  [[nodiscard]] std::string describe(Time now) const;

 private:
  friend struct CrashHistory;
  Time until_{};
  Duration length_{};
  std::string reason_;
};

// What the note of crash_handler.hpp says. All of it is empty after a SIGKILL.
struct CrashNote {
  std::string cause, kind, subject, route;
};

// How the earlier agents of this boot have ended.
struct CrashHistory {
  // Accounts for the start of an agent. `text` is the to_text() of its predecessor, or is empty if
  // there was none or it has stopped in order. `note` is what that process has left.
  [[nodiscard]] static CrashHistory after(const std::string& text, const std::string& note,
                                          const std::string& boot, Time now);
  [[nodiscard]] std::string to_text(const std::string& boot) const;

  Time started{};
  int deaths = 0;  // Consecutive ones, each soon after normal work had begun.
  CrashNote last{};
  bool is_repeated = false;  // The death before the last one had the same subject.
  SafeMode safe_mode{};
};

}  // namespace cierzo
