// Mutexes for files. A call that hangs on one disk must hold no lock that another disk needs.
#pragma once
#include <map>
#include <mutex>
#include <string>

namespace cierzo {

// Returns the process's mutex of that name. Any thread may call it. The mutexes are never
// destroyed, because a thread that hangs may hold one at the exit.
[[nodiscard]] inline std::mutex& named_mutex(const std::string& name) {
  static std::mutex lookup;
  static auto* const all = new std::map<std::string, std::mutex>;
  const std::lock_guard lock(lookup);
  return (*all)[name];
}

}  // namespace cierzo
