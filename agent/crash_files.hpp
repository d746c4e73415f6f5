// Carries the CrashHistory from one agent process to the next. Its two files are beside the guard's
// shared memory, where no disk can delay a write. Without them, every start counts as the first.
#pragma once
#include <string>

#include "agent/runtime/safe_mode.hpp"

namespace cierzo {

class CrashFiles {
 public:
  // Accounts for this start, and installs the crash handler. The state directory must be locked.
  CrashFiles(const std::string& guard_memory, const std::string& boot);
  ~CrashFiles();  // Notes that this process has not died.
  CrashFiles(const CrashFiles&) = delete;
  CrashFiles& operator=(const CrashFiles&) = delete;

  [[nodiscard]] const CrashHistory& history() const { return history_; }

 private:
  const std::string path_;
  CrashHistory history_;
};

}  // namespace cierzo
