// Locks for files. A call that hangs on one disk must hold no lock that another disk needs.
#pragma once
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>

namespace cierzo {

// Excludes all other locks of the same name in this process, like a std::unique_lock. Any thread
// may take one. A name takes memory only while it is locked.
class [[nodiscard]] NamedLock {
 public:
  NamedLock() = default;
  // Waits until the name is free. If `limit` passes first, the lock is not held.
  explicit NamedLock(const std::string& name,
                     std::optional<std::chrono::milliseconds> limit = std::nullopt) {
    Table& all = table();
    std::unique_lock lock(all.mutex);
    const auto is_free = [&] { return !all.held.contains(name); };
    if (!limit) {
      all.released.wait(lock, is_free);
    } else if (!all.released.wait_for(lock, *limit, is_free)) {
      return;
    }
    name_ = &*all.held.insert(name).first;
  }
  NamedLock(NamedLock&& other) noexcept : name_(std::exchange(other.name_, nullptr)) {}
  NamedLock& operator=(NamedLock&& other) noexcept {
    unlock();
    name_ = std::exchange(other.name_, nullptr);
    return *this;
  }
  ~NamedLock() { unlock(); }

  [[nodiscard]] bool is_held() const { return name_ != nullptr; }
  void unlock() {
    if (!is_held()) return;
    Table& all = table();
    const std::lock_guard lock(all.mutex);
    all.held.erase(all.held.find(*name_));
    name_ = nullptr;
    all.released.notify_all();
  }

 private:
  struct Table {
    std::mutex mutex;
    std::condition_variable released;
    std::set<std::string> held;
  };
  // The table is never destroyed, because a thread that hangs may hold a lock at the exit.
  static Table& table() {
    static auto* const all = new Table;
    return *all;
  }

  const std::string* name_ = nullptr;  // An element of Table::held.
};

}  // namespace cierzo
