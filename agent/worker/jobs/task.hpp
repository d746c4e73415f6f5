// One task on its host: what the function that performs it shares with the main loop.
#pragma once
#include <atomic>
#include <functional>
#include <mutex>
#include <string>

#include "agent/proto/jobs/records.hpp"
#include "resources/os/task_control.hpp"

namespace cierzo {

// The methods are thread-safe.
class RunningTask {
 public:
  explicit RunningTask(jobs::Task given) : task(std::move(given)) {}

  // Calls `work`, and records how it has ended. `work` fails by throwing.
  void perform(const std::function<void(RunningTask&)>& work);
  // Returns the result or the progress, with the output after the first `lines_known` lines.
  [[nodiscard]] jobs::Status status(std::uint64_t lines_known) const;
  [[nodiscard]] bool has_ended() const { return ended_; }

  const jobs::Task task;
  TaskControl control;
  std::atomic<std::uint64_t> free_memory_kib = 0;  // From the leader's last poll.
  jobs::Status result;  // It belongs to the task's thread until has_ended().

 private:
  std::atomic<bool> ended_ = false;
  mutable std::mutex mutex_;  // For the following members.
  jobs::Output output_;
};

}  // namespace cierzo
