// A function that runs on a thread of its own, and that ends with this object. Thread-safe.
#pragma once
#include <functional>
#include <future>
#include <optional>
#include <utility>

#include "resources/os/task_control.hpp"

namespace cierzo {

class BackgroundTask {
 public:
  // `work` may throw Refused, and must check its argument regularly.
  explicit BackgroundTask(std::function<void(TaskControl&)> work)
      : outcome_(std::async(std::launch::async, [this, run = std::move(work)] {
          return guarded([&] { run(control_); });
        })) {}
  BackgroundTask(const BackgroundTask&) = delete;
  BackgroundTask& operator=(const BackgroundTask&) = delete;
  ~BackgroundTask() { stop(); }

  // Cancels the task, and waits for its end.
  void stop() {
    control_.cancel("it was canceled");
    outcome_.wait();
  }
  // Returns the task's result, or none while it runs.
  [[nodiscard]] std::optional<Outcome> outcome() const {
    if (outcome_.wait_for(Duration::zero()) != std::future_status::ready) return std::nullopt;
    return outcome_.get();
  }
  [[nodiscard]] TaskControl::Progress progress() const { return control_.progress(); }

 private:
  TaskControl control_;
  const std::shared_future<Outcome> outcome_;
};

}  // namespace cierzo
