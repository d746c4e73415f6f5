// One task on its host: what the function that performs it shares with the main loop.
#pragma once
#include <atomic>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "agent/proto/jobs/records.hpp"
#include "resources/os/task_control.hpp"

namespace cierzo {

// A failure that says more than Refused does.
struct TaskError {
  std::string message;
  std::string hint{};                  // What to do about it.
  std::vector<std::string> details{};  // They are shown only to users who may read guests' logs.
};

// The methods are thread-safe.
class RunningTask {
 public:
  explicit RunningTask(jobs::Task given) : task(std::move(given)) {}

  // Calls `work`, and records how it has ended. `work` fails by throwing Refused or TaskError.
  void perform(const std::function<void(RunningTask&)>& work);
  // Returns the result or the progress, with the output after the first `lines_known` lines.
  [[nodiscard]] jobs::Status status(std::uint64_t lines_known) const;
  [[nodiscard]] bool has_ended() const { return ended_; }

  // Adds a line to the output.
  void print(const std::string& line);
  // Sets the current step and how far it is, such as "45 %". A new step gets a line of output.
  // Throws Refused once the task is canceled.
  void report_step(const std::string& step, const std::string& progress = {});

  // Offers the piece of input that follows `number` others. `done` is called once, on any thread:
  // with true when the task has taken the piece, now or before, and with false if it never will.
  void feed(std::uint64_t number, std::string piece, std::function<void(bool)> done);
  // Passes the next file of the input to `consume` in pieces. It blocks, and throws Refused if the
  // task is canceled or no piece arrives for 30 s.
  void read_input(const std::function<void(std::string_view)>& consume);

  const jobs::Task task;
  TaskControl control;
  std::atomic<std::uint64_t> free_memory_kib = 0;  // From the leader's last poll.
  jobs::Status result;  // It belongs to the task's thread until has_ended().

 private:
  std::atomic<bool> ended_ = false;
  mutable std::mutex mutex_;  // For the following members.
  jobs::Output output_;
  std::string progress_;
  std::uint64_t pieces_taken_ = 0;
  std::string piece_;                     // The next piece, while `piece_done_` is set.
  std::function<void(bool)> piece_done_;  // It is never set once the task has ended.
  std::condition_variable piece_arrived_;
};

}  // namespace cierzo
