// The threads behind Executor::compute(). A thread whose work exceeds a limit is abandoned: it
// sleeps for good, with the memory that it holds, and a new one takes over its lane. A fatal signal
// ends the process. Main loop only. (docs/design/CONTAINMENT.md)
#pragma once
#include <cstddef>
#include <deque>
#include <map>
#include <memory>

#include "agent/runtime/lifetime.hpp"
#include "resources/common/executor.hpp"

namespace cierzo {

class ComputeLanes {
 public:
  // Work is abandoned once the process has grown by `memory_bytes` while it runs.
  explicit ComputeLanes(Executor& loop, std::size_t memory_bytes = std::size_t{1} << 30)
      : loop_(loop), memory_bytes_(memory_bytes) {}
  ~ComputeLanes();
  ComputeLanes(const ComputeLanes&) = delete;
  ComputeLanes& operator=(const ComputeLanes&) = delete;

  // See Executor::compute(). `limit` is CPU time, so that an overloaded host blames no resource.
  // Work that has no result after six times as long ends as `busy`.
  void compute(Lane lane, Duration limit, std::function<void()> work, ComputeDone done);

  // True once abandoned threads hold so much that the process should be restarted.
  [[nodiscard]] bool is_exhausted() const;

 private:
  struct Thread;
  struct Job {
    Duration limit;
    Time since;  // When it was queued, and then when it began.
    std::function<void()> work;
    ComputeDone done;
    Duration cpu_before{};
    std::size_t resident_before = 0;  // In bytes; 0 until the job is first inspected.
    std::map<std::pair<WorkKind, std::string>, int> samples{};  // How often each scope was seen.
  };
  struct Queue {
    std::deque<Job> jobs;  // The first one is running.
    std::shared_ptr<Thread> thread;
  };

  void begin(Lane lane);
  void finish(Lane lane, const std::optional<InternalError>& error);
  void inspect_soon();
  void inspect(Lane lane);
  void expire_waiting(Queue& queue);
  void halt(const std::shared_ptr<Thread>& thread);

  Executor& loop_;
  const std::size_t memory_bytes_;
  std::map<Lane, Queue> lanes_;
  bool inspection_pending_ = false;
  std::size_t abandoned_threads_ = 0, abandoned_bytes_ = 0;
  Lifetime lifetime_;
};

}  // namespace cierzo
